package dataflow

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"

	"github.com/millrace/millrace/engine/internal/redrive"
	"github.com/millrace/millrace/operators/columnar"
)

// redriveFilter handles a redriven record of which only some rows have failed. It stands before the node at which they failed,
// and lets only those rows pass. It recognizes them by the column `row` of their dead letters, so it finds none if the fixed
// pipeline changes them on their way.
type redriveFilter struct {
	failed  []any  // the failed rows, as decoded JSON; an element is nil if its dead letter lacks the row
	found   []bool // whether each element of failed has been seen
	stopped bool   // it has held back a row
	// inverted makes the filter pass the rows that it has held back before.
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

// before returns a consumer that passes only the failed rows on to next.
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

// contains reports whether row has all the values of part. part comes from a dead letter, which lacks the columns that nothing
// read.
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
