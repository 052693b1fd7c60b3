package ask

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// outlook is the set of results that a condition might have for a row of which only the key is known.
type outlook uint8

const (
	mayHold outlook = 1 << iota
	mayBeFalse
	mayBeNull
	mayFail

	anyValue = mayHold | mayBeFalse | mayBeNull
)

// needed reports whether a row can change the answer, or make the query fail.
func (o outlook) needed() bool { return o&(mayHold|mayFail) != 0 }

// keyColumns maps the names under which a node gets the key columns to their indexes in the table's input.
type keyColumns map[string]int

// after returns the key columns that an operator passes on unchanged.
func (k keyColumns) after(op *operators.Plan) keyColumns {
	if op.PassesThrough {
		return k
	}
	passed := keyColumns{}
	for _, through := range op.Through {
		for name, from := range through {
			if i, isKey := k[from]; isKey {
				passed[name] = i
			}
		}
	}
	return passed
}

// keyTest foresees what the operators behind a table do with a row, from its key alone.
type keyTest struct {
	best  outlook // if all terms on the key are false
	reads []int   // the key columns that those terms read
	// newJudge is nil if the outlook is best for every key.
	newJudge func() judge
}

// A judge returns the outlooks of the selected rows of the table's input, by row. They are valid until its next call.
type judge func(*columnar.Batch) ([]outlook, error)

func (t keyTest) canDrop() bool { return len(t.reads) > 0 && !t.best.needed() }

// testAfter returns the test for the rows that leave a node. Any of its readers can need a row.
func testAfter(g *dsl.Graph, from *dsl.Node, keys keyColumns) (test keyTest) {
	for _, n := range g.Nodes {
		if slices.ContainsFunc(slices.Concat(n.Inputs...), func(e dsl.Edge) bool { return e.From == from }) {
			test = combine(test, testFrom(g, n, keys), func(a, b outlook) outlook { return a | b })
		}
	}
	return test
}

// testFrom is testAfter for the rows that enter a node.
func testFrom(g *dsl.Graph, n *dsl.Node, keys keyColumns) keyTest {
	if n.Kind != dsl.Operator || len(n.Inputs) != 1 || n.Op.Key != nil || !n.Op.InPlace || n.Op.Class != operators.Exact || n.OnError.Action == dsl.Drop {
		return keyTest{best: mayHold}
	}
	later := testAfter(g, n, keys.after(n.Op))
	switch {
	case n.Verb == "filter":
		where := n.Config.Get("where")
		options := expr.Options{Deterministic: true, Zone: where.Zone}
		return combine(testTerms(expr.CompileTerms(where.Text, n.Schema, options), n.Schema, keys), later, followedBy)
	case n.Op.MayFail:
		return keyTest{best: mayFail}
	}
	return later
}

func testTerms(terms *expr.Terms, schema *columnar.Schema, keys keyColumns) keyTest {
	if terms.Left != nil {
		decisive := mayHold
		if terms.Both {
			decisive = mayBeFalse
		}
		return combine(testTerms(terms.Left, schema, keys), testTerms(terms.Right, schema, keys), connective(decisive))
	}
	isOther := func(name string) bool {
		_, isKey := keys[name]
		return !isKey
	}
	switch p := terms.Program; {
	case p != nil && !slices.ContainsFunc(p.Columns(), isOther):
		test := keyTest{best: mayBeFalse, newJudge: func() judge { return newTermJudge(p, schema, keys) }}
		for _, name := range p.Columns() {
			test.reads = append(test.reads, keys[name])
		}
		return test
	case p == nil || p.MayFail():
		return keyTest{best: anyValue | mayFail}
	}
	return keyTest{best: anyValue}
}

// newTermJudge returns the judge of a term that reads only key columns.
func newTermJudge(term *expr.Program, schema *columnar.Schema, keys keyColumns) judge {
	eval, cols := term.New(), make([]arrow.Array, len(schema.Columns))
	var outlooks []outlook
	return func(b *columnar.Batch) ([]outlook, error) {
		for _, name := range term.Columns() {
			cols[schema.Index(name)] = b.Cols[keys[name]]
		}
		result, faults, err := eval.Run(&columnar.Batch{Schema: schema, Cols: cols, Rows: b.Rows, Sel: b.Sel})
		if err != nil {
			return nil, err
		}
		values := result.(*array.Boolean)
		outlooks = slices.Grow(outlooks[:0], b.Rows)[:b.Rows]
		for row := range b.Selected() {
			switch {
			case faults.Get(row) != nil:
				outlooks[row] = mayFail
			case values.IsNull(int(row)):
				outlooks[row] = mayBeNull
			case values.Value(int(row)):
				outlooks[row] = mayHold
			default:
				outlooks[row] = mayBeFalse
			}
		}
		return outlooks, nil
	}
}

// combine returns the test whose outlook is a function of two others.
func combine(left, right keyTest, join func(left, right outlook) outlook) keyTest {
	test := keyTest{best: join(left.best, right.best), reads: slices.Concat(left.reads, right.reads)}
	if left.newJudge == nil && right.newJudge == nil {
		return test
	}
	test.newJudge = func() judge {
		judgeLeft, judgeRight := left.judge(), right.judge()
		return func(b *columnar.Batch) ([]outlook, error) {
			l, err := judgeLeft(b)
			if err != nil {
				return nil, err
			}
			r, err := judgeRight(b)
			if err != nil {
				return nil, err
			}
			for row := range b.Selected() {
				l[row] = join(l[row], r[row])
			}
			return l, nil
		}
	}
	return test
}

// judge is newJudge, also for a test that no key decides.
func (t keyTest) judge() judge {
	if t.newJudge != nil {
		return t.newJudge()
	}
	var outlooks []outlook
	return func(b *columnar.Batch) ([]outlook, error) {
		outlooks = outlooks[:0]
		for range b.Rows {
			outlooks = append(outlooks, t.best)
		}
		return outlooks, nil
	}
}

// followedBy joins the outlooks of a filter and of the operators behind it.
func followedBy(filter, later outlook) outlook {
	if filter&mayHold == 0 {
		return filter
	}
	return filter&^mayHold | later
}

// connective returns `and` or `or`. Its right side is evaluated unless the left side has the decisive value.
func connective(decisive outlook) func(left, right outlook) outlook {
	neutral := (mayHold | mayBeFalse) &^ decisive
	return func(left, right outlook) outlook {
		result := left & (decisive | mayFail)
		if left&neutral != 0 {
			result |= right
		}
		if left&mayBeNull != 0 {
			result |= right&(decisive|mayFail) | mayBeNull
		}
		return result
	}
}
