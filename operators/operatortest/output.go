package operatortest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// emitted is one output row.
type emitted struct {
	text    string
	table   bool   // the row belongs to a table
	retract bool   // the row is a retraction
	input   bool   // the row is an input row that was late or has failed
	key     string // the values of the key columns present in the output
}

// output is an operators.Output that keeps the rows of the open epoch apart from those
// of committed ones and checks every batch.
type output struct {
	t         testing.TB
	plan      *operators.Plan
	keyNames  []string
	committed []emitted
	open      []emitted
	current   *ownedBatch // the batch of the Process that is running
	forwarded int64       // the watermark that went downstream last
}

func newOutput(t testing.TB, plan *operators.Plan) *output {
	o := &output{t: t, plan: plan, forwarded: columnar.MinTime}
	for _, key := range plan.Key {
		o.keyNames = append(o.keyNames, key...)
	}
	if plan.Table != nil {
		o.keyNames = plan.Table.Key
	}
	return o
}

func (o *output) Emit(b *columnar.Batch) error { return o.take("", b, o.plan.Output) }

func (o *output) EmitTo(port string, b *columnar.Batch) error {
	schema, ok := o.plan.Ports[port]
	if !ok {
		o.t.Errorf("EmitTo(%q): the plan does not declare that side output", port)
		return nil
	}
	return o.take(port, b, schema)
}

func (o *output) take(port string, b *columnar.Batch, schema *columnar.Schema) error {
	if !o.wellFormed(b, schema) {
		return nil
	}
	for i := range b.Selected() {
		if o.plan.Timing != nil && b.EventTime != nil && b.EventTime[i] < o.forwarded {
			o.t.Errorf("row %q is behind the watermark %d that went downstream before it: Timing.Hold is too small", rowText(port, b, int(i)), o.forwarded)
		}
		e := emitted{text: rowText(port, b, int(i)), table: o.plan.Table != nil, retract: b.Back != nil && b.Back[i], key: "row\x00"}
		for _, name := range o.keyNames {
			if at := schema.Index(name); at >= 0 {
				e.key += cell(b.Cols[at], int(i)) + "\x00"
			}
		}
		o.open = append(o.open, e)
	}
	return nil
}

// wellFormed checks an emitted batch against the schema of its port.
func (o *output) wellFormed(b *columnar.Batch, schema *columnar.Schema) bool {
	o.t.Helper()
	if b.Schema == nil || !b.Schema.Equal(schema) {
		o.t.Errorf("emitted a batch of %v, the plan says %v", b.Schema, schema)
		return false
	}
	if len(b.Cols) != len(schema.Columns) {
		o.t.Errorf("emitted a batch of %d columns, its schema has %d", len(b.Cols), len(schema.Columns))
		return false
	}
	for i, col := range b.Cols {
		column := schema.Columns[i]
		if col.Len() != b.Rows || col.DataType().ID() != column.Type.Arrow().ID() {
			o.t.Errorf("column %s has %d values of %s, want %d of %s", column.Name, col.Len(), col.DataType(), b.Rows, column.Type.Arrow())
			return false
		}
	}
	if o.plan.KeepsEventTime && (b.EventTime == nil) != (o.current != nil && o.current.EventTime == nil) || b.EventTime != nil && len(b.EventTime) != b.Rows {
		o.t.Errorf("emitted a batch of %d rows with %d event times; KeepsEventTime is %v", b.Rows, len(b.EventTime), o.plan.KeepsEventTime)
		return false
	}
	for j, i := range b.Sel {
		if i < 0 || int(i) >= b.Rows || j > 0 && b.Sel[j-1] >= i {
			o.t.Errorf("emitted a batch of %d rows with the selection %v", b.Rows, b.Sel)
			return false
		}
	}
	return o.noNulls(b, schema)
}

