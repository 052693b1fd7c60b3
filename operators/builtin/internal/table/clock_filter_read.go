package table

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// ScanTable implements operators.TableScanner.
func (f *clockFilter) ScanTable(out operators.Output) error { return f.scan(AllKeys, false, out) }

// ReadKey implements operators.KeyReader.
func (f *clockFilter) ReadKey(partition int32, key []byte, out operators.Output) error {
	return f.scan(OneKey(partition, key), false, out)
}

// ListKeys implements operators.KeyReader.
func (f *clockFilter) ListKeys(partition int32, from []byte, limit int) ([][]byte, error) {
	return verb.LeastKeys(partition, from, limit, f.store.rows)
}

// scan emits the shown rows of a span. With asInput it emits all stored rows as the filter received them, with their
// hashes in place of their IDs.
func (f *clockFilter) scan(span statestore.Span, asInput bool, out operators.Output) error {
	f.out.Trace = nil
	return EachPage(f.store.rows.At(0), span, func(page *statestore.Table, slots []statestore.Slot) error {
		for _, s := range slots {
			r := statusRowAt(page, s)
			f.key = page.Key(f.key[:0], s)
			if asInput {
				f.key, r.status = AppendID(f.key[:0], RowHash(r.columns())), shownBit
			}
			if err := cmp.Or(f.out.Reserve(1, out), f.emit(r, false)); err != nil {
				return err
			}
		}
		return f.out.Flush(out)
	})
}

// StoredRows implements operator.Lister. It lets the stored rows of a stream survive an edit, even if the source no
// longer has them.
func (f *clockFilter) StoredRows(layout statestore.StateLayout, _ int) *operator.StoredRows {
	groups := operator.LayoutGroups(layout.Text)
	if !f.ofStream || !strings.HasPrefix(layout.Text, clockStreamPrefix) || layout.Version != tableStateVersion || len(groups) == 0 {
		return nil
	}
	old := *f.clockPlan
	if old.output = operator.GroupSchema(groups[0], f.output); old.output == nil {
		return nil
	}
	return &operator.StoredRows{Kind: operator.WinningRows, Schema: old.output, List: func(v *statestore.View, out operators.Output) error {
		was := newClockFilter(&old)
		if err := was.Open(&operators.Context{State: v}); err != nil {
			return err
		}
		return was.scan(AllKeys, true, out)
	}}
}

// Calls implements operator.ClockFilter.
func (f *clockFilter) Calls() []operator.Call { return f.calls }

// FirstKept implements operator.ClockFilter.
func (f *clockFilter) FirstKept(layout string, now int64) map[string]int64 {
	bounds := f.bounds
	if layout != f.stateLayout {
		bounds = f.boundsOf(layout)
	}
	kept := map[string]int64{}
	for _, b := range bounds {
		column, first := b.FirstKept(now)
		if was, has := kept[column]; column != "" && (!has || first > was) {
			kept[column] = first
		}
	}
	return kept
}

// layoutBound matches the word that begins each bound in the text of a state layout.
var layoutBound = regexp.MustCompile(` (until|once) `)

// boundsOf parses the state layout of a filter over a stream, and returns the bounds that make rows leave. It skips a
// bound that it cannot parse.
func (f *clockFilter) boundsOf(layout string) (bounds []expr.ClockBound) {
	rest, shiftList, _ := strings.Cut(layout, shiftsPrefix)
	shifts, starts := strings.Split(shiftList, ", "), layoutBound.FindAllStringSubmatchIndex(rest, -1)
	if !strings.HasPrefix(layout, clockStreamPrefix) || len(starts) < len(shifts) {
		return nil
	}
	for i, at := range slices.Backward(starts[len(starts)-len(shifts):]) { // a string in another term can look like a bound
		text, _, _ := strings.Cut(rest[at[1]:], " in ") // cut off the time zone
		clock, value, _ := strings.Cut(text, " passes ")
		found, _, err := expr.CompileBounds(fmt.Sprintf("%s + (%s) <= %s", clock, shifts[i], value), f.output, f.options)
		if err == nil && rest[at[2]:at[3]] == "until" {
			bounds = append(bounds, found...)
		}
		rest = rest[:at[0]]
	}
	return bounds
}
