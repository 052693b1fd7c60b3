package builtin

import (
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/operatortest"
)

func TestUnnest(t *testing.T) {
	const schema = "id: int64, items: [{sku: string|null, size: {cm: int64}}], tags: [string], at: timestamp(ms)"
	rows := []operatortest.Row{
		{Values: []any{1, []any{[]any{"x", 5}, []any{nil, 6}}, []any{"a"}, 3}, At: 3},
		{Values: []any{2, []any{}, []any{"b", "c"}, 1}, At: 1},
		{Values: []any{3, nil, nil, 2}, At: 2},
		{Values: []any{4, []any{[]any{"y", 7}}, nil, 4}, At: 4},
	}
	for _, c := range []struct {
		list, schema string
		want         []string
	}{
		{"items", "{id: int64, items: {sku: string|null, size: {cm: int64}}, tags: [string], at: timestamp(ms)}",
			[]string{"1 x 5 [a,] 3 @3", "1 null 6 [a,] 3 @3", "4 y 7 null 4 @4"}},
		{"tags", "{id: int64, items: [{sku: string|null, size: {cm: int64}}], tags: string, at: timestamp(ms)}",
			[]string{"1 [x,5,null,6,] a 3 @3", "2 [] b 1 @1", "2 [] c 1 @1"}},
	} {
		test := operatortest.Case{
			Spec: unnestSpec, Config: operatortest.Config{"list": c.list}, Schema: operatortest.Schema(t, schema), Rows: rows, Want: c.want,
		}
		operatortest.Test(t, test)
		if got := test.Plan(t).Output.String(); got != c.schema {
			t.Errorf("the columns are %s, not %s", got, c.schema)
		}
	}
}

// TestUnnestTable: the elements of a row that is retracted are retracted, and have no key.
func TestUnnestTable(t *testing.T) {
	rows := []operatortest.Row{{Values: []any{1, []any{"a", "b"}}}, {Values: []any{1, []any{"a", "b"}}, Back: true}, {Values: []any{1, []any{"c"}}}}
	test := operatortest.Case{
		Spec: unnestSpec, Config: operatortest.Config{"list": "tags"}, Schema: operatortest.Schema(t, "id: int64, tags: [string]"),
		Table: &operators.Table{Key: []string{"id"}}, Rows: rows, NoEventTime: true, Want: []string{"1 a", "1 b", "back: 1 a", "back: 1 b", "1 c"},
	}
	operatortest.Test(t, test)
	if table := test.Plan(t).Table; table == nil || table.Key != nil {
		t.Errorf("the elements are known by %+v", table)
	}
}

func TestUnnestFaults(t *testing.T) {
	schema := operatortest.Schema(t, "items: [string], j: json, n: int64")
	for _, c := range []struct{ list, want string }{
		{"item", `unknown column "item"; did you mean items? [unknown-column]`},
		{"n", `column "n" is int64, not a list [type-mismatch]`},
		{"j.list", "the elements of a computed list need a name; write {list: 'j.list', as: element} [missing-key]"},
	} {
		_, err := operatortest.Case{Spec: unnestSpec, Config: operatortest.Config{"list": c.list}, Schema: schema}.TryPlan()
		checkFault(t, "unnest", err, c.want)
	}
}

func TestUnnestJSON(t *testing.T) {
	var rows []operatortest.Row
	for i, text := range []any{`[1.50, {"b": 1, "a": 2}, null]`, `[]`, `null`, nil, `{"a": 1}`} {
		rows = append(rows, operatortest.Row{Values: []any{i, text}})
	}
	operatortest.Test(t, operatortest.Case{
		Spec: unnestSpec, Config: operatortest.Config{"list": "j"}, Schema: operatortest.Schema(t, "id: int64, j: json|null"), Rows: rows, NoEventTime: true,
		Want: []string{"0 1.50", `0 {"b": 1, "a": 2}`, "0 null", `errors: 4 {"a": 1}: {"a": 1} is not an array (in "$env[\"j\"]" at character 5)`},
	})
}

// batchSizes is an operators.Output that measures batches.
type batchSizes struct {
	operators.Output
	rows, mostRows, mostBytes int
}

func (s *batchSizes) Emit(b *columnar.Batch) error {
	size := 0
	for _, c := range b.Cols {
		for row := range b.Rows {
			size += columnar.ValueBytes(c, row)
		}
	}
	s.rows, s.mostRows, s.mostBytes = s.rows+b.Len(), max(s.mostRows, b.Rows), max(s.mostBytes, size)
	return nil
}

