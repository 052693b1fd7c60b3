package upgrade

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// sparedKeys recognizes the keys of spared windows in the target of a table whose key holds the window. A spared window
// is a final window whose input is gone, so a sweep must not delete it.
type sparedKeys struct {
	sink   *dsl.Node
	column string // see dsl.Node.WindowKey
	isEnd  bool
	before int64 // MinTime if no key is spared
}

// sparedKeys returns the keys that a sweep must not delete. If the sink gets only the open windows, these are the keys
// of all final windows.
func (r *refresher) sparedKeys() sparedKeys {
	k := sparedKeysOf(r.plan.Graph, r.commits.Last, r.sink)
	if k.column != "" && r.rows == nil && plan.DropsFinalWindows(r.table()) {
		k.before = max(k.before, firstOpen(r.commits.Last, r.table()))
	}
	return k
}

// sparedKeysOf returns the keys of the windows that an epoch has recorded as spared.
func sparedKeysOf(g *dsl.Graph, last *committed.Epoch, sink *dsl.Node) sparedKeys {
	k := sparedKeys{sink: sink, before: columnar.MinTime}
	k.column, k.isEnd = sink.WindowKey()
	if k.column == "" {
		return k
	}
	upstream := plan.Feeding(g, sink)
	for _, n := range g.Nodes {
		if slices.Contains(sink.Dating.Windows, n) || upstream[n] && n.ByWindow != nil {
			k.before = max(k.before, sparedBefore(last, n))
		}
	}
	return k
}

// sparedBefore returns the time before which a sweep must leave an operator's windows. An operator that has had no
// watermark since its state was dropped cannot tell which windows are final, so all incomplete windows stay.
func sparedBefore(last *committed.Epoch, n *dsl.Node) int64 {
	if spared, has := last.Provenance.Spared(n); has {
		return spared.Before()
	}
	before := columnar.MinTime
	if _, known := last.Operators.EmittedBy(n); !known {
		for _, loss := range last.Provenance.Losses(n) {
			before = max(before, *cmp.Or(loss.Since, new(columnar.MinTime)))
		}
	}
	return before
}

// checkWindowBound refuses a target whose keys change between the windows' starts and ends while final windows must
// stay. One window's end is the next one's start, so a new key would replace the row of another window.
func checkWindowBound(ctx context.Context, p *planner, s *OperatorState, c *sinkChange) error {
	if c.isNew || c.was.Bound == c.now.Bound || c.sink.Sink.Topic == "" {
		return nil
	}
	var gaps []gap
	for _, windows := range c.sink.Dating.Windows {
		b, err := p.planBackfill(ctx, p.backfillOf([]*dsl.Node{windows}, nil))
		if err != nil {
			return err
		}
		gaps = append(gaps, b.allGapsOf(windows)...)
	}
	if len(gaps) == 0 {
		return nil
	}
	s.Refused, s.waits = true, false
	s.Reason = fmt.Sprintf("its keys had the window's %s, and would now have its %s, so new rows would be mixed up with final ones that cannot be computed again: %s",
		c.was.Bound, c.now.Bound, describeGaps(gaps))
	s.Remedy = fmt.Sprintf("give it %s, or keep window_%s in the key", newTargetFor(p.past, c.sink), c.was.Bound)
	return nil
}

// hasRecordKey reports whether the key of a record is spared. An earlier version of the pipeline may have written the
// key, with other columns.
func (k sparedKeys) hasRecordKey(key []byte) bool {
	if k.before == columnar.MinTime {
		return false
	}
	var decoded any
	if json.Unmarshal(key, &decoded) != nil {
		return len(key) > 0 && key[0] == 0 // only the schema registry could read it
	}
	values := []any{decoded} // candidates for the window's bound; the likeliest comes last
	switch decoded := decoded.(type) {
	case []any:
		values = decoded
		if i := slices.IndexFunc(k.sink.Key, func(v spec.Value) bool { return v.Text == k.column }); i >= 0 && len(values) == len(k.sink.Key) {
			values = append(values, values[i])
		}
	case map[string]any:
		values = memberValues(decoded)
		if _, isNumber := decoded[k.column].(float64); isNumber { // a Unix time, whose unit the key does not show
			return true
		}
		values = append(values, decoded[k.column])
	}
	for _, v := range slices.Backward(values) {
		text, _ := v.(string)
		if bound, err := time.Parse(time.RFC3339Nano, text); err == nil {
			return plan.Within(bound.UnixMicro(), k.isEnd) < k.before
		}
	}
	return false
}

// memberValues returns the values of a JSON object and of the objects in it, in the order of their names.
func memberValues(object map[string]any) (values []any) {
	for _, name := range slices.Sorted(maps.Keys(object)) {
		if inner, isObject := object[name].(map[string]any); isObject {
			values = append(values, memberValues(inner)...)
		} else {
			values = append(values, object[name])
		}
	}
	return values
}

// others returns the rows whose keys are not spared. column is the index of k.column.
func (k sparedKeys) others(b *columnar.Batch, column int) *columnar.Batch {
	if k.before == columnar.MinTime {
		return b
	}
	bounds, rows := b.Cols[column].(*array.Timestamp), []int32{}
	for i := range b.Selected() {
		if bounds.IsNull(int(i)) || plan.Within(int64(bounds.Value(int(i))), k.isEnd) >= k.before {
			rows = append(rows, i)
		}
	}
	return b.Select(rows)
}

// withoutSpared returns a function that passes the rows of a table to emit, except the rows of spared windows, which a
// rewind can have opened again. For an operator that forgets final windows, it leaves out whatever remains of final
// windows in the state.
func withoutSpared(last *committed.Epoch, table *dsl.Node, emit func(*columnar.Batch) error) func(*columnar.Batch) error {
	if plan.DropsFinalWindows(table) {
		open := firstOpen(last, table)
		return func(b *columnar.Batch) error {
			if rows := plan.WindowsFrom(table, b, open); rows.Len() > 0 {
				return emit(rows)
			}
			return nil
		}
	}
	if spared, has := last.Provenance.Spared(table); has && plan.Windowed(table) {
		return dataflow.WithoutSpared(table, spared, emit)
	}
	return emit
}
