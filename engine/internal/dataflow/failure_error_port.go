package dataflow

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/redrive"
	"github.com/millrace/millrace/engine/internal/spans"
	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/contract/fileline"
	"github.com/millrace/millrace/operators/columnar"
)

// failureSink applies each node's on_error policy to the failed rows of one chain. It converts routed rows to dsl.ErrorSchema
// and buffers them until flush, because a row can fail in the middle of another node's call.
type failureSink struct {
	routes    map[*dsl.Node]*port // by node, its own error port or the pipeline's `errors`
	stats     func(*dsl.Node) *monitor.Node
	rows      map[*dsl.Node]*errorRows
	dropped   map[*dsl.Node]*monitor.Lost // the rows dropped since the last barrier
	spans     *spans.Task
	hide      func(string) string // dsl.Graph.Hide
	causes    diagnosis.Observer  // can be nil
	recent    *monitor.Rejections
	tally     *monitor.Tally // its chain's
	read      liveRead
	originals *originals
	empty     *emptyRows
	waited    waitedRows
	unread    unreadColumns
	encoder   rowEncoder
	entering  *redrive.Entry    // the redriven record whose rows are passing through a split's chain, or nil
	entered   *RedriveIndex     // finds redriven records in chains that no split runs; may be nil
	rebuild   *redrive.Failures // nil unless the chain rebuilds state
	link      *Link             // nil unless the pipeline is distributed
	order     []*dsl.Node       // nodes with rows waiting, in order of their first failure
	depth     int               // errorRows.depth of the rows that flush is pushing; 0 outside of flush
	err       error             // the first failure of a node whose policy is to fail
}

// RowFailure is what Run returns when a row fails at a node whose policy is
// `fail`, or when more rows fail than the policy's rate allows.
type RowFailure struct {
	Node   string
	Source string // the split and offset of the row, such as clicks/0:1234 or orders.csv:8, if they are known
	Cause  error
	Rate   float64 // the rate that was exceeded; 0 if the policy is to fail at once

	comesBack   bool // the row is itself an error row, so routing it cannot help
	delivered   bool // the sink's target has rejected the row
	replaceable bool // see connectors.OutboxPlan.Extendable

	lateBehind *dsl.Node // if the row is late, the head of its chain
	remedy     string    // likewise, how to keep such rows
}

func (f *RowFailure) Error() string {
	where := f.Node
	if f.Source != "" {
		where += ", row " + f.Source
	}
	if f.comesBack {
		return fmt.Sprintf("%s: %v; correct the target, or set on_error: drop for this sink", where, f.Cause)
	}
	outcome := "nothing of this epoch was committed"
	if f.delivered {
		outcome = "the row waits, and the next run tries it again, so you can correct the target"
	}
	if f.replaceable {
		outcome += ", or correct or delete the row at its source: a later change of its key replaces it"
	}
	if f.Rate > 0 {
		return fmt.Sprintf("%s: more than %g%% of the rows fail, the last one with: %v; %s (raise on_error.max_rate, or fix the input)", where, f.Rate*100, f.Cause, outcome)
	}
	remedy := cmp.Or(f.remedy, "to set such rows aside, add a sink with `from: errors`, and remove any on_error: fail")
	return fmt.Sprintf("%s: %v; %s (%s)", where, f.Cause, outcome, remedy)
}

func (f *RowFailure) Unwrap() error { return f.Cause }

// IsLateBehind reports whether f is about a late row in a chain that begins at head. Such a row fails in the name of a
// keyed operator, but has not passed the exchange.
func IsLateBehind(f *RowFailure, head *dsl.Node) bool { return f.lateBehind == head }

// errorRows buffers one node's failed rows, in the columns of dsl.ErrorSchema.
type errorRows struct {
	cols   []*columnar.Buffer
	traces columnar.Traces
	depth  int // 1: rows that failed; 2: error rows that failed; and so on
}

// spareErrorRows holds empty errorRows, whose buffers have grown.
var spareErrorRows sync.Pool

