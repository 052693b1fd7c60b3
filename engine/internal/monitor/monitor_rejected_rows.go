package monitor

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/preview"
	"github.com/millrace/millrace/engine/internal/recent"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/fileline"
	"github.com/millrace/millrace/operators/columnar"
)

// The limits on the failed rows that are kept of one node, and separately on its late rows. They can be low, since the
// rows of a flood are alike.
const (
	rejectedKept = 100
	rejectedRate = 20 // per second
)

// RejectedRow is a row that failed or was late.
type RejectedRow struct {
	Seq   uint64    // ascending from 1 within a Pipeline
	At    time.Time // when it was rejected
	Node  *dsl.Node
	Cause string // at most 4 KiB
	Late  bool
	// Watermark is the watermark of a late row's split just before that row.
	Watermark time.Time

	// Source, Split and Offset locate the original record, as in columnar.Positions. Source is ""
	// if the row has no single origin, like the result of a window.
	Source, Split string
	Offset        int64
	// Topic and Partition are set if the original record can be fetched from the pipeline's log.
	Topic     string
	Partition int32

	// Row is the row as the node received it: a JSON object without the pruned columns. Its values,
	// EventTime and Truncated are as in the type Row.
	Row       json.RawMessage
	EventTime time.Time
	Truncated bool

	// If the record did not decode, Row is nil, Key and Record hold the first 4 KiB of its key and value, and Truncated
	// is set if the value was longer. If the record did decode, Record is set in the same way, but only for a row from a
	// connector.OriginalReader that had not yet entered a keyed operator.
	Key, Record []byte
}

// Rejected returns the recent failed and late rows whose Seq is above after, oldest first.
//
// Each node keeps its last 100 failed rows and its last 100 late rows, whatever its policy. In a flood it keeps 20 rows
// per second, and always the row that stops the pipeline. Stats counts them all.
func (m *Monitor) Rejected(after uint64) []RejectedRow {
	r := m.rejected
	var rows []RejectedRow
	r.mu.Lock()
	for _, l := range r.lists {
		for i := len(l.rows) - 1; i >= 0 && l.rows[i].Seq > after; i-- {
			row := *l.rows[i]
			row.Node = m.shown.node(row.Node)
			rows = append(rows, row)
		}
	}
	r.mu.Unlock()
	slices.SortFunc(rows, func(a, b RejectedRow) int { return cmp.Compare(a.Seq, b.Seq) })
	return rows
}

// Rejections keeps a list per node and kind, so that a flood does not displace a rare failure.
type Rejections struct {
	graph  *dsl.Graph
	unused preview.Unused

	mu    sync.Mutex
	seq   uint64
	lists map[rejectedKind]*rejectedList
}

type rejectedKind struct {
	node *dsl.Node
	late bool
}

type rejectedList struct {
	render preview.Renderer // immutable
	limit  recent.Limit
	rows   []*RejectedRow
}

func newRejections(g *dsl.Graph, unused preview.Unused) *Rejections {
	return &Rejections{graph: g, unused: unused, lists: map[rejectedKind]*rejectedList{}}
}

// UnusedAt returns the columns of a node's inputs and output that nothing reads.
func (r *Rejections) UnusedAt(n *dsl.Node) preview.Columns {
	return r.unused.On(append(slices.Concat(n.Inputs...), dsl.Edge{From: n})...)
}

// Originals knows the records behind the rows that are passing through a chain.
type Originals interface {
	// Original returns the record behind row i of p, or nil.
	Original(p *columnar.Positions, i int32) []byte
}

// Late records late rows of b.
func (r *Rejections) Late(n *dsl.Node, b *columnar.Batch, rows []int32, read Originals) {
	l, admitted := r.admit(rejectedKind{n, true}, len(rows))
	for _, i := range rows[len(rows)-admitted:] {
		row := l.decoded(n, b, i, read)
		row.Late, row.Watermark = true, eventtime.Time(b.Before[i])
		r.add(l, row, LateCause(b.EventTime[i], b.Before[i]))
	}
}

