package table

import (
	_ "embed"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/contract/traits"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/rowbuffer"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
	"github.com/millrace/millrace/statestore"
)

// This file holds the changes operator, which turns a table's changes into a stream.

func init() { operators.Register(naming.Builtin(changesSpec)) }

//go:embed changes.md
var changesDoc string

var changesSpec = &operators.Spec{
	Name:    "changes",
	Summary: "Turns a table's changes into a stream of inserts, updates and deletes.",
	Doc:     changesDoc,
	Fields: []spec.Field{
		{Name: "before", Type: spec.String, Doc: "adds the columns of the old row, with this prefix on their names", Example: "old_"},
	},
	Example: `moves:
  from: users
  changes: {before: old_}
`,
	Tables: true,
	Plan:   planChanges,
}

var changeColumn = columnar.Column{Name: "change", Type: columnar.Type{Kind: columnar.String}}

func planChanges(in operators.PlanInput) (*operators.Plan, error) {
	c, table := verb.Read(in), in.Tables[0]
	switch {
	case table == nil:
		c.Errorf(c.Pos, "table-input", "changes takes a table, but its input is a stream").Hint = "give the rows a key first, with the table operator"
	case table.Key == nil:
		c.Errorf(c.Pos, "table-key", "the table has no key, so changes cannot tell which row a change replaces").Hint = "keep the key columns, or give it a key with the table operator"
	case c.Schema.Index(changeColumn.Name) >= 0:
		c.Errorf(c.Pos, "duplicate", "changes adds a column %q, which already exists", changeColumn.Name).Hint = "rename it first"
	}
	if err := c.Err(); err != nil {
		return nil, err
	}
	before := c.Get("before")
	output, oldAt, err := changesSchema(c.Schema, table.Key, before)
	if err != nil {
		e := spec.Errorf(before.Pos, "duplicate", "before: %s", err)
		e.Hint = "choose another prefix"
		return nil, e
	}
	timed := len(in.Watermarks) > 0 && in.Watermarks[0]
	return &operators.Plan{
		Output: output, Through: verb.AllThrough(c.Schema), Class: operators.Arrival, Key: [][]string{table.Key}, EmitsChanges: true,
		StateVersion: 1, StateLayout: statelayout.Layout{Kind: statelayout.Changes},
		KeepsEventTime: timed, KeepsTraces: true,
		Holds: func([][]string) traits.HeldRows { return rowbuffer.Audit(rowbuffer.Buffer{Needs: output.Columns}) },
		New: func() (operators.Operator, error) {
			return newChangeStream(c.Schema, output, oldAt, timed), nil
		},
	}, nil
}

// changesSchema returns the output schema. oldAt holds, for each column of the table, the index of the output column
// with its old value, or -1.
func changesSchema(table *columnar.Schema, key []string, before spec.Value) (output *columnar.Schema, oldAt []int, err error) {
	columns := append([]columnar.Column{changeColumn}, table.Columns...)
	for _, c := range table.Columns {
		if !before.Set || slices.Contains(key, c.Name) {
			oldAt = append(oldAt, -1)
			continue
		}
		path := slices.Clone(c.Path())
		if path == nil {
			path = []string{c.Name}
		}
		path[0], c.Type.Nullable = before.Text+path[0], true
		oldAt, columns = append(oldAt, len(columns)), append(columns, columnar.Member(c.Type, path...))
	}
	output, err = columnar.NewSchema(columns...)
	return output, oldAt, err
}

// changeStream runs the changes operator.
//
// A result's event time is the watermark, which can stand still for many epochs. Downstream operators must still know
// the order of a key's results, so each result has a position: its offset is a number that rises with each epoch. State
// holds the last such number of each state partition, and the results that wait for the first watermark.
type changeStream struct {
	gather
	output *columnar.Schema
	timed  bool

	cols     []*columnar.Buffer
	now, old []*columnar.Buffer // by column of the table; a buffer in old is in cols only if `before` outputs it
	keys     statekey.Builder   // of the rows in cols
	contexts columnar.Traces
	batch    columnar.Batch

	view     *statestore.View
	origin   columnar.Origin
	number   int64          // the offset that the open epoch's results get
	numbered map[int32]bool // the state partitions that have a result with that offset
	pos      columnar.Positions

	waiting   *rowbuffer.Queue
	pruner    *verb.Pruner // lets rows wait through an edit that removes columns
	flowing   bool         // there is a watermark, and no result waits
	watermark int64        // the last watermark before the end of input
	times     []int64
}

func newChangeStream(table, output *columnar.Schema, oldAt []int, timed bool) *changeStream {
	s := &changeStream{gather: gather{columns: verb.AllColumns(table)}, output: output, timed: timed, cols: verb.NewBuffers(output.Columns)}
	s.now = s.cols[1:][:len(table.Columns)]
	for i, at := range oldAt {
		if at < 0 {
			s.old = append(s.old, columnar.NewBuffer(table.Columns[i].Type, 0))
		} else {
			s.old = append(s.old, s.cols[at])
		}
	}
	s.keys.Reset()
	return s
}

