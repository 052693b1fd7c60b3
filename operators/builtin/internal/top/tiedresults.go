package top

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
)

// tiedResults collects the old and new results of one group, and emits those that differ. A row that
// changes its rank is found in two levels, but its retraction must directly precede the new row.
type tiedResults struct {
	numbered bool
	identity []int // see tiedShape
	columns  []int // of the input: 0, 1, 2, ...
	fields   table.Fields
	list     []result
	data     []byte // what list points to
	out      table.Changes
}

// result is a row of the output.
type result struct {
	identity, values []byte
	rank, tie        int64
	retract          bool
}

func newTiedResults(s tiedShape, output *columnar.Schema) tiedResults {
	return tiedResults{numbered: s.numbered, identity: s.identity, columns: verb.AllColumns(s.input),
		fields: table.NewFields(s.input.Columns), out: table.NewChanges(output)}
}

// record adds copies of a row after last, which it advances. It does nothing if last has no rank.
func (t *tiedResults) record(last *result, values []byte, copies int64) {
	if last.rank == 0 || copies == 0 {
		return
	}
	at := len(t.data)
	t.data = append(t.data, values...)
	last.values = t.data[at:]
	if !t.numbered {
		t.fields.Split(values, t.columns)
		t.data = t.fields.Append(t.data, t.identity)
		last.identity = t.data[at+len(values):]
	}
	for range copies {
		last.tie++
		t.list = append(t.list, *last)
	}
}

// compareKeys orders two results by the key of the output.
func (t *tiedResults) compareKeys(a, b result) int {
	if t.numbered {
		return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.tie, b.tie))
	}
	return bytes.Compare(a.identity, b.identity)
}

// flush emits and forgets what was recorded.
func (t *tiedResults) flush(out operators.Output) error {
	list := t.list
	t.list, t.data = t.list[:0], t.data[:0]
	slices.SortFunc(list, t.compareKeys)
	for len(list) > 0 {
		change := list[:1]
		if len(list) > 1 && t.compareKeys(list[0], list[1]) == 0 {
			change = list[:2]
			if list[1].retract {
				list[0], list[1] = list[1], list[0]
			}
		}
		list = list[len(change):]
		if len(change) == 2 && change[0].rank == change[1].rank && bytes.Equal(change[0].values, change[1].values) {
			continue
		}
		if err := t.emit(out, change...); err != nil {
			return err
		}
	}
	return nil
}

// emit appends results to one batch of the output.
func (t *tiedResults) emit(out operators.Output, results ...result) error {
	if err := t.out.Reserve(len(results), out); err != nil {
		return err
	}
	n := len(t.columns)
	for _, r := range results {
		t.out.Begin(r.retract)
		t.out.Bytes += len(r.values)
		if err := columnar.DecodeKey(r.values, t.out.Cols[:n]); err != nil {
			return fmt.Errorf("top: a row in state: %w", err)
		}
		t.out.Cols[n].AppendInt64(r.rank)
		if t.numbered {
			t.out.Cols[n+1].AppendInt64(r.tie)
		}
	}
	return nil
}
