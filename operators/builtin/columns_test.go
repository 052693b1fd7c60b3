package builtin

import (
	"maps"
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
)

// TestObjectsAsAWhole: the name of an object stands for all of its members.
func TestObjectsAsAWhole(t *testing.T) {
	const in = "n: int64, user: {id: int64, home: {city: string}}, at: timestamp(ms)"
	for _, c := range []struct {
		spec    *operators.Spec
		columns any
		want    string
	}{
		{mapSpec, operatortest.Map{{"buyer", "user"}, {"n", "n"}, {"home", "user.home"}}, "{buyer: {id: int64, home: {city: string}}, n: int64, home: {city: string}}"},
		{mapSpec, operatortest.Map{{"user.id", "user.id"}, {"user.n", "n"}, {"x.n", "n"}}, "{user: {id: int64, n: int64}, x.n: int64}"},
		{setSpec, operatortest.Map{{"user", "string(user.id)"}}, "{n: int64, user: string, at: timestamp(ms)}"},
		{setSpec, operatortest.Map{{"user.home", "user.home.city"}, {"user.age", "1"}}, "{n: int64, user: {id: int64, home: string, age: int64}, at: timestamp(ms)}"},
		{setSpec, operatortest.Map{{"n", "user"}}, "{n: {id: int64, home: {city: string}}, user: {id: int64, home: {city: string}}, at: timestamp(ms)}"},
		{dropSpec, []string{"user.home", "at"}, "{n: int64, user: {id: int64}}"},
		{renameSpec, operatortest.Map{{"user", "buyer"}, {"n", "user"}}, "{user: int64, buyer: {id: int64, home: {city: string}}, at: timestamp(ms)}"},
		{renameSpec, operatortest.Map{{"user.home", "home"}, {"n", "user.n"}}, "{user: {n: int64, id: int64}, home: {city: string}, at: timestamp(ms)}"},
	} {
		plan, err := operatortest.Case{Spec: c.spec, Config: operatortest.Config{"columns": c.columns}, Schema: operatortest.Schema(t, in)}.TryPlan()
		if err != nil {
			t.Errorf("%s %v: %v", c.spec.Name, c.columns, err)
		} else if got := plan.Output.String(); got != c.want {
			t.Errorf("%s %v: the columns are %s, not %s", c.spec.Name, c.columns, got, c.want)
		}
	}
}

// Columns that are passed through cost nothing: the very arrays come out, and the plan says
// which they are. Everything else of a batch comes out as it went in.
func TestColumnsPassThrough(t *testing.T) {
	for _, c := range []struct {
		spec    *operators.Spec
		columns any
		want    string // the input columns that come out; - is a computed one
		reads   []string
		through map[string]string
	}{
		{mapSpec, operatortest.Map{{"name", "ad"}, {"m", "n + 1"}}, "ad -", []string{"n"}, map[string]string{"name": "ad"}},
		{setSpec, operatortest.Map{{"m", "n + 1"}, {"ad", "upper(ad)"}}, "n - at -", []string{"n", "ad"}, map[string]string{"n": "n", "at": "at"}},
		{setSpec, operatortest.Map{{"n", "1"}, {"copy", "n"}}, "- ad at n", []string{}, map[string]string{"ad": "ad", "at": "at", "copy": "n"}},
		{dropSpec, []string{"ad", "at"}, "n", []string{}, map[string]string{"n": "n"}},
		{renameSpec, operatortest.Map{{"n", "ad"}, {"ad", "n"}}, "n ad at", []string{}, map[string]string{"ad": "n", "n": "ad", "at": "at"}},
	} {
		test := operatortest.Case{Spec: c.spec, Config: operatortest.Config{"columns": c.columns}, Schema: operatortest.Schema(t, "n: int64, ad: string, at: timestamp(ms)")}
		plan := test.Plan(t)
		if !slices.Equal(plan.Columns[0], c.reads) || !maps.Equal(plan.Through[0], c.through) {
			t.Errorf("%s %v: the plan reads %v and hands on %v", c.spec.Name, c.columns, plan.Columns, plan.Through)
		}
		op, err := plan.New()
		if err != nil {
			t.Fatal(err)
		}
		in := &columnar.Batch{
			Schema: test.Schema, Rows: 2, Sel: []int32{1},
			EventTime: []int64{1, 2}, Before: []int64{0, 1}, Keys: &columnar.Keys{}, Pos: &columnar.Positions{},
		}
		names := map[arrow.Array]string{}
		for _, column := range test.Schema.Columns {
			values := columnar.NullArray(column.Type, 2)
			in.Cols, names[values] = append(in.Cols, values), column.Name
		}
		out := &capture{}
		if err := op.Process(0, in, out); err != nil {
			t.Fatal(err)
		}
		got := ""
		for i, values := range out.batch.Cols {
			name := names[values]
			if name == "" {
				name = "-"
			}
			if i > 0 {
				got += " "
			}
			got += name
		}
		if got != c.want {
			t.Errorf("%s %v: %s come out, not %s", c.spec.Name, c.columns, got, c.want)
		}
		rest := out.batch
		rest.Schema, rest.Cols = in.Schema, in.Cols
		if !sameBatch(rest, *in) {
			t.Errorf("%s %v: a batch went in as %+v and came out as %+v", c.spec.Name, c.columns, *in, rest)
		}
	}
}

// sameBatch reports whether two batches share all that they refer to.
func sameBatch(a, b columnar.Batch) bool {
	return a.Schema == b.Schema && a.Rows == b.Rows && a.Keys == b.Keys && a.Pos == b.Pos &&
		slices.Equal(a.Sel, b.Sel) && &a.EventTime[0] == &b.EventTime[0] && &a.Before[0] == &b.Before[0]
}

// capture keeps the last batch, without its columns' memory.
type capture struct {
	nowhere
	batch columnar.Batch
}

func (c *capture) Emit(b *columnar.Batch) error {
	c.batch = *b
	c.batch.Cols = slices.Clone(b.Cols)
	return nil
}
