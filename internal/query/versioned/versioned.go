// Package versioned reads a sink's topic, which holds records of several versions of its pipeline, as one source.
// It decodes each record as it was written, and gives null for the columns that its version lacks.
package versioned

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"math"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/operators/columnar"
)

// maxDeferred bounds the failures of a partition that wait for a later record of their key.
const maxDeferred = 1 << 20

// Version is the records of one outputs.Encoding.
type Version struct {
	*outputs.Encoding
	Until  map[int32]int64        // by partition; nil for the last version
	Source *connectors.SourcePlan // decodes them
	Lacks  []string               // the columns of the query's source for which it has no values
}

// End returns the offset after the version's records in a partition.
func (v *Version) End(partition int32) int64 {
	if v.Until == nil {
		return math.MaxInt64
	}
	return v.Until[partition]
}

// Index returns which of the version's columns has the values of a column, or -1.
func (v *Version) Index(name string, t columnar.Type) int {
	i := v.Source.Schema.Index(name)
	if i < 0 || !v.Source.Schema.Columns[i].Type.SameValues(t) {
		return -1
	}
	return i
}

// versionSources reads a sink's topic with a source for each version. It belongs to one run.
type versionSources struct {
	connectors.Source // of the last version
	versions          []Version
	sources           []connectors.Source // by version
	schema            *columnar.Schema
	within            topic.Range
	keyPart           int // in connectors.Read.Record, if a record replaces the last one with its key; otherwise -1
}

// Read makes a sink's source decode each record by its version. replaces means that the topic holds a table.
func Read(plan *connectors.SourcePlan, versions []Version, replaces bool) {
	plan.New = func(env connectors.Env, want []string) (connectors.Source, error) {
		s := &versionSources{versions: versions, schema: plan.Schema, keyPart: -1}
		s.within, _ = connectors.Service[topic.Range](env)
		if replaces {
			s.keyPart = slices.Index(env.Record(), "key_bytes")
		}
		for _, v := range versions {
			within, own := s.within, []string{}
			if v.Until != nil {
				within.Until = map[int32]int64{}
				for partition, until := range s.within.Until {
					within.Until[partition] = min(until, v.End(partition))
				}
			}
			for _, c := range s.schema.Columns {
				if v.Index(c.Name, c.Type) >= 0 && (want == nil || slices.Contains(want, c.Name)) {
					own = append(own, c.Name)
				}
			}
			source, err := v.Source.New(env.WithService(within), own)
			if err != nil {
				return nil, errors.Join(err, s.Close())
			}
			s.Source, s.sources = source, append(s.sources, source)
		}
		return s, nil
	}
}

// Open implements connectors.Source.
func (s *versionSources) Open(ctx context.Context, split connectors.Split, pos []byte) (connectors.Reader, error) {
	r := &versionReader{versionSources: s, split: split, cols: make([]arrow.Array, len(s.schema.Columns)), deferred: map[string]connectors.DecodeError{}}
	for _, c := range s.schema.Columns {
		r.nulls = append(r.nulls, columnar.NewConstant(c.Type, (*columnar.Buffer).AppendNull))
	}
	offset := s.within.From[split.Partition]
	if len(pos) == 8 {
		offset = int64(binary.BigEndian.Uint64(pos))
	}
	return r, r.open(ctx, offset)
}

// Close implements connectors.Source.
func (s *versionSources) Close() (err error) {
	for _, source := range s.sources {
		err = errors.Join(err, source.Close())
	}
	return err
}

// versionReader reads a partition, one version after the other.
type versionReader struct {
	*versionSources
	split   connectors.Split
	version int
	reader  connectors.Reader // of that version
	from    []int             // by column, that of the version or -1

	// deferred holds the failures of a table's records by key. Only the last record of a key has to fit.
	deferred map[string]connectors.DecodeError

	nulls []*columnar.Constant // by column
	cols  []arrow.Array
	batch columnar.Batch
	out   connectors.Read
	pos   [8]byte
}

// open continues with the version that has written an offset.
func (r *versionReader) open(ctx context.Context, offset int64) error {
	for r.versions[r.version].End(r.split.Partition) <= offset {
		r.version++
	}
	r.from = r.from[:0]
	for _, c := range r.schema.Columns {
		r.from = append(r.from, r.versions[r.version].Index(c.Name, c.Type))
	}
	reader, err := r.sources[r.version].Open(ctx, r.split, binary.BigEndian.AppendUint64(nil, uint64(offset)))
	if err == nil {
		r.reader = reader
	}
	return err
}

// Read implements connectors.Reader.
func (r *versionReader) Read(ctx context.Context) (*connectors.Read, error) {
	read, err := r.reader.Read(ctx)
	for connector.SplitEnded(err) && r.version < len(r.versions)-1 {
		ended := r.reader
		if err := r.open(ctx, r.versions[r.version].End(r.split.Partition)); err != nil {
			return nil, err
		}
		if err := ended.Close(); err != nil {
			return nil, err
		}
		read, err = r.reader.Read(ctx)
	}
	if err != nil {
		return nil, err
	}
	r.out, r.batch = *read, *read.Batch
	for i, from := range r.from {
		if from >= 0 {
			r.cols[i] = read.Batch.Cols[from]
		} else {
			r.cols[i] = r.nulls[i].Array(r.batch.Rows)
		}
	}
	r.batch.Schema, r.batch.Cols = r.schema, r.cols
	r.out.Batch = &r.batch
	next := binary.BigEndian.Uint64(read.Next)
	if r.version < len(r.versions)-1 { // its last fetch may have reached into the next version
		next = min(next, uint64(r.versions[r.version].End(r.split.Partition)))
		r.out.Next = binary.BigEndian.AppendUint64(r.pos[:0], next)
		r.out.AtEnd, r.out.Loaded = false, false
	}
	if r.keyPart >= 0 && len(r.deferred)+len(read.Errors) > 0 {
		r.out.Errors = r.failures(read, int64(next) >= r.within.Until[r.split.Partition])
	}
	return &r.out, nil
}

// failures defers those of a read, and forgets those that it replaces. At the end it returns what is left.
func (r *versionReader) failures(read *connectors.Read, end bool) (due []connectors.DecodeError) {
	for _, e := range read.Errors {
		if e.Key == nil || len(r.deferred) >= maxDeferred {
			due = append(due, e)
		} else {
			r.deferred[string(e.Key)] = connectors.DecodeError{Offset: e.Offset, Err: e.Err}
		}
	}
	keys := read.Record[r.keyPart].(*array.Binary)
	for row, offset := range read.Batch.Pos.Offset {
		if e, failed := r.deferred[string(keys.Value(row))]; failed && e.Offset < offset {
			delete(r.deferred, string(keys.Value(row)))
		}
	}
	if end {
		due = slices.AppendSeq(due, maps.Values(r.deferred))
		slices.SortFunc(due, func(a, b connectors.DecodeError) int { return cmp.Compare(a.Offset, b.Offset) })
		clear(r.deferred)
	}
	return due
}

// Committed implements connectors.Reader.
func (r *versionReader) Committed(ctx context.Context, pos []byte) error {
	return r.reader.Committed(ctx, pos)
}

// Close implements connectors.Reader.
func (r *versionReader) Close() error { return r.reader.Close() }
