package dataflow

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators/columnar"
)

// recordNode is a source of one column of its own, and of columns from the records' key
// and offset.
func recordNode(t *testing.T, want []string) *dsl.Node {
	t.Helper()
	own := schemaOf(columnar.Column{Name: "n", Type: columnar.Type{Kind: columnar.Int64}})
	rec := &dsl.Record{Want: []string{"key", "offset"}, Parts: schemaOf(
		columnar.Column{Name: "unread", Type: columnar.Type{Kind: columnar.String}},
		columnar.Column{Name: "key", Type: columnar.Type{Kind: columnar.String, Nullable: true}},
		columnar.Column{Name: "offset", Type: columnar.Type{Kind: columnar.Int64}})}
	columns := own.Columns
	for _, c := range [][2]string{{"id", "int(key)"}, {"from", "unread"}, {"key", "key"}, {"odd", "100 % (offset - 3)"}} {
		p, err := expr.Compile(c[1], rec.Parts, expr.Options{})
		if err != nil {
			t.Fatal(err)
		}
		rec.Programs = append(rec.Programs, p)
		columns = append(columns, columnar.Column{Name: c[0], Type: p.Type()})
	}
	return &dsl.Node{Name: "s", Schema: schemaOf(columns...), Record: rec, Want: want, Source: &connectors.SourcePlan{Schema: own}}
}

// recordRead is rows with the given keys and the offsets from 0.
func recordRead(keys ...string) *connectors.Read {
	text, numbers := columnar.NewBuffer(columnar.Type{Kind: columnar.String}, 0), columnar.NewBuffer(columnar.Type{Kind: columnar.Int64}, 0)
	for i, k := range keys {
		text.AppendString(k)
		numbers.AppendInt64(int64(i))
	}
	n := numbers.Array()
	return &connectors.Read{Batch: &columnar.Batch{Rows: len(keys), Cols: []arrow.Array{n}}, Record: []arrow.Array{text.Array(), n}}
}

func TestRecordColumns(t *testing.T) {
	node := recordNode(t, []string{"n", "id", "key", "odd"})
	if got := plan.SourceColumns(node); !slices.Equal(got, []string{"n"}) {
		t.Errorf("the source is asked for %v", got)
	}
	var failed []string
	b, err := newRecordColumns(node).complete(recordRead("7", "x", "8", "y", "9"), func(row int32, cause error) {
		failed = append(failed, fmt.Sprintf("%d: %v", row, cause))
	})
	if err != nil {
		t.Fatal(err)
	}
	var rows []string
	for i := range b.Selected() {
		var values []string
		for _, c := range b.Cols {
			values = append(values, c.ValueStr(int(i)))
		}
		rows = append(rows, strings.Join(values, " "))
	}
	if want := []string{"0 7 (null) 7 1", "2 8 (null) 8 0", "4 9 (null) 9 0"}; !slices.Equal(rows, want) || b.Schema != node.Schema {
		t.Errorf("rows %q, not %q", rows, want)
	}
	// Row 3 fails twice and counts once.
	if want := []string{
		`1: int: "x" is not an integer (in "int(key)" at character 1)`,
		`3: int: "y" is not an integer (in "int(key)" at character 1)`,
	}; !slices.Equal(failed, want) {
		t.Errorf("failed %q, not %q", failed, want)
	}
}

// A batch costs the same number of allocations however many rows it has.
func TestRecordColumnsAllocatePerBatch(t *testing.T) {
	allocs := func(rows int) float64 {
		r, rd := newRecordColumns(recordNode(t, []string{"id", "key"})), recordRead(slices.Repeat([]string{"7"}, rows)...)
		return testing.AllocsPerRun(10, func() {
			if _, err := r.complete(rd, func(int32, error) {}); err != nil {
				t.Fatal(err)
			}
		})
	}
	if few, many := allocs(2), allocs(2000); many > few {
		t.Errorf("%v allocations for 2 rows, %v for 2000", few, many)
	}
}

func schemaOf(cols ...columnar.Column) *columnar.Schema {
	s, err := columnar.NewSchema(cols...)
	if err != nil {
		panic(err)
	}
	return s
}