// One row of 350 kB made unnest ask for 10 GB: all copies of its other columns went into one batch.
func TestUnnestBoundsItsBatches(t *testing.T) {
	schema := operatortest.Schema(t, "note: string, tags: [string], samples: [int64]")
	long := strings.Repeat("x", 100_000)
	for _, c := range []struct {
		note, tag string
		samples   int
	}{{long, "", 200}, {"", long, 200}, {"", "", 3 * verb.ResultBatch}} {
		b := &columnar.Batch{Schema: schema, Rows: 1}
		samples := make([]any, c.samples)
		for i := range samples {
			samples[i] = i
		}
		for i, v := range []any{c.note, []any{c.tag}, samples} {
			column := columnar.NewBuffer(schema.Columns[i].Type, 1)
			operatortest.Append(t, column, v)
			b.Cols = append(b.Cols, column.Array())
		}
		op, _ := operatortest.Case{Spec: unnestSpec, Config: operatortest.Config{"list": "samples"}, Schema: schema}.Plan(t).New()
		var got batchSizes
		if err := op.Process(0, b, &got); err != nil || got.rows != c.samples || got.mostRows > verb.ResultBatch || got.mostBytes > verb.ResultBytes+2*len(long) {
			t.Errorf("%d samples: %+v, %v", c.samples, got, err)
		}
	}
}

func TestUnnestOptions(t *testing.T) {
	schema := operatortest.Schema(t, `line: string|null, m: {"*": int64}, n: int64`)
	rows := []operatortest.Row{
		{Values: []any{"a b", []any{}, 1}},
		{Values: []any{nil, []any{[]any{"x", 5}, []any{"y", 6}}, 2}},
		{Values: []any{"c", nil, 3}},
	}
	for _, c := range []struct {
		config operatortest.Config
		schema string
		want   []string
	}{
		{operatortest.Config{"list": `split(line, " ")`, "as": "line", "index": "i"}, `{line: string, m: {"*": int64}, n: int64, i: int64}`,
			[]string{"a [] 1 0", "b [] 1 1", "c null 3 0"}},
		{operatortest.Config{"list": "m"}, "{line: string|null, m: {key: string, value: int64}, n: int64}", []string{"null x 5 2", "null y 6 2"}},
		{operatortest.Config{"list": "m", "as": "e", "index": "i", "keep_empty": true},
			"{line: string|null, e: {key: string|null, value: int64|null}, n: int64, i: int64|null}",
			[]string{"a b null null 1 null", "null x 5 2 0", "null y 6 2 1", "c null null 3 null"}},
	} {
		test := operatortest.Case{Spec: unnestSpec, Config: c.config, Schema: schema, Rows: rows, NoEventTime: true, Want: c.want}
		operatortest.Test(t, test)
		if got := test.Plan(t).Output.String(); got != c.schema {
			t.Errorf("the columns are %s, not %s", got, c.schema)
		}
	}
	_, err := operatortest.Case{Spec: unnestSpec, Config: operatortest.Config{"list": "m", "index": "n"}, Schema: schema}.TryPlan()
	checkFault(t, "unnest", err, `column "n" appears twice [duplicate]`)
}

func TestSetComputesObjects(t *testing.T) {
	test := operatortest.Case{Spec: setSpec, Schema: operatortest.Schema(t, "c: {id: int64, mail: string}, n: int64"), NoEventTime: true,
		Config: operatortest.Config{"columns": operatortest.Map{{"c", `merge(without(c, "mail"), {q: idiv(6, n)})`}, {"o", "n > 2 ? {on: true} : nil"}}},
		Rows:   []operatortest.Row{{Values: []any{1, "x", 2}}, {Values: []any{2, "y", 0}}, {Values: []any{3, "z", 3}}},
	}
	operatortest.Test(t, test)
	got := operatortest.Run(t, test)
	if slices.Sort(got); len(got) != 3 || got[0] != "1 3 2 null" || got[1] != "3 2 3 true" || !strings.HasPrefix(got[2], "errors: 2 y 0") {
		t.Errorf("the rows are %q", got)
	}
	if got := test.Plan(t).Output.String(); got != "{c: {id: int64, q: int64}, n: int64, o: {on: bool|null}}" {
		t.Errorf("the columns are %s", got)
	}
}
