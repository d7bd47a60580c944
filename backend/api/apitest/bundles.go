package apitest

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"strings"

	"drystone.example/drystone/backend/api"
	"drystone.example/drystone/backend/api/schema"
	"drystone.example/drystone/backend/model"
)

// ExportVM writes the machine's name. If the export is to a path, and this is named endless, it does not end by itself. The
// machine named large has a file of 64 MiB.
func (s *Service) ExportVM(ctx context.Context, _ model.Actor, e api.VMExport, progress func(schema.VMExportEvent)) (string, error) {
	view, err := s.record.View(ctx)
	if err != nil {
		return "", err
	}
	vm, err := view.VM(e.VM)
	if err != nil {
		return "", err
	}
	progress(schema.VMExportEvent{Phase: schema.PhaseConvert, Done: 1, Total: 2})
	if filepath.Base(e.Path) == "endless" {
		<-ctx.Done()
		return "", ctx.Err()
	}
	if e.Path != "" {
		return e.Path, nil
	}
	if e.Share != nil {
		if e.Share.Password.Reveal() != "let me in" {
			return "", model.Errorf(model.Denied, "the server %s does not let %s in", e.Share.Host, e.Share.User)
		}
		return e.Share.String(), nil
	}
	path := filepath.Join(e.Dir, vm.Name+".tar")
	if err := os.WriteFile(path, []byte("machine "+vm.Name), 0o600); err != nil || vm.Name != "large" {
		return path, err
	}
	return path, os.Truncate(path, 64<<20)
}

// ImportVM reads what ExportVM wrote.
func (s *Service) ImportVM(ctx context.Context, by model.Actor, i api.VMImport, progress func(schema.ImportEvent)) (model.VM, []string, error) {
	text, err := os.ReadFile(i.Path)
	if err != nil {
		return model.VM{}, nil, err
	}
	name, is := strings.CutPrefix(string(text), "machine ")
	if !is {
		return model.VM{}, nil, model.Errorf(model.Invalid, "the archive has no description of a machine")
	}
	progress(schema.ImportEvent{Phase: schema.PhaseConvert, Done: 1, Total: 2})
	vm, err := s.CreateVM(ctx, by, api.VMSpec{
		Name: cmp.Or(i.Name, name), CPUs: cmp.Or(i.CPUs, 1), Memory: cmp.Or(i.Memory, 1<<30), NICs: i.NICs,
		Priority: i.Priority, Tags: i.Tags, Description: i.Description, Disks: []api.DiskFrom{{Size: 1 << 30}},
	})
	return vm, []string{"a network card is left out"}, err
}
