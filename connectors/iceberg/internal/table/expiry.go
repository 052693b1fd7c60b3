package table

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// MaxAgeProperty has the milliseconds for which a table keeps snapshots.
const MaxAgeProperty = "history.expire.max-snapshot-age-ms"

// MinSnapshotsProperty has the number that it keeps in any case.
const MinSnapshotsProperty = "history.expire.min-snapshots-to-keep"

// maxExpired bounds the work of one expiry.
const maxExpired = 100

// OtherBranch returns the name of a branch beside Main, or "".
func (m *Metadata) OtherBranch() string {
	for name, ref := range m.Refs {
		if name != Main && ref.Type != "tag" {
			return name
		}
	}
	return ""
}

// Expired returns the oldest snapshots that the table no longer wants, which must have no OtherBranch. Those with a
// tag stay. It returns none if the table may share its files.
//
// A snapshot's age counts from when it was replaced. After a quiet day it would otherwise lose its files under a query
// that began a second ago.
func (m *Metadata) Expired(now time.Time) []Snapshot {
	maxAgeMs, err := strconv.ParseInt(m.Properties[MaxAgeProperty], 10, 64)
	if err != nil || m.Current() == nil || !strings.EqualFold(cmp.Or(m.Properties["gc.enabled"], "true"), "true") {
		return nil
	}
	keep, _ := strconv.ParseInt(m.Properties[MinSnapshotsProperty], 10, 64)
	keep, maxAgeMs = cmp.Or(m.Refs[Main].MinSnapshots, keep), cmp.Or(m.Refs[Main].MaxAgeMs, maxAgeMs)
	wanted, byID := map[int64]bool{m.CurrentID: true}, m.snapshotsByID()
	for s, n := m.Current(), min(keep, int64(len(byID))); s != nil && n > 0; s, n = byID[s.ParentID], n-1 {
		wanted[s.ID] = true
	}
	for _, s := range m.Snapshots {
		if now.UnixMilli()-s.TimestampMs < maxAgeMs {
			wanted[s.ID], wanted[s.ParentID] = true, true
		}
	}
	oldest := slices.SortedStableFunc(slices.Values(m.Snapshots), func(a, b Snapshot) int { return cmp.Compare(a.Sequence, b.Sequence) })
	oldest = oldest[:slices.IndexFunc(oldest, func(s Snapshot) bool { return wanted[s.ID] })]
	for _, ref := range m.Refs {
		wanted[ref.SnapshotID] = true
	}
	oldest = slices.DeleteFunc(oldest, func(s Snapshot) bool { return wanted[s.ID] })
	return oldest[:min(len(oldest), maxExpired)]
}

// Unused returns the paths of the files that only expired snapshots have used. It ignores those from the first that
// the table still has, whose files they may share, and files outside its folders.
func (m *Metadata) Unused(ctx context.Context, store Storage, expired []Snapshot) ([]string, error) {
	remaining := m.snapshotsByID()
	if i := slices.IndexFunc(expired, func(s Snapshot) bool { return remaining[s.ID] != nil }); i >= 0 {
		expired = expired[:i]
	}
	if len(expired) == 0 {
		return nil, nil
	}
	// A snapshot has its older files from its parent, unless it was cherry-picked. So few lists need to be read.
	// One that a tag has kept can also have passed its own files on to the expired ones.
	heirs := slices.DeleteFunc(slices.Clone(m.Snapshots), func(s Snapshot) bool {
		return remaining[s.ParentID] != nil && s.Summary["source-snapshot-id"] == "" && s.ID != m.CurrentID && s.Sequence > expired[len(expired)-1].Sequence
	})
	seen := map[string]bool{}
	kept, err := unseenManifests(ctx, store, heirs, seen)
	if err != nil {
		return nil, err
	}
	dropped, err := unseenManifests(ctx, store, expired, seen)
	if err != nil {
		return nil, err
	}
	paths, err := filesOnlyIn(ctx, store, dropped, kept)
	if err != nil {
		return nil, err
	}
	for _, manifest := range dropped {
		paths = append(paths, manifest.path())
	}
	for _, s := range expired {
		paths = append(paths, s.ManifestList)
	}
	return slices.DeleteFunc(paths, func(path string) bool {
		return !strings.HasPrefix(path, m.DataFolder()) && !strings.HasPrefix(path, m.MetadataFolder())
	}), nil
}

// unseenManifests returns the manifests of snapshots whose paths it adds to seen.
func unseenManifests(ctx context.Context, store Storage, snapshots []Snapshot, seen map[string]bool) (unseen []Manifest, _ error) {
	for _, s := range snapshots {
		manifests, err := s.Manifests(ctx, store)
		if err != nil {
			return nil, err
		}
		for _, m := range manifests {
			if !seen[m.path()] {
				seen[m.path()], unseen = true, append(unseen, m)
			}
		}
	}
	return unseen, nil
}

func filesOnlyIn(ctx context.Context, store Storage, dropped, kept []Manifest) ([]string, error) {
	paths := map[string]bool{}
	for _, m := range dropped {
		if err := m.Files(ctx, store, func(f DataFile) { paths[f.Path()] = true }); err != nil {
			return nil, err
		}
	}
	for i := 0; i < len(kept) && len(paths) > 0; i++ {
		if err := kept[i].Files(ctx, store, func(f DataFile) { delete(paths, f.Path()) }); err != nil {
			return nil, err
		}
	}
	return slices.Collect(maps.Keys(paths)), nil
}