// LateCause describes how far a late row is behind its watermark. Both times are in microseconds.
func LateCause(eventTime, watermark int64) string {
	at, w := time.UnixMicro(eventTime).UTC(), time.UnixMicro(watermark).UTC()
	return fmt.Sprintf("event time %s is %v behind the watermark %s", at.Format(time.RFC3339Nano), w.Sub(at), w.Format(time.RFC3339Nano))
}

// Failed records a row that failed. fatal is set if it stops the pipeline.
func (r *Rejections) Failed(n *dsl.Node, b *columnar.Batch, i int32, read Originals, cause error, fatal bool) {
	if l, admitted := r.admit(rejectedKind{node: n}, 1); admitted > 0 || fatal {
		r.add(l, l.decoded(n, b, i, read), cause.Error())
	}
}

// Undecoded is like Failed for a record that did not decode.
func (r *Rejections) Undecoded(n *dsl.Node, s connectors.Split, e connectors.DecodeError, fatal bool) {
	if l, admitted := r.admit(rejectedKind{node: n}, 1); admitted > 0 || fatal {
		row := &RejectedRow{Node: n, Source: n.Name, Split: s.ID, Partition: s.Partition, Offset: e.Offset}
		row.Key, _ = l.render.Bytes(e.Key, ErrorPartBytes)
		row.Record, row.Truncated = l.render.Bytes(e.Raw, ErrorPartBytes)
		r.add(l, row, e.Err.Error())
	}
}

// admit returns the list of a node and kind, and how many of n further rows the list's rate limit allows.
func (r *Rejections) admit(k rejectedKind, n int) (*rejectedList, int) {
	now := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	l := r.lists[k]
	if l == nil {
		l = &rejectedList{
			render: preview.Renderer{Hide: r.graph.Hide, Unused: r.UnusedAt(k.node)},
			limit:  recent.Limit{Burst: rejectedKept, PerSecond: rejectedRate},
		}
		r.lists[k] = l
	}
	n = min(n, l.limit.Available(now))
	l.limit.Take(n)
	return l, n
}

func (l *rejectedList) decoded(n *dsl.Node, b *columnar.Batch, i int32, read Originals) *RejectedRow {
	row := &RejectedRow{Node: n, EventTime: eventTimeOf(b, int(i))}
	row.Row, row.Truncated = l.render.Object(b, int(i))
	if p := b.Pos; p != nil {
		row.Source = p.Source
		row.Split = p.Split
		row.Partition = p.Partition
		row.Offset = fileline.Line(p.Offset[i])
		record, cut := l.render.Bytes(read.Original(p, i), ErrorPartBytes)
		row.Record, row.Truncated = record, row.Truncated || cut
	}
	return row
}

// add completes a row and appends it to l, unless an earlier attempt at the same epoch has already added that row.
func (r *Rejections) add(l *rejectedList, row *RejectedRow, cause string) {
	cause, _ = l.render.Text(cause, ErrorPartBytes)
	row.At = time.Now()
	row.Cause = strings.Clone(cause)
	r.locate(row)
	row.Split = r.graph.Hide(row.Split)
	r.mu.Lock()
	defer r.mu.Unlock()
	if row.Source != "" && slices.ContainsFunc(l.rows, row.repeats) {
		return
	}
	if len(l.rows) == rejectedKept {
		l.rows = slices.Delete(l.rows, 0, 1)
	}
	r.seq++
	row.Seq = r.seq
	l.rows = append(l.rows, row)
}

// locate sets a row's topic and partition, unless its source has no topic or the name must be hidden.
func (r *Rejections) locate(row *RejectedRow) {
	for _, n := range r.graph.Nodes {
		if n.Kind != dsl.Source || n.Name != row.Source {
			continue
		}
		if topic, partition := connector.LogTopics(n.Source).PartitionOf(row.Split, row.Partition); r.graph.Hide(topic) == topic {
			row.Topic, row.Partition = topic, partition
		}
	}
}

func (r *RejectedRow) repeats(o *RejectedRow) bool {
	return r.Offset == o.Offset && r.Split == o.Split && r.Source == o.Source &&
		bytes.Equal(r.Row, o.Row) && bytes.Equal(r.Record, o.Record)
}

// ErrorPartBytes is the size to which each field of an oversized error row is truncated.
const ErrorPartBytes = 4 << 10