func (o *output) noNulls(b *columnar.Batch, schema *columnar.Schema) bool {
	for c, col := range b.Cols {
		if schema.Columns[c].Type.Nullable || col.NullN() == 0 {
			continue
		}
		for i := range b.Selected() {
			if col.IsNull(int(i)) {
				o.t.Errorf("emitted null in column %s of type %s", schema.Columns[c].Name, schema.Columns[c].Type)
				return false
			}
		}
	}
	return true
}

func (o *output) RowError(b *columnar.Batch, row int32, cause error) {
	if !o.plan.MayFail {
		o.t.Errorf("RowError(%v) was called, but Plan.MayFail is false", cause)
	}
	input := o.current != nil && b.Schema == o.current.Schema // otherwise the row is a result, such as a join's pair
	if input {
		if !slices.Contains(slices.Collect(o.current.Selected()), row) {
			o.t.Errorf("RowError for row %d, which is not selected: %v", row, cause)
			return
		}
	} else if row < 0 || int(row) >= b.Rows {
		o.t.Errorf("RowError for row %d of %d", row, b.Rows)
		return
	}
	o.open = append(o.open, emitted{text: rowText("errors", b, int(row)) + ": " + cause.Error(), input: input})
}

func (o *output) late(text string) { o.open = append(o.open, emitted{text: text, input: true}) }

func (o *output) commit() {
	if o.plan.Unordered { // retractions first, as behind a gather
		isRetraction := func(e emitted) bool { return e.retract }
		o.committed = append(o.committed, slices.DeleteFunc(slices.Clone(o.open), func(e emitted) bool { return !isRetraction(e) })...)
		o.open = slices.DeleteFunc(o.open, isRetraction)
	}
	o.committed = append(o.committed, o.open...)
	o.open = o.open[:0]
}

func (o *output) abort() { o.open = o.open[:0] }

func (o *output) texts() []string {
	texts := make([]string, len(o.committed))
	for i, e := range o.committed {
		texts[i] = e.text
		if e.retract {
			texts[i] = "back: " + e.text
		}
	}
	return texts
}

// lastPerKey returns the final row of each key, which is all that Convergent guarantees, and the input
// rows that were set aside.
func (o *output) lastPerKey() (rows []string) {
	last := map[string]string{}
	for _, e := range o.committed {
		if e.input {
			rows = append(rows, e.text)
			continue
		}
		held, holds := last[e.key]
		switch {
		case !e.table:
		case e.retract && (!holds || held != e.text):
			o.t.Errorf("retracted %q, but the table has %q", e.text, held)
		case !e.retract && holds:
			o.t.Errorf("added %q, but the table has %q", e.text, held)
		}
		if e.retract {
			delete(last, e.key)
			continue
		}
		last[e.key] = e.text
	}
	return slices.AppendSeq(rows, maps.Values(last))
}

func compareWant(t testing.TB, plain *output, want []string) {
	t.Helper()
	if diff := difference(plain.texts(), want, "emitted", "wanted"); diff != "" {
		t.Fatalf("the plain run:\n%s", diff)
	}
}

// compare describes how a run differs from the plain run in ways that its class forbids.
func compare(plan *operators.Plan, plain, got *output) string {
	if plan.Class == operators.Convergent {
		return difference(got.lastPerKey(), plain.lastPerKey(), "only here", "only in the plain run")
	}
	return difference(got.texts(), plain.texts(), "only here", "only in the plain run")
}

// difference compares two multisets of rows; "" means equal.
func difference(got, want []string, onlyGot, onlyWant string) string {
	count := map[string]int{}
	for _, g := range got {
		count[g]++
	}
	for _, w := range want {
		count[w]--
	}
	var lines []string
	for text, n := range count {
		for ; n > 0; n-- {
			lines = append(lines, fmt.Sprintf("%s: %s", onlyGot, text))
		}
		for ; n < 0; n++ {
			lines = append(lines, fmt.Sprintf("%s: %s", onlyWant, text))
		}
	}
	slices.Sort(lines)
	if len(lines) > 20 {
		lines = append(lines[:20], fmt.Sprintf("and %d more", len(lines)-20))
	}
	return strings.Join(lines, "\n")
}
