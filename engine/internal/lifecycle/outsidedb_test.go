package lifecycle

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators/columnar"
)

// The source `captured` and the sink `copied` stand for connectors that verify the other side. Both reach an
// outside, through their worker's link.

// outside is a database with a replication slot, and another with the targets.
type outside struct {
	mu      sync.Mutex
	changes []rowChange // of all tables
	// Each counts how often its thing was replaced.
	slot, columns int
	renewals      int
	slotLost      bool
	narrowed      bool // deletes are not sent, and nothing shows that afterwards
	confirmed     int  // the slot has no earlier changes of the table t

	targets map[string]copiedTable
	strict  bool // the target `copy` rejects large values

	down      atomic.Bool  // nothing can be verified
	freezesAt atomic.Int64 // the call of Extent, from now, at which its worker freezes
}

type rowChange struct {
	table           string
	k, v            int64
	deletes, unsent bool
	id              uint64
}

// copiedTable is a target with its markers.
type copiedTable struct {
	id      string
	rows    map[int64]int64
	markers map[string]copyMarker // by UID and partition
}

type copyMarker struct {
	offset int64
	nonce  string
}

func newCopiedTable() copiedTable {
	return copiedTable{fmt.Sprint(rand.Uint64()), map[int64]int64{}, map[string]copyMarker{}}
}

func (t copiedTable) clone() copiedTable {
	return copiedTable{t.id, maps.Clone(t.rows), maps.Clone(t.markers)}
}

func (o *outside) do(f func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	f()
}

func (o *outside) rows(table string) map[int64]int64 {
	rows := map[int64]int64{}
	for _, c := range o.changes {
		if c.table == table && c.deletes {
			delete(rows, c.k)
		} else if c.table == table {
			rows[c.k] = c.v
		}
	}
	return rows
}

func (o *outside) verbs(l *link) *connectors.Registry {
	verbs := &connectors.Registry{}
	iceberg, _ := connectors.Default.Sink("iceberg")
	check(errors.Join(verbs.AddSource(topic.SourceSpec), verbs.AddSink(topic.SinkSpec), verbs.AddSink(iceberg)))
	check(verbs.AddSource(&connectors.SourceSpec{Name: "captured", Plan: func(in connectors.SourceInput) (*connectors.SourcePlan, error) {
		c := captured{outside: o, link: l, in: in}
		return &connectors.SourcePlan{Schema: in.Schema, Changes: in.Table, ReplaysAhead: in.Table, New: c.open,
			Continuity: &connectors.Continuity{Verify: c.verify, Renew: c.renew, Replayed: replayedCapture}}, nil
	}}))
	check(verbs.AddSink(&connectors.SinkSpec{Name: "copied", Tables: true, Plan: func(in connectors.SinkInput) (*connectors.SinkPlan, error) {
		c := copied{outside: o, link: l, in: in}
		return &connectors.SinkPlan{Target: in.Name, Outbox: &connectors.OutboxPlan{Writers: 2, Verify: c.verify, Keys: c.keys, New: c.open}}, nil
	}}))
	return verbs
}

// captured is a source, and its reader.
type captured struct {
	*outside
	link    *link
	in      connectors.SourceInput
	env     connectors.Env
	at      capturePosition
	replays bool
	loaded  bool // it has read the snapshot
}

type capturePosition struct {
	Slot, Columns, Next int
	Last                uint64 // the ID of the change before Next
	Offset              int64
	Renewed             bool
}

// replayedCapture moves a position to the snapshot only if it was renewed, as the contract allows.
func replayedCapture(position, last []byte) ([]byte, error) {
	if decodeCapture(position).Renewed {
		return last, nil
	}
	return position, nil
}

func decodeCapture(position []byte) (at capturePosition) {
	if position != nil {
		check(json.Unmarshal(position, &at))
	}
	return at
}

// head returns the position after all changes.
func (o *outside) head(offset int64) capturePosition {
	return capturePosition{o.slot, o.columns, len(o.changes), o.changes[len(o.changes)-1].id, offset, false}
}