func newErrorRows() *errorRows {
	if r, ok := spareErrorRows.Get().(*errorRows); ok {
		return r
	}
	r := &errorRows{}
	for _, c := range dsl.ErrorSchema.Columns {
		r.cols = append(r.cols, columnar.NewBuffer(c.Type, 16))
	}
	return r
}

func (r *errorRows) batch() *columnar.Batch {
	b := &columnar.Batch{Schema: dsl.ErrorSchema, Rows: r.cols[0].Len(), Traces: r.traces.OrNil()}
	for _, c := range r.cols {
		b.Cols = append(b.Cols, c.Array())
	}
	return b
}

// release ends the use of r and of its batch.
func (r *errorRows) release() {
	for _, c := range r.cols {
		c.Reset(c.Type)
	}
	r.traces.Reset()
	r.depth = 0
	spareErrorRows.Put(r)
}

// row records a decoded row that failed at a node.
func (s *failureSink) row(node *dsl.Node, b *columnar.Batch, row int32, cause error) {
	b = s.waited.place(node, b, row)
	s.spans.Failed(node, b.Traces.At(row))
	failure := redrive.Failure{Node: node, Cause: cause}
	if b.Pos != nil && b.Pos.From == nil {
		failure.Place = redrive.Place{Split: b.Pos.Split, Offset: fileline.Line(b.Pos.Offset[row])}
	}
	s.rebuild.Add(failure)
	healthy, redriven := s.err == nil, s.entryOf(b.Pos, row)
	s.applyPolicy(node, cause, origin(b, row), redriven, func(r *errorRows) { s.describe(r, s.withoutUnread(node, b, row), row) })
	if healthy {
		s.recent.Failed(node, b, row, &s.read, cause, s.err != nil)
	}
}

// describe appends the columns of an error row that follow the node and the cause.
func (s *failureSink) describe(r *errorRows, b *columnar.Batch, row int32) {
	r.trace(b.Traces.At(row))
	r.origin(b.Pos, row)
	if b.EventTime != nil {
		r.cols[5].AppendInt64(b.EventTime[row])
	} else {
		r.cols[5].AppendNull()
	}
	var key, value []byte
	if redriven := s.entryOf(b.Pos, row); redriven != nil {
		key, value = shownKey(redriven.Source, redriven.Record), redriven.Record.Value
	} else {
		key, value = s.originals.record(&s.read, b.Pos, row)
	}
	appendOrNull(r.cols[6], key)
	appendOrNull(r.cols[7], value)
	r.cols[8].AppendBytes(s.encoder.encode(b, row))
}

// unreadColumns holds what withoutUnread needs for the next row of the same node and schema.
type unreadColumns struct {
	node    *dsl.Node
	indexes []int
	batch   columnar.Batch // the last result
}

// withoutUnread returns b without the columns that are null in a row only because nothing reads them. The result is valid
// until the next call.
func (s *failureSink) withoutUnread(node *dsl.Node, b *columnar.Batch, row int32) *columnar.Batch {
	u := &s.unread
	if u.node != node || u.batch.Schema != b.Schema {
		u.node, u.indexes = node, u.indexes[:0]
		unused := s.recent.UnusedAt(node)
		for i, column := range b.Schema.Columns {
			if unused[column.Name] {
				u.indexes = append(u.indexes, i)
			}
		}
	}
	cols := append(u.batch.Cols[:0], b.Cols...)
	for _, i := range u.indexes {
		if cols[i] != nil && cols[i].IsNull(int(row)) {
			cols[i] = nil
		}
	}
	u.batch = *b
	u.batch.Cols = cols
	return &u.batch
}

