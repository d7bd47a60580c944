package command

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"

	"drystone.example/drystone/backend/model"
)

// An Addition is the lowest level of the cluster at which a kind or a field may be in the log.
type Addition struct {
	Level    int  // the lowest level
	Optional bool // true: below that level the field is left out; false: below it the command is refused
}

// Since has every kind and field added after level 1, with names such as "vm.console" and
// "vm.create.disks.bus". Only tests change it.
var Since = map[string]Addition{
	"cluster.create.network": {Level: 2},

	"vm.create.os":        {Level: 2},
	"vm.create.time_zone": {Level: 2},
	"vm.create.devices":   {Level: 2, Optional: true},

	"vm.create.disks.serial": {Level: 2},
	"vm.update.disks.serial": {Level: 2},

	"vm.update.os":        {Level: 2},
	"vm.update.rename_on": {Level: 2},
	"vm.update.time_zone": {Level: 2},
	"vm.update.devices":   {Level: 2, Optional: true},

	"vm.create.seed.user_base64": {Level: 2},
	"vm.create.seed.network":     {Level: 2},
	"vm.update.seed.user_base64": {Level: 2},
	"vm.update.seed.network":     {Level: 2},

	"volume.create.disc": {Level: 2, Optional: true},

	"token.create.token.for_peer": {Level: 2},

	"disk.add.disk.claimed":  {Level: 2, Optional: true},
	"disk.add.disk.opened":   {Level: 2, Optional: true},
	"disk.add.disk.damaged":  {Level: 2, Optional: true},
	"disk.found.damaged":     {Level: 2, Optional: true},
	"disk.found.opened":      {Level: 2, Optional: true},
	"disk.opened":            {Level: 2},
	"schedule.set":           {Level: 2},
	"schedule.delete":        {Level: 2},
	"vm.protect":             {Level: 2},
	"vm.replicated":          {Level: 2},
	"peer.set":               {Level: 2},
	"peer.limit":             {Level: 2},
	"peer.delete":            {Level: 2},
	"replica.set":            {Level: 2},
	"replica.publish":        {Level: 2},
	"replica.delete":         {Level: 2},
	"replica.follow":         {Level: 2},
	"backup_target.set":      {Level: 2},
	"backup_target.delete":   {Level: 2},
	"vm.restore":             {Level: 2},
	"vm.overwrite":           {Level: 2},
	"backup.delete":          {Level: 2},
	"backup_target.verified": {Level: 2},
	"vm.taken":               {Level: 2},
	"vm.reclaim":             {Level: 2},
	"group.set":              {Level: 2},
	"group.delete":           {Level: 2},
	"group.learn":            {Level: 2},
	"failover.begin":         {Level: 2},
	"failover.turn":          {Level: 2},
	"failover.screen":        {Level: 2},
	"vm.ran_at":              {Level: 2},
	"witness.set":            {Level: 2},
	"snapshot.create.due":    {Level: 2},
	"vm.clone":               {Level: 2},
	"vm.revert":              {Level: 2},
	"vm.files":               {Level: 2},
	"snapshot.delete.with":   {Level: 2},
	"vm.ask":                 {Level: 2},
	"events.observe":         {Level: 2},
	"node.rebuild":           {Level: 2},

	"failover.turn.commit":                          {Level: 3},
	"failover.turn.step":                            {Level: 3, Optional: true},
	"failover.turn.machines.off":                    {Level: 3, Optional: true},
	"failover.turn.machines.disconnected":           {Level: 3, Optional: true},
	"failover.begin.failover.machines.off":          {Level: 3},
	"failover.begin.failover.machines.disconnected": {Level: 3},

	"cluster.create.node.unawaited": {Level: 2, Optional: true},
	"token.redeem.node.unawaited":   {Level: 2, Optional: true},

	"backup_target.verified.partly":        {Level: 3, Optional: true},
	"backup_target.set.target.verify_days": {Level: 3},
	"backup_target.set.target.proxy":       {Level: 3},
	"backup_target.set.target.authorities": {Level: 3},
	"backup_target.set.target.limit":       {Level: 3},

	"node.reboot":                   {Level: 3},
	"cluster.create.node.rebooting": {Level: 3, Optional: true},
	"token.redeem.node.rebooting":   {Level: 3, Optional: true},
}

// Supported returns an error if the cluster's level is too low for a kind of command. It rises when all nodes have been
// upgraded.
func Supported(kind Kind, level int) error {
	_, err := Fit(kind, []byte("{}"), level)
	return err
}

// Fit returns the JSON body of a command without the optional fields that are too new for the level. If the
// body has other parts that are too new, Fit fails with model.Unavailable.
func Fit(kind Kind, body []byte, level int) ([]byte, error) {
	for name, since := range Since {
		field, of := strings.CutPrefix(name, kind.String())
		if !of || since.Level <= level || field != "" && field[0] != '.' {
			continue
		}
		rest, found := body, field == ""
		if !found {
			var err error
			if rest, found, err = without(body, strings.Split(field[1:], ".")); err != nil {
				return nil, fmt.Errorf("look for %s: %w", name, err)
			}
		}
		if found && !since.Optional {
			return nil, model.Errorf(model.Unavailable,
				"this is possible only after all nodes have been upgraded (%s)", name)
		}
		body = rest
	}
	return body, nil
}

// without removes a field, in every element of the lists on its path.
func without(body []byte, path []string) (rest []byte, found bool, err error) {
	var v any
	d := json.NewDecoder(bytes.NewReader(body))
	d.UseNumber()
	if err := d.Decode(&v); err != nil {
		return nil, false, err
	}
	if !remove(v, path) {
		return body, false, nil
	}
	rest, err = json.Marshal(v)
	return rest, true, err
}

func remove(v any, path []string) (found bool) {
	switch v := v.(type) {
	case []any:
		for _, one := range v {
			found = remove(one, path) || found
		}
	case map[string]any:
		next, there := v[path[0]]
		if there && len(path) == 1 {
			delete(v, path[0])
			return true
		}
		return there && remove(next, path[1:])
	}
	return found
}
