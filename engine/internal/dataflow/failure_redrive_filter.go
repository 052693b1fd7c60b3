package dataflow

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"

	"github.com/millrace/millrace/engine/internal/redrive"
	"github.com/millrace/millrace/operators/columnar"
)

// redriveFilter stands before the node at which some rows of a redriven record have failed, and lets only those pass.
// It knows them by the column `row` of their letters, so it finds none if the fix has changed them on their way.
type redriveFilter struct {
	failed  []any  // the rows, as decoded JSON; nil if a letter lacks its row
	found   []bool // of each
	stopped bool   // it has held back a row
	// inverted makes it pass the rows that it has held back before.
	inverted bool
}

// newRedriveFilter returns nil unless the record needs one.
func newRedriveFilter(e *redrive.Entry) *redriveFilter {
	if e.Route.Filtered == nil {
		return nil
	}
	f := &redriveFilter{found: make([]bool, len(e.Requests))}
	for _, q := range e.Requests {
		f.failed = append(f.failed, decodeRow(q.Row))
	}
	return f
}

// before returns a consumer that passes the failed rows on to another.
func (f *redriveFilter) before(next consumer) consumer { return filtered{f, next} }

type filtered struct {
	*redriveFilter
	next consumer
}

func (s filtered) Push(b *columnar.Batch) error {
	var rows []int32
	for i := range b.Selected() {
		row, passes := decodeRow(rowJSON(b, i)), false
		for n, failed := range s.failed {
			if contains(row, failed) {
				s.found[n], passes = true, true
			}
		}
		if passes != s.inverted {
			rows = append(rows, i)
		} else {
			s.stopped = true
		}
	}
	if rows == nil {
		return nil
	}
	return s.next.Push(b.Select(rows))
}

// missed reports whether a row that was stopped may be one that had failed.
func (f *redriveFilter) missed() bool {
	return f != nil && f.stopped && slices.Contains(f.found, false)
}

func decodeRow(text []byte) (row any) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if d.Decode(&row) != nil {
		return nil
	}
	return row
}

// contains reports whether a row has all that a letter shows of one, which lacks the columns that nothing read.
func contains(row, part any) bool {
	members, isObject := part.(map[string]any)
	all, bothAre := row.(map[string]any)
	if !isObject || !bothAre {
		return reflect.DeepEqual(row, part)
	}
	for name, value := range members {
		if have, ok := all[name]; !ok || !contains(have, value) {
			return false
		}
	}
	return true
}