func (s *changeStream) Open(ctx *operators.Context) (err error) {
	if ctx.State == nil {
		return errors.New("changes: opened without state")
	}
	s.view = ctx.State
	s.origin = columnar.NewOrigin(ctx.Name, 0)
	s.numbered = map[int32]bool{}
	for _, p := range s.view.Partitions() {
		stored, err := s.view.Get(p, 0, nil)
		if err != nil {
			return err
		}
		last, _ := binary.Varint(stored)
		s.number = max(s.number, last+1)
	}
	if s.pruner, err = verb.NewPruner(s.output, nil, nil); err != nil {
		return err
	}
	if s.waiting, err = rowbuffer.OpenQueue(ctx.State, 0, s.pruner.Held, nil, false); err != nil {
		return err
	}
	return s.traces.Open(ctx.State)
}

// Watermark sets the event time of the results that follow, and emits the results that have waited for a watermark.
func (s *changeStream) Watermark(t int64, out operators.Output) error {
	if t <= operator.SinceEver {
		return nil
	}
	if t != columnar.MaxTime {
		s.watermark = t
	}
	return s.drain(out)
}

func (s *changeStream) drain(out operators.Output) error {
	if s.flowing {
		return nil
	}
	err := s.waiting.Drain(func(b *columnar.Batch) error {
		b = s.stamp(s.pruner.Expand(b))
		return verb.EmitWhole(b, func(column int) bool { return s.pruner.Lacking(column, b.Cols[column]) }, out)
	})
	s.flowing = err == nil
	return err
}

// FlushEpoch implements operators.EpochFlusher.
func (s *changeStream) FlushEpoch(out operators.Output) error {
	defer s.traces.Drop(ThisEpoch)
	defer s.changes.Reset()
	if !s.timed { // an earlier version of the pipeline that had event time may have left results waiting
		if err := s.drain(out); err != nil && err != operators.ErrUnfinished {
			return err
		}
	}
	size := 0
	for k := range int32(s.changes.Len()) {
		old, now := s.changes.Rows(k)
		if old == nil && now == nil {
			continue
		}
		if err := s.add(k, old, now); err != nil {
			return err
		}
		if size += len(old) + len(now); len(s.keys.Hash) == verb.ResultBatch || size >= verb.ResultBytes {
			if err := s.flush(out); err != nil {
				return err
			}
			size = 0
		}
	}
	if err := s.flush(out); err != nil {
		return err
	}
	return errors.Join(s.saveNumber(), s.waiting.Flush())
}

// saveNumber stores the epoch's number in the state partitions that had results, and increments it for the next epoch.
func (s *changeStream) saveNumber() error {
	var buffer [binary.MaxVarintLen64]byte
	for _, p := range s.view.Partitions() {
		if !s.numbered[p] {
			continue
		}
		if err := s.view.Put(p, 0, nil, binary.AppendVarint(buffer[:0], s.number)); err != nil {
			return err
		}
	}
	clear(s.numbered)
	s.number++
	return nil
}

// add appends the change of the k-th key. old is nil for an insert, and now is nil for a delete.
func (s *changeStream) add(k int32, old, now []byte) error {
	partition, key := s.changes.Keys.Partition[k], s.changes.Keys.Key(k)
	s.contexts.Add(len(s.keys.Hash), s.traces.Get(ThisEpoch, partition, key))
	s.keys.Add(partition, key, nil)
	s.pos.From = append(s.pos.From, s.origin)
	s.pos.Offset = append(s.pos.Offset, s.number)
	s.numbered[partition] = true
	switch {
	case old == nil:
		s.cols[0].AppendString("insert")
		for _, col := range s.cols[1+len(s.now):] {
			col.AppendNull()
		}
		return columnar.DecodeKey(now, s.now)
	case now == nil:
		s.cols[0].AppendString("delete")
		now = old
	default:
		s.cols[0].AppendString("update")
	}
	return errors.Join(columnar.DecodeKey(now, s.now), columnar.DecodeKey(old, s.old))
}

// flush emits the rows so far. If there is no watermark yet, or earlier results still wait, it queues the rows in
// state.
func (s *changeStream) flush(out operators.Output) (err error) {
	b := &s.batch
	if b.Rows = len(s.keys.Hash); b.Rows == 0 {
		return nil
	}
	b.Schema = s.output
	b.Cols = b.Cols[:0]
	b.Keys = &s.keys.Keys
	b.Pos = &s.pos
	b.Traces = s.contexts.OrNil()
	for _, col := range s.cols {
		b.Cols = append(b.Cols, col.Array())
	}
	if s.flowing {
		err = out.Emit(s.stamp(b))
	} else {
		err = s.waiting.Add(s.pruner.Prune(b))
	}
	for _, col := range slices.Concat(s.cols, s.old) {
		col.Reset(col.Type)
	}
	s.keys.Reset()
	s.contexts.Reset()
	s.pos.From, s.pos.Offset = s.pos.From[:0], s.pos.Offset[:0]
	return err
}

// stamp returns a copy of results for the output: without keys, and with the watermark as event time if the table has
// one.
func (s *changeStream) stamp(results *columnar.Batch) *columnar.Batch {
	b := *results
	b.Keys = nil
	if s.timed {
		s.times = s.times[:0]
		for range b.Rows {
			s.times = append(s.times, s.watermark)
		}
		b.EventTime = s.times
	}
	return &b
}
