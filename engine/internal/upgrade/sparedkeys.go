package upgrade

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// sparedKeys recognizes the keys of spared windows in the target of a table whose key holds the window's start.
type sparedKeys struct {
	sink   *dsl.Node
	before int64 // MinTime if no key is spared
}

func sparedKeysOf(last *committed.Epoch, sink *dsl.Node) sparedKeys {
	k := sparedKeys{sink, columnar.MinTime}
	for _, n := range sink.Dating.Windows {
		if spared, has := last.Spared(n); has && slices.Contains(sink.Table.Key, sink.Dating.Start) {
			k.before = max(k.before, spared.Before())
		}
	}
	return k
}

// hasRecordKey reports whether the key of a record is spared. It may be that of an earlier version, with other columns.
func (k sparedKeys) hasRecordKey(key []byte) bool {
	if k.before == columnar.MinTime {
		return false
	}
	var values []any
	if json.Unmarshal(key, &values) != nil {
		values = make([]any, 1)
		if json.Unmarshal(key, &values[0]) != nil {
			return len(key) > 0 && key[0] == 0 // only the schema registry could read it
		}
	}
	if i := slices.IndexFunc(k.sink.Key, func(v spec.Value) bool { return v.Text == k.sink.Dating.Start }); i >= 0 && len(values) == len(k.sink.Key) {
		values = append(values, values[i]) // the likeliest comes last
	}
	for _, v := range slices.Backward(values) {
		text, _ := v.(string)
		if start, err := time.Parse(time.RFC3339Nano, text); err == nil {
			return start.UnixMicro() < k.before
		}
	}
	return false
}

// others returns the rows whose keys are not spared. column is that of the window's start.
func (k sparedKeys) others(b *columnar.Batch, column int) *columnar.Batch {
	if k.before == columnar.MinTime {
		return b
	}
	starts, rows := b.Cols[column].(*array.Timestamp), []int32{}
	for i := range b.Selected() {
		if starts.IsNull(int(i)) || int64(starts.Value(int(i))) >= k.before {
			rows = append(rows, i)
		}
	}
	return b.Select(rows)
}

// withoutSpared returns a function that passes the rows of a table to emit, except spared windows. A rewind can have
// opened those again.
func withoutSpared(last *committed.Epoch, table *dsl.Node, emit func(*columnar.Batch) error) func(*columnar.Batch) error {
	if spared, has := last.Spared(table); has {
		return dataflow.WithoutSpared(table, spared, emit)
	}
	return emit
}
