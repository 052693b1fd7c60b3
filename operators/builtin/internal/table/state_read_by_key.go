package table

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// This file serves reads of a Latest or a Versioned by key, from outside the pipeline.

// OneKey returns the span of a single key. Unlike other spans, it leaves a table unsorted.
func OneKey(partition int32, key []byte) statestore.Span {
	return statestore.Span{Partition: partition, From: key, To: statestore.After(key)}
}

// ReadKey implements operators.KeyReader.
func (l *Latest) ReadKey(partition int32, key []byte, out operators.Output) error {
	return l.scan(OneKey(partition, key), out)
}

// ListKeys implements operators.KeyReader.
func (l *Latest) ListKeys(partition int32, from []byte, limit int) ([][]byte, error) {
	return verb.LeastKeys(partition, from, limit, l.state)
}

// Reader returns a reader of each key's newest row, also if that is still pending. It is valid until
// the table is next written.
func (p *Versioned) Reader() operators.KeyReader { return &newestReader{table: p} }

// newestReader reads each key's newest row from a Versioned. Pending changes are stored by time, so without their index
// it takes a pass over a partition to find a key's changes. One pass serves all keys that ListKeys has returned.
type newestReader struct {
	table  *Versioned
	listed map[string]pendingRow // the newest pending change of each key that the last pass looked for
}

// pendingRow is a key's newest pending change.
type pendingRow struct {
	kind   uint64 // holdsRow, isDeleted, or 0 if the key has none
	values []byte
}

func (r *newestReader) ListKeys(partition int32, from []byte, limit int) ([][]byte, error) {
	keys, err := r.table.rows.ListKeys(partition, from, limit)
	if err != nil {
		return nil, err
	}
	r.listed = map[string]pendingRow{}
	for _, key := range keys {
		r.listed[string(key)] = pendingRow{}
	}
	err = r.eachPending(partition, func(key []byte) bool {
		at, found := slices.BinarySearchFunc(keys, key, bytes.Compare)
		if found || at == limit || bytes.Compare(key, from) < 0 {
			return found
		}
		if keys = slices.Insert(keys, at, bytes.Clone(key)); len(keys) > limit {
			delete(r.listed, string(keys[limit]))
			keys = keys[:limit]
		}
		return true
	})
	return keys, err
}

// eachPending records in r.listed the newest pending change of the keys that are wanted.
func (r *newestReader) eachPending(partition int32, wanted func(key []byte) bool) error {
	var key []byte
	return EachPage(r.table.state.At(0), statestore.Span{Partition: partition}, func(page *statestore.Table, slots []statestore.Slot) error {
		for _, s := range slots {
			if key = page.Key(key[:0], s); wanted(key[changeOrder:]) {
				r.listed[string(key[changeOrder:])] = pendingRow{page.Words()[s], bytes.Clone(page.Blob(s, 0))}
			}
		}
		return nil
	})
}

// newest returns a key's newest pending change.
func (r *newestReader) newest(partition int32, key []byte) (pendingRow, error) {
	if row, known := r.listed[string(key)]; known {
		return row, nil
	}
	p := r.table
	if err := p.begin(); err != nil {
		return pendingRow{}, err
	}
	if !p.indexed {
		r.listed = map[string]pendingRow{}
		err := r.eachPending(partition, func(other []byte) bool { return bytes.Equal(other, key) })
		return r.listed[string(key)], err
	}
	if s := p.index.validAt(key, columnar.MaxTime); s != 0 {
		return pendingRow{p.pending.Words()[s], p.pending.Blob(s, 0)}, nil
	}
	return pendingRow{}, nil
}

func (r *newestReader) ReadKey(partition int32, key []byte, out operators.Output) error {
	l := r.table.rows
	row, err := r.newest(partition, key)
	switch {
	case err != nil || row.kind == isDeleted:
		return err
	case row.kind == 0:
		return l.ReadKey(partition, key, out)
	}
	l.out.Begin(false)
	if err := cmp.Or(columnar.DecodeKey(key, l.keyBuffers), columnar.DecodeKey(row.values, l.valueBuffers)); err != nil {
		return err
	}
	return l.out.Flush(out)
}