// undecoded records a source record that failed to decode.
func (s *failureSink) undecoded(node *dsl.Node, split connectors.Split, e connectors.DecodeError) {
	s.spans.Failed(node, e.Trace)
	s.rebuild.Add(redrive.Failure{Node: node, Place: redrive.Place{Split: split.ID, Offset: e.Offset}, Cause: e.Err})
	healthy := s.err == nil
	s.applyPolicy(node, e.Err, fmt.Sprintf("%s:%d", split.ID, e.Offset), s.entering, func(r *errorRows) {
		r.trace(e.Trace)
		r.cols[2].AppendString(node.Name)
		r.cols[3].AppendString(split.ID)
		r.cols[4].AppendInt64(e.Offset)
		r.cols[5].AppendNull()
		appendOrNull(r.cols[6], e.Key)
		appendOrNull(r.cols[7], e.Raw)
		r.cols[8].AppendNull()
	})
	if healthy {
		s.recent.Undecoded(node, split, e, s.err != nil)
	}
}

// applyPolicy applies a node's on_error policy to a failed row. at names the row's origin. redriven is nil unless the row comes
// from a dead letter. If the row is routed, fill appends all columns after the node and the error text.
func (s *failureSink) applyPolicy(node *dsl.Node, cause error, at string, redriven *redrive.Entry, fill func(*errorRows)) {
	stats := s.stats(node)
	failed := stats.Errors.Add(1) - stats.RedriveErrors.Load()
	policy := node.OnError
	if redriven != nil {
		policy = s.failedAgain(redriven, node, cause)
	}
	if policy.Action == dsl.Fail {
		s.fail(&RowFailure{Node: node.Name, Source: at, Cause: cause})
		return
	}
	if policy.MaxRate > 0 && s.exceedsRate(node, stats.In.Load(), failed) {
		s.fail(&RowFailure{Node: node.Name, Source: at, Cause: cause, Rate: policy.MaxRate})
		return
	}
	text := s.hide(cause.Error())
	stats.SetLastError(at, text)
	s.tally.Failed(node, text)
	if policy.Action == dsl.Drop || s.routes[node] == nil {
		if redriven == nil { // a redrive reports its own outcomes
			s.drop(node, at, text)
		}
		return
	}
	if s.depth > len(s.routes) {
		s.fail(&RowFailure{Node: node.Name, Source: at, Cause: fmt.Errorf("its error rows come back to it and fail again: %w", cause)})
		return
	}
	r := s.rows[node]
	if r == nil {
		r = newErrorRows()
		s.rows[node] = r
	}
	r.depth = max(r.depth, s.depth+1)
	if r.cols[0].Len() == 0 {
		s.order = append(s.order, node)
	}
	if s.causes != nil {
		s.causes.RowFailed(text, cause)
	}
	r.cols[0].AppendString(node.Name)
	r.cols[1].AppendString(text)
	fill(r)
}

// drop counts a failed row that no sink gets.
func (s *failureSink) drop(node *dsl.Node, at, cause string) {
	if s.dropped == nil {
		s.dropped = map[*dsl.Node]*monitor.Lost{}
	}
	if s.dropped[node] == nil {
		if at != "" {
			cause = "row " + at + ": " + cause
		}
		s.dropped[node] = &monitor.Lost{Node: node, Kind: monitor.LossFailed, Text: "on_error drops rows that fail, such as " +
			shortText(cause, false) + "; to keep them, set on_error: route and add a sink with `from: errors`"}
	}
	s.dropped[node].Rows++
}

func (s *failureSink) exceedsRate(node *dsl.Node, rows, failed int64) bool {
	elsewhere, known := s.link.tally(node)
	rows, failed = rows+elsewhere.Rows, failed+elsewhere.Failed
	return known && rows >= dsl.PolicyMinRows && float64(failed) > node.OnError.MaxRate*float64(rows)
}

func (s *failureSink) fail(err error) {
	if s.err == nil {
		s.err = err
	}
}

