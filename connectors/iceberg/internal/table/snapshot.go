package table

import (
	"context"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/millrace/millrace/connectors/codec/avro"
)

// Once a table has mergeCount small manifests of ours, a snapshot merges up to mergeBytes of them.
const (
	mergeCount         = 100
	smallManifestBytes = 1 << 20
	mergeBytes         = 8 << 20
)

// ownMark is "mill" in hexadecimal, and begins the UUID in the names of our manifests. Some stores accept only names
// like those of Iceberg's Java library.
const ownMark = "6d696c6c"

// Change is what a snapshot does to the files of the current one. All have the current partition spec.
type Change struct{ Added, Removed []DataFile }

// WriteSnapshot writes a manifest and a manifest list under new names, and returns a snapshot that can be committed
// as the next one. It returns the paths of what it has written also with an error.
func (m *Metadata) WriteSnapshot(ctx context.Context, store Storage, c Change) (_ *Snapshot, written []string, _ error) {
	// A catalog refuses a snapshot whose time is well before the last commit.
	s := &Snapshot{ID: 1 + rand.Int64N(math.MaxInt64), Sequence: m.LastSequence + 1, SchemaID: m.SchemaID, TimestampMs: max(time.Now().UnixMilli(), m.UpdatedMs)}
	parent, name := m.Current(), ownMark+uuid.NewString()[len(ownMark):]
	if parent != nil {
		s.ParentID, s.TimestampMs = parent.ID, max(s.TimestampMs, parent.TimestampMs+1)
	}
	manifests, err := parent.Manifests(ctx, store)
	if err != nil {
		return nil, nil, err
	}
	w, err := newManifestWriter(m, s)
	if err != nil {
		return nil, nil, err
	}
	if manifests, err = w.apply(ctx, store, c, slices.DeleteFunc(manifests, Manifest.IsEmpty)); err != nil {
		return nil, nil, err
	}
	if slices.Max(w.files[:]) > 0 {
		own, err := w.store(ctx, store, m.MetadataFolder()+name+"-m0.avro")
		if err != nil {
			return nil, nil, err
		}
		manifests, written = slices.Insert(manifests, 0, own), append(written, own.path())
	}
	s.Summary, s.ManifestList = w.summary(parent), fmt.Sprintf("%ssnap-%d-1-%s.avro", m.MetadataFolder(), s.ID, name)
	err = store.Create(ctx, s.ManifestList, func(out io.Writer) error { return writeList(out, s, manifests) })
	return s, append(written, s.ManifestList), err
}

// apply adds the new files, and the entries of each manifest that loses a file or is merged. It returns the others.
func (w *manifestWriter) apply(ctx context.Context, store Storage, c Change, manifests []Manifest) (kept []Manifest, _ error) {
	for _, f := range c.Added {
		if err := w.add(added, avro.Record{}, f); err != nil {
			return nil, err
		}
	}
	replaced, removed := toMerge(manifests, w.specID), map[string]bool{}
	for _, f := range c.Removed {
		replaced[f.manifest], removed[f.Path()] = true, true
	}
	carry := func(entry avro.Record, f DataFile) error {
		if removed[f.Path()] {
			return w.add(deleted, entry, f)
		}
		return w.add(existing, entry, f)
	}
	for _, m := range manifests {
		if !replaced[m.path()] {
			kept = append(kept, m)
		} else if err := m.entries(ctx, store, carry); err != nil {
			return nil, err
		}
	}
	return kept, nil
}

// toMerge returns the paths of the manifests that are due to be merged.
func toMerge(manifests []Manifest, specID int) map[string]bool {
	paths := map[string]bool{}
	count := 0
	bytes := int64(0)
	for _, m := range slices.Backward(manifests) {
		if m.SpecID() != specID || m.HasDeletes() || m.bytes() >= smallManifestBytes || !strings.HasPrefix(path.Base(m.path()), ownMark) {
			continue
		}
		count, bytes = count+1, bytes+m.bytes()
		if bytes <= mergeBytes {
			paths[m.path()] = true
		}
	}
	if count < mergeCount {
		clear(paths)
	}
	return paths
}

// summary returns that of the snapshot. Some engines answer count(*) from its totals, so one that the parent lacks
// stays unknown.
func (w *manifestWriter) summary(parent *Snapshot) map[string]string {
	s := map[string]string{"operation": "overwrite", "engine-name": "millrace"}
	if w.files[deleted] == 0 {
		s["operation"] = "append"
	} else if w.files[added] == 0 {
		s["operation"] = "delete"
	}
	for _, c := range []struct {
		name, loss string
		counts     [3]int64
	}{
		{"data-files", "deleted-", w.files}, {"records", "deleted-", w.rows}, {"files-size", "removed-", w.bytes},
		{name: "delete-files"}, {name: "position-deletes"}, {name: "equality-deletes"},
	} {
		if n := c.counts[added]; n > 0 {
			s["added-"+c.name] = fmt.Sprint(n)
		}
		if n := c.counts[deleted]; n > 0 {
			s[c.loss+c.name] = fmt.Sprint(n)
		}
		before := "0"
		if parent != nil {
			before = parent.Summary["total-"+c.name]
		}
		if n, err := strconv.ParseInt(before, 10, 64); err == nil {
			s["total-"+c.name] = fmt.Sprint(n + c.counts[added] - c.counts[deleted])
		}
	}
	return s
}
