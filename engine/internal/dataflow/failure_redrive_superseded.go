package dataflow

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/redrive"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/fileline"
	"github.com/millrace/millrace/operators/columnar"
)

// RefuseSuperseded refuses to redrive the dead letters of a table's partition whose key has changed again since. A table keeps
// nothing of a deleted row, and a sink keeps nothing at all, so only the partition can tell. The partition is read from the
// first entry to the split's position, which is where the entries will enter.
func RefuseSuperseded(ctx context.Context, source *dsl.Node, key []string, at Split) error {
	entries := slices.DeleteFunc(slices.Clone(at.Entries), func(e *redrive.Entry) bool { return e.Route == nil })
	if len(entries) == 0 {
		return nil
	}
	keys := &tableKeys{record: newRecordColumns(source)}
	for _, name := range key {
		keys.columns = append(keys.columns, source.Schema.Index(name))
	}
	byKey, err := keys.ofEntries(ctx, source, at, entries)
	if err != nil {
		return err
	}
	err = keys.scan(ctx, at, entries[0].Record.Offset, func(key []byte, offset int64) {
		for _, e := range byKey[string(key)] {
			if e.Record.Offset < offset {
				e.Refuse("a later change of its key has been read, which it would overwrite")
			}
		}
	})
	if errors.Is(err, connectors.ErrOutOfRange) {
		for _, e := range entries {
			e.Refuse("the changes that followed it are gone, so it could overwrite a newer row")
		}
		return nil
	}
	return err
}

// tableKeys encodes the keys of a table's changes.
type tableKeys struct {
	record  *recordColumns
	columns []int
	encoder columnar.KeyEncoder
	keys    columnar.Keys
}

// ofEntries returns the entries by the keys that they change. An entry that fails again changes no key.
func (k *tableKeys) ofEntries(ctx context.Context, source *dsl.Node, at Split, entries []*redrive.Entry) (map[string][]*redrive.Entry, error) {
	d, err := newRedecoder(ctx, source, at.Source, at.Split)
	if err != nil {
		return nil, err
	}
	byKey := map[string][]*redrive.Entry{}
	for _, e := range entries {
		rd, err := d.Decode(ctx, e.Record)
		if err == nil {
			err = k.each(rd, func(key []byte, _ int64) { byKey[string(key)] = append(byKey[string(key)], e) })
		}
		if err != nil {
			return nil, err
		}
	}
	return byKey, nil
}

// scan calls do for each change of a partition after an offset, up to the split's committed position.
func (k *tableKeys) scan(ctx context.Context, at Split, after int64, do func(key []byte, offset int64)) error {
	replayer, ok := at.Source.(connectors.Replayer)
	if !ok {
		return fmt.Errorf("%w: the source cannot read them again", connectors.ErrOutOfRange)
	}
	r, err := replayer.Replay(ctx, at.Split, binary.BigEndian.AppendUint64(nil, uint64(after+1)), at.Position)
	if err != nil {
		return err
	}
	defer r.Close()
	for {
		rd, err := r.Read(ctx)
		if err == nil {
			err = k.each(rd, do)
		}
		if connector.SplitEnded(err) {
			return nil
		} else if err != nil {
			return err
		}
	}
}

func (k *tableKeys) each(rd *connectors.Read, do func(key []byte, offset int64)) error {
	if !hasRows(rd) {
		return nil
	}
	b, err := k.record.complete(rd, func(int32, error) {})
	if err != nil {
		return err
	}
	k.encoder.Encode(b, k.columns, 1, &k.keys)
	for i := range b.Selected() {
		do(k.keys.Key(i), fileline.Line(b.Pos.Offset[i]))
	}
	return nil
}
