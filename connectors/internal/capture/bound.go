package capture

import (
	"slices"

	"github.com/millrace/millrace/internal/reread"
	"github.com/millrace/millrace/operators/columnar"
)

// MaxPartitions is the most of one table whose bounds are recorded, since a position must fit into a record of the log.
const MaxPartitions = 4000

// orderedKinds sort alike in a database, the pipeline and a target.
var orderedKinds = []columnar.Kind{columnar.Int64, columnar.Decimal, columnar.Date, columnar.Timestamp}

// Bound restricts the declared column with an index to some values, or else to [from, to), of which "" is no limit.
// They are as the database prints them. It reports false if the pipeline cannot compare them as the database does.
func (d *Declaration) Bound(index int, column Column, from, to string, values []string) (b reread.Bound, ok bool) {
	declared := d.Schema.Columns[index]
	b.Column, ok = declared.Name, values != nil || from+to != "" && slices.Contains(orderedKinds, declared.Type.Kind)
	encode := func(text string) []byte {
		value := columnar.NewBuffer(declared.Type, 1)
		if !ok || column.Append(NewParser(d.Zone), value, []byte(text)) != nil {
			ok = false
			return nil
		}
		return reread.Encode(declared.Type, value.Array())
	}
	for _, text := range values {
		b.Values = append(b.Values, encode(text))
	}
	if from != "" {
		b.From = encode(from)
	}
	if to != "" {
		b.To = encode(to)
	}
	return b, ok
}
