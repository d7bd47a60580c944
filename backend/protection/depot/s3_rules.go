package depot

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7/pkg/lifecycle"
)

// Warnings names the settings of the bucket that destroy backups or cost space. Many servers lack these settings, and many
// keys may not read them. Warnings then says nothing about them.
func (s *S3) Warnings(ctx context.Context) (list []string) {
	var rules []lifecycle.Rule
	if all, err := s.core.GetBucketLifecycle(ctx, s.bucket); err == nil {
		rules = slices.DeleteFunc(all.Rules, func(r lifecycle.Rule) bool { return !s.covers(r) })
	}
	has := func(is func(lifecycle.Rule) bool) bool { return slices.ContainsFunc(rules, is) }
	if has(func(r lifecycle.Rule) bool { return !r.Expiration.IsDaysNull() || !r.Expiration.IsDateNull() }) {
		list = append(list, fmt.Sprintf(
			"a rule of the bucket %s deletes old objects, which new backups still need; remove that rule, because the schedules delete old backups", s.bucket))
	}
	if has(func(r lifecycle.Rule) bool { return slices.Contains(archives, r.Transition.StorageClass) }) {
		list = append(list, fmt.Sprintf(
			"a rule of the bucket %s moves old objects to an archive, from which backups cannot be restored; remove that rule", s.bucket))
	}
	versions, err := s.core.GetBucketVersioning(ctx, s.bucket)
	if err == nil && versions.Enabled() && !has(func(r lifecycle.Rule) bool { return !r.NoncurrentVersionExpiration.IsDaysNull() }) {
		list = append(list, fmt.Sprintf(
			"the bucket %s keeps versions, so deleted backups keep their space; add a rule there that deletes noncurrent versions after some days", s.bucket))
	}
	return list
}

// archives are the storage classes whose objects cannot be read directly.
var archives = []string{"GLACIER", "DEEP_ARCHIVE"}

// covers reports whether a rule applies to objects of the store. They have no tags.
func (s *S3) covers(r lifecycle.Rule) bool {
	prefix := cmp.Or(r.Prefix, r.RuleFilter.Prefix, r.RuleFilter.And.Prefix)
	within := slices.ContainsFunc([]string{packed, backups, formatName}, func(name string) bool {
		return strings.HasPrefix(s.prefix+name, prefix) || strings.HasPrefix(prefix, s.prefix+name+"/")
	})
	return within && r.Status == "Enabled" && r.RuleFilter.Tag.IsEmpty() && len(r.RuleFilter.And.Tags) == 0
}
