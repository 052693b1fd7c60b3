package table

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/millrace/millrace/connectors/codec/avro"
)

// maxManifestBytes limits a manifest or a list of them. Writers aim at 8 MiB.
const maxManifestBytes = 64 << 20

// The statuses of an entry: what the snapshot that wrote the manifest did with the file.
const (
	existing int64 = iota
	added
	deleted
)

var errNoPath = errors.New("an entry has no path, so this is no file of Iceberg's")

// Manifest is what a manifest list says of a manifest.
type Manifest struct{ record avro.Record }

// Manifests reads the manifest list of a snapshot. A nil one has no manifests.
func (s *Snapshot) Manifests(ctx context.Context, store Storage) (all []Manifest, _ error) {
	if s == nil {
		return nil, nil
	}
	err := readRecords(ctx, store, s.ManifestList, func(r avro.Record) error {
		if r[manifestPath] == nil {
			return errNoPath
		}
		for _, id := range []int{manifestContent, manifestSequence, manifestMinSequence} {
			inherit(r, id, int64(0)) // from before an upgrade of the format
		}
		all = append(all, Manifest{r})
		return nil
	})
	return all, err
}

// SpecID returns the partition spec of the manifest's files.
func (m Manifest) SpecID() int { return int(as[int64](m.record[manifestSpec])) }

// HasDeletes reports whether its files are delete files.
func (m Manifest) HasDeletes() bool { return m.record[manifestContent] != int64(0) }

// Affects reports whether m has delete files that can apply to the data files of another manifest.
func (m Manifest) Affects(data Manifest) bool {
	return m.HasDeletes() && !data.HasDeletes() && as[int64](data.record[manifestMinSequence]) <= as[int64](m.record[manifestSequence])
}

// IsEmpty reports whether it lists only files that were removed.
func (m Manifest) IsEmpty() bool {
	return m.record[manifestFiles[added]] == int64(0) && m.record[manifestFiles[existing]] == int64(0)
}

// Files calls do for each file that is part of the table.
func (m Manifest) Files(ctx context.Context, store Storage, do func(DataFile)) error {
	return m.entries(ctx, store, func(_ avro.Record, f DataFile) error {
		do(f)
		return nil
	})
}

func (m Manifest) path() string { return as[string](m.record[manifestPath]) }

func (m Manifest) bytes() int64 { return as[int64](m.record[manifestBytes]) }

// entries is Files with each file's entry, which has all that it inherits from the manifest.
func (m Manifest) entries(ctx context.Context, store Storage, do func(avro.Record, DataFile) error) error {
	return readRecords(ctx, store, m.path(), func(entry avro.Record) error {
		f := DataFile{as[avro.Record](entry[entryFile]), m.path()}
		switch {
		case f.Path() == "":
			return errNoPath
		case entry[entryStatus] == deleted:
			return nil
		case entry[entryStatus] == added || m.record[manifestSequence] == int64(0):
			inherit(entry, entrySequence, m.record[manifestSequence])
			inherit(entry, entryFileSequence, m.record[manifestSequence])
		}
		inherit(entry, entrySnapshot, m.record[manifestSnapshot])
		inherit(f.record, fileContent, int64(0))
		return do(entry, f)
	})
}

func inherit(r avro.Record, id int, v any) {
	if r[id] == nil {
		r[id] = v
	}
}

func readRecords(ctx context.Context, store Storage, path string, do func(avro.Record) error) error {
	file, err := store.Get(ctx, path, maxManifestBytes)
	if err != nil {
		return err
	}
	if err := avro.ReadRecords(file, do); err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	return nil
}

// manifestWriter collects the manifest of a new snapshot in memory.
type manifestWriter struct {
	content     bytes.Buffer
	entries     *avro.RecordWriter
	specID      int
	snapshot    *Snapshot
	minSequence int64
	ranges      []*partitionRange

	files, rows, bytes [3]int64 // by status
}

func newManifestWriter(m *Metadata, s *Snapshot) (_ *manifestWriter, err error) {
	w := &manifestWriter{specID: m.SpecID, snapshot: s, minSequence: s.Sequence}
	schema, fields := m.Schema(m.SchemaID), append([]PartitionField{}, m.Spec(m.SpecID).Fields...)
	var partition []object
	for _, f := range fields {
		t, _ := f.Type(schema)
		partition = append(partition, optional(f.ID, FileName(f.Name), avroType(t, f.ID)))
		w.ranges = append(w.ranges, &partitionRange{id: f.ID, typ: t})
	}
	w.entries, err = avro.NewRecordWriter(&w.content, manifestSchema(partition),
		"schema", toJSON(schema), "schema-id", strconv.Itoa(schema.ID),
		"partition-spec", toJSON(fields), "partition-spec-id", strconv.Itoa(m.SpecID),
		"format-version", strconv.Itoa(FormatVersion), "content", "data")
	return w, err
}

// add writes an entry under a new status. It keeps its sequence numbers, which decide what delete files apply to it.
func (w *manifestWriter) add(status int64, entry avro.Record, f DataFile) error {
	entry[entryStatus], entry[entryFile] = status, f.record
	if status == existing {
		w.minSequence = min(w.minSequence, as[int64](entry[entrySequence]))
	} else {
		entry[entrySnapshot] = w.snapshot.ID
	}
	w.files[status]++
	w.rows[status] += f.Rows()
	w.bytes[status] += f.Bytes()
	for _, r := range w.ranges {
		r.add(as[Partition](f.record[filePartition]))
	}
	return w.entries.Write(entry)
}

func (w *manifestWriter) store(ctx context.Context, store Storage, path string) (Manifest, error) {
	if err := w.entries.Close(); err != nil {
		return Manifest{}, err
	}
	var ranges []any
	for _, r := range w.ranges {
		ranges = append(ranges, r.summary())
	}
	r := avro.Record{
		manifestPath: path, manifestBytes: int64(w.content.Len()), manifestSpec: int64(w.specID), manifestContent: int64(0), manifestRanges: ranges,
		manifestSnapshot: w.snapshot.ID, manifestSequence: w.snapshot.Sequence, manifestMinSequence: w.minSequence,
	}
	for status := range w.files {
		r[manifestFiles[status]], r[manifestRows[status]] = w.files[status], w.rows[status]
	}
	return Manifest{r}, store.Create(ctx, path, func(out io.Writer) error {
		_, err := w.content.WriteTo(out)
		return err
	})
}

// writeList writes the manifest list of a snapshot.
func writeList(out io.Writer, s *Snapshot, manifests []Manifest) error {
	parent := "null"
	if s.ParentID != 0 {
		parent = fmt.Sprint(s.ParentID)
	}
	w, err := avro.NewRecordWriter(out, listSchema(), "snapshot-id", fmt.Sprint(s.ID), "parent-snapshot-id", parent,
		"sequence-number", fmt.Sprint(s.Sequence), "format-version", strconv.Itoa(FormatVersion))
	if err != nil {
		return err
	}
	for _, m := range manifests {
		if err := w.Write(m.record); err != nil {
			return fmt.Errorf("list the manifest %s: %w", m.path(), err)
		}
	}
	return w.Close()
}
