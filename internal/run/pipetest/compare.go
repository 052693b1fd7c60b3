package pipetest

import (
	"cmp"
	"encoding/json"
	"maps"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/columnar"
)

// Difference is a missing row, an unexpected row, or a similar pair of both.
type Difference struct {
	Expected int // index in Check.Expected, or -1
	Came     int // index in Check.Came, or -1
}

// compare matches expected and actual rows in any order, on the columns that the test names.
func compare(expected *dsl.Rows, actual *columnar.Batch, way Way) Check {
	c := Check{Expected: expected, Came: actual}
	m := matching{of: slices.Repeat([]int{-1}, actual.Rows)}
	want, got := texts(expected.Batch), texts(actual)
	m.equal = func(e, g int) bool {
		for _, col := range expected.Each[e].Named {
			if way == Interleaved && isPosition(actual.Schema, col) {
				continue
			}
			if !sameValue(actual.Schema.Columns[col].Type, want[e][col], expected.Each[e].Compared(col, got[g][col])) {
				return false
			}
		}
		return true
	}
	var missing []int
	for e := range expected.Each {
		if !m.find(e, make([]bool, actual.Rows)) {
			missing = append(missing, e)
		}
	}
	minSimilarity := 1 // equal columns needed to show two rows as a pair
	if len(missing) == 1 && len(expected.Each) == actual.Rows {
		minSimilarity = 0
	}
	for _, e := range missing {
		closest, most := -1, minSimilarity-1
		for g, taken := range m.of {
			if taken >= 0 {
				continue
			}
			same := 0
			for _, col := range expected.Each[e].Named {
				if sameValue(actual.Schema.Columns[col].Type, want[e][col], expected.Each[e].Compared(col, got[g][col])) {
					same++
				}
			}
			if same > most {
				closest, most = g, same
			}
		}
		if closest >= 0 {
			m.of[closest] = e
		}
		c.Differences = append(c.Differences, Difference{e, closest})
	}
	for g, taken := range m.of {
		if taken < 0 {
			c.Differences = append(c.Differences, Difference{-1, g})
		}
	}
	return c
}

// isPosition reports whether a column is the split or offset of an error row. Both change
// when rows are spread over partitions.
func isPosition(s *columnar.Schema, col int) bool {
	name := s.Columns[col].Name
	return s == dsl.ErrorSchema && (name == "split" || name == "offset")
}

// matching computes a maximum bipartite matching of expected and actual rows. A greedy one is not
// enough: {a: 1} could take the only row that matches {a: 1, b: 2}.
type matching struct {
	equal func(expected, actual int) bool
	of    []int // the expected row of each actual row, or -1
}

// find looks for an augmenting path from the expected row e.
func (m *matching) find(e int, tried []bool) bool {
	for g := range m.of {
		if tried[g] || !m.equal(e, g) {
			continue
		}
		tried[g] = true
		if m.of[g] < 0 || m.find(m.of[g], tried) {
			m.of[g] = e
			return true
		}
	}
	return false
}

// texts returns the values of all rows as JSON.
func texts(b *columnar.Batch) [][]string {
	all := make([][]string, b.Rows)
	for row := range all {
		for i, c := range b.Schema.Columns {
			text, err := codec.AppendJSON(nil, c.Type, b.Cols[i], row)
			if err != nil { // NaN and the infinities
				text = []byte(b.Cols[i].ValueStr(row))
			}
			all[row] = append(all[row], string(text))
		}
	}
	return all
}

// sameValue reports whether two values are equal, ignoring float rounding (0.3 and
// 0.30000000000000004) and the order of object members. Decimals are compared exactly.
func sameValue(t columnar.Type, a, b string) bool {
	if a == b {
		return true
	}
	va, vb := decoded(a), decoded(b)
	return va != nil && vb != nil && sameJSON(va, vb) && sameDecimals(t, va, vb)
}

// sameDecimals reports whether all decimals in two values of the same shape are equal. A
// decimal has only one JSON text.
func sameDecimals(t columnar.Type, a, b any) bool {
	if t.Kind != columnar.List {
		return t.Kind != columnar.Decimal || a == b
	}
	same := func(a, b any) bool {
		return !slices.ContainsFunc(cmp.Or(t.Map, t.Elem).Columns, func(c columnar.Column) bool {
			return !sameDecimals(c.Type, member(a, c), member(b, c))
		})
	}
	if as, isMap := a.(map[string]any); isMap {
		bs, _ := b.(map[string]any)
		return maps.EqualFunc(as, bs, same)
	}
	as, _ := a.([]any)
	bs, _ := b.([]any)
	return slices.EqualFunc(as, bs, same)
}

// member returns the value of a column in an element of a list.
func member(element any, c columnar.Column) any {
	path := c.Path()
	if path == nil && c.Name != "" {
		path = []string{c.Name}
	}
	for _, name := range path {
		object, _ := element.(map[string]any)
		element = object[name]
	}
	return element
}

func decoded(text string) any {
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	var v any
	if d.Decode(&v) != nil {
		return nil
	}
	return v
}

func sameJSON(a, b any) bool {
	switch a := a.(type) {
	case json.Number:
		b, ok := b.(json.Number)
		return ok && sameNumber(a.String(), b.String())
	case []any:
		b, ok := b.([]any)
		return ok && slices.EqualFunc(a, b, sameJSON)
	case map[string]any:
		b, ok := b.(map[string]any)
		return ok && maps.EqualFunc(a, b, sameJSON)
	}
	return reflect.DeepEqual(a, b)
}

// tolerance is the relative error allowed in floats: above rounding, below typed precision.
const tolerance = 1e-9

func sameNumber(a, b string) bool {
	if a == b || !strings.ContainsAny(a+b, ".eE") {
		return a == b
	}
	x, errX := strconv.ParseFloat(a, 64)
	y, errY := strconv.ParseFloat(b, 64)
	return errX == nil && errY == nil && math.Abs(x-y) <= tolerance*max(math.Abs(x), math.Abs(y))
}