func (c captured) verdict(at capturePosition) connectors.Verdict {
	switch {
	case c.slotLost || at.Slot != c.slot:
		return connectors.Verdict{Reason: "the slot is gone", Broken: true, Shared: "slot"}
	case at.Next > len(c.changes) || c.changes[at.Next-1].id != at.Last:
		return connectors.Verdict{Reason: "the server has lost commits", Broken: true, Shared: "slot"}
	case c.in.Name != "t":
	case at.Next < c.confirmed:
		return connectors.Verdict{Reason: "the slot is ahead", Broken: true}
	case c.narrowed:
		return connectors.Verdict{Reason: "deletes are not sent", Broken: true}
	case at.Columns != c.columns:
		return connectors.Verdict{Reason: "a column was widened"}
	}
	return connectors.Verdict{}
}

func (c captured) verify(_ context.Context, _ connectors.Env, position []byte) (v connectors.Verdict, _ error) {
	if c.down.Load() {
		return v, errUnavailable
	}
	c.do(func() { v = c.verdict(decodeCapture(position)) })
	return v, nil
}

func (c captured) renew(_ context.Context, _ connectors.Env, position []byte) (renewed []byte, _ error) {
	if err := c.link.pass(true); err != nil {
		return nil, err
	}
	c.do(func() {
		if c.renewals++; c.slotLost {
			c.slot, c.slotLost = c.slot+1, false
		}
		at := c.head(decodeCapture(position).Offset)
		at.Renewed = true
		renewed = must(json.Marshal(at))
	})
	return renewed, nil
}

func (c captured) open(env connectors.Env, _ []string) (connectors.Source, error) {
	if c.env = env; c.in.Table {
		return c, nil
	}
	return struct{ connectors.Source }{c}, nil // which is no Replayer
}

func (captured) Splits(context.Context) ([]connectors.Split, error) {
	return []connectors.Split{{ID: "changes"}}, nil
}

func (c captured) Open(_ context.Context, _ connectors.Split, position []byte) (connectors.Reader, error) {
	c.at, c.loaded = decodeCapture(position), position != nil
	return &c, nil
}

func (c captured) Replay(_ context.Context, _ connectors.Split, from, until []byte) (connectors.Reader, error) {
	c.at, c.replays, c.loaded = decodeCapture(until), true, from != nil
	return &c, nil
}

func (c captured) Extent(context.Context, connectors.Split, []byte) (connectors.Extent, error) {
	if c.freezesAt.Add(-1) == 0 {
		c.link.hold()
	}
	return connectors.Extent{Rows: 1}, nil
}

func (c *captured) Read(ctx context.Context) (*connectors.Read, error) {
	if c.replays && c.loaded {
		return nil, io.EOF
	}
	if err := cmp.Or(wait.For(ctx, connectors.Linger), c.link.pass(false)); err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	var changes []rowChange
	if !c.loaded {
		for k, v := range c.rows(c.in.Name) {
			changes = append(changes, rowChange{table: c.in.Name, k: k, v: v})
		}
	} else if v := c.verdict(c.at); v.Broken {
		return nil, c.env.Broken(v)
	} else if changes = c.changes[c.at.Next:]; v.Reason != "" {
		c.env.Doubt(v.Reason)
	}
	b := &columnar.Batch{Schema: c.in.Schema, Pos: &columnar.Positions{Source: c.in.Name, Split: "changes"}}
	k, v := columnar.NewBuffer(b.Schema.Columns[0].Type, 0), columnar.NewBuffer(b.Schema.Columns[1].Type, 0)
	for _, change := range changes {
		if change.table == c.in.Name && !change.unsent {
			k.AppendInt64(change.k)
			v.AppendInt64(change.v)
			c.at.Offset++
			if b.Rows, b.Pos.Offset = b.Rows+1, append(b.Pos.Offset, c.at.Offset); c.in.Table {
				b.Back = append(b.Back, change.deletes)
			}
		}
	}
	b.Cols = append(b.Cols, k.Array())
	for range b.Schema.Columns[1:] { // a further column repeats v
		b.Cols = append(b.Cols, v.Array())
	}
	c.at, c.loaded = c.head(c.at.Offset), true
	return &connectors.Read{Batch: b, Timestamps: slices.Clone(b.Pos.Offset), Next: must(json.Marshal(c.at)), AtEnd: true}, nil
}