// flush pushes the buffered rows to their ports. An error row can itself fail; a cycle, such as a
// sink that cannot encode its own error rows, stops the pipeline.
func (s *failureSink) flush() error {
	defer func() { s.depth = 0 }()
	s.unread = unreadColumns{} // it would keep a batch in memory
	for len(s.order) > 0 && s.err == nil {
		node := s.order[0]
		s.order = s.order[1:]
		r := s.rows[node]
		delete(s.rows, node) // rows that fail during the push need other buffers
		s.depth = r.depth
		if err := s.routes[node].Push(r.batch()); err != nil {
			return err
		}
		r.release()
	}
	return s.err
}

// withoutRow returns the given rows of a dsl.ErrorSchema batch, with null in the column `row` wherever the column `raw` holds
// the record.
func withoutRow(b *columnar.Batch, rows []int32) *columnar.Batch {
	c, row := b.Select(rows), columnar.NewBuffer(dsl.ErrorSchema.Columns[8].Type, b.Rows)
	for i := range b.Rows {
		if b.Cols[7].IsNull(i) {
			row.AppendFrom(b.Cols[8], i)
		} else {
			row.AppendNull()
		}
	}
	c.Cols = append(slices.Clone(b.Cols[:8]), row.Array())
	return c
}

// withoutRecords returns a dsl.ErrorSchema batch with null in `key` and `raw`. The record behind a row that an operator has
// held can be found only for a while, so those columns can differ when a later run repeats the failure.
func withoutRecords(b *columnar.Batch) *columnar.Batch {
	nulls := columnar.NewBuffer(dsl.ErrorSchema.Columns[7].Type, b.Rows)
	for range b.Rows {
		nulls.AppendNull()
	}
	c := *b
	c.Cols = slices.Clone(b.Cols)
	c.Cols[6], c.Cols[7] = nulls.Array(), nulls.Array()
	return &c
}

// shortErrors returns the given rows of a dsl.ErrorSchema batch with truncated fields.
func shortErrors(b *columnar.Batch, rows []int32) *columnar.Batch {
	r := newErrorRows()
	r.traces.Gather(b.Traces, rows)
	for _, row := range rows {
		for i, to := range r.cols {
			if b.Cols[i].IsNull(int(row)) {
				to.AppendNull()
				continue
			}
			switch from := b.Cols[i].(type) {
			case *array.Int64:
				to.AppendInt64(from.Value(int(row)))
			case *array.Timestamp:
				to.AppendInt64(int64(from.Value(int(row))))
			case *array.Binary:
				v := from.Value(int(row))
				to.AppendBytes(v[:min(len(v), monitor.ErrorPartBytes)])
			case *array.String:
				to.AppendString(shortText(from.Value(int(row)), dsl.ErrorSchema.Columns[i].Type.Kind == columnar.JSON))
			}
		}
	}
	return r.batch()
}

// shortText truncates s. A truncated JSON value becomes a JSON string.
func shortText(s string, isJSON bool) string {
	if len(s) <= monitor.ErrorPartBytes {
		return s
	}
	s = strings.ToValidUTF8(s[:monitor.ErrorPartBytes], "") + "..."
	if !isJSON {
		return s
	}
	quoted, _ := json.Marshal(s)
	return string(quoted)
}

// trace sets the trace context of the row that is being added.
func (r *errorRows) trace(context []byte) { r.traces.Add(r.cols[0].Len()-1, context) }

func (r *errorRows) origin(p *columnar.Positions, row int32) {
	if p == nil || p.From != nil {
		for _, c := range r.cols[2:5] {
			c.AppendNull()
		}
		return
	}
	r.cols[2].AppendString(p.Source)
	r.cols[3].AppendString(p.Split)
	r.cols[4].AppendInt64(fileline.Line(p.Offset[row]))
}

func origin(b *columnar.Batch, row int32) string {
	if b.Pos == nil || b.Pos.From != nil {
		return ""
	}
	return b.Pos.Split + ":" + strconv.FormatInt(fileline.Line(b.Pos.Offset[row]), 10)
}

func appendOrNull(c *columnar.Buffer, v []byte) {
	if v == nil {
		c.AppendNull()
		return
	}
	c.AppendBytes(v)
}