func (c *captured) Committed(_ context.Context, position []byte) error {
	c.do(func() {
		if at := decodeCapture(position); position != nil && c.in.Name == "t" && !c.replays && !c.verdict(at).Broken {
			c.confirmed = at.Next
		}
	})
	return nil
}

func (captured) Close() error { return nil }

// copied is a sink of two integers. Those of a stream add up, which shows a row that arrives twice.
type copied struct {
	*outside
	link *link
	in   connectors.SinkInput
	env  connectors.Env
}

func (c copied) finding(d connectors.Delivered) connectors.Finding {
	t := c.targets[c.in.Name]
	m := t.markers[fmt.Sprint(d.UID, d.Partition)]
	switch at := max(m.offset, d.Start); {
	case d.Target != "" && d.Target != t.id:
		return connectors.Finding{Verdict: connectors.Verdict{Reason: "the target is another table", Broken: true, Reversible: true}}
	case at > d.To && m.nonce != d.Nonce:
		return connectors.Finding{Verdict: connectors.Verdict{Reason: "the target is ahead", Broken: true}}
	case at < d.Held:
		return connectors.Finding{Verdict: connectors.Verdict{Reason: "the target has lost rows", Broken: true}}
	default:
		return connectors.Finding{Behind: at < d.To, Target: t.id}
	}
}

func (c copied) verify(_ context.Context, _ connectors.Env, d connectors.Delivered) (f connectors.Finding, _ error) {
	if c.link.pass(false) != nil || c.down.Load() {
		return f, errUnavailable
	}
	c.do(func() { f = c.finding(d) })
	return f, nil
}

func (c copied) keys(_ context.Context, _ connectors.Env, emit func(*columnar.Batch) error) error {
	b := &columnar.Batch{Schema: must(columnar.NewSchema(c.in.Schema.Columns[0]))}
	keys := columnar.NewBuffer(b.Schema.Columns[0].Type, 0)
	c.do(func() {
		for k := range c.targets[c.in.Name].rows {
			keys.AppendInt64(k)
		}
	})
	b.Rows, b.Cols = keys.Len(), append(b.Cols, keys.Array())
	return emit(b)
}

func (c copied) open(env connectors.Env) (connectors.OutboxSink, error) {
	c.env = env
	return c, nil
}

func (c copied) Deliver(ctx context.Context, d connectors.Delivery, rowError func(connectors.RowID, error)) (err error) {
	partition, from := fmt.Sprint(d.UID, d.Partition), d.Start
	c.do(func() { from = max(from, c.targets[c.in.Name].markers[partition].offset) })
	var changes []rowChange
	var ids []connectors.RowID
	for b, err := range d.Read(ctx, min(from, d.From), d.To) {
		if err != nil {
			return err
		}
		for row := range b.Selected() {
			number := func(column int) int64 {
				n, _ := strconv.ParseInt(b.Cols[column].ValueStr(int(row)), 10, 64) // 0 for null
				return n
			}
			changes = append(changes, rowChange{k: number(0), v: number(1), deletes: b.Back != nil && b.Back[row]})
			ids = append(ids, connectors.RowID{Offset: b.Offset, Row: row})
		}
	}
	if err := c.link.pass(true); err != nil {
		return connectors.Transient(err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.targets[c.in.Name]
	if max(d.Start, t.markers[partition].offset) != from || from > d.To || d.Target != "" && d.Target != t.id {
		return errUnavailable
	}
	for i, change := range changes {
		switch {
		case c.strict && c.in.Name == "copy" && change.v >= largeValue && !change.deletes:
			rowError(ids[i], errors.New("the value is too large"))
		case ids[i].Offset < from:
		case change.deletes:
			delete(t.rows, change.k)
		case c.in.Table:
			t.rows[change.k] = change.v
		default:
			t.rows[change.k] += change.v
		}
	}
	t.markers[partition] = copyMarker{d.To, d.Nonce}
	return nil
}

func (copied) Close() error { return nil }
