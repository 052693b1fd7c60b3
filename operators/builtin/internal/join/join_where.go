package join

import (
	"cmp"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

// condition is a compiled `where`. A join without `where` has a nil *condition.
type condition struct {
	program *expr.Program
	pairs   *pairShape // the columns on which program is evaluated: the output of an inner join
	read    []bool     // by column of pairs: program reads the column
}

// planCondition plans `where`. A join that emits only the left columns needs no prefix, unless the
// condition reads a name that both sides have.
func planCondition(in operators.PlanInput, on [2]verb.Key) (*condition, error) {
	v := in.Config.Get("where")
	if !v.Set {
		return nil, nil
	}
	pairs, clashes, err := pairColumns(in.Config, in.Inputs, on, [2]bool{})
	if err != nil {
		return nil, err
	}
	c := &condition{pairs: pairs, read: make([]bool, len(pairs.from))}
	if c.program, err = verb.Compile(v, v.Text, 0, pairs.schema, columnar.Bool); err != nil {
		return nil, err
	}
	for _, name := range c.program.Columns() {
		if slices.Contains(clashes, name) {
			return nil, errClash(v.Pos, name)
		}
		c.read[pairs.schema.Index(name)] = true
	}
	return c, nil
}

// columns returns the columns of an input that the condition reads, ascending. The `on` columns count as the left
// input's.
func (c *condition) columns(input int) (read []int) {
	if c == nil {
		return nil
	}
	for column, from := range c.pairs.from {
		if c.read[column] && from[input] >= 0 && (input == 0 || from[0] < 0) {
			read = append(read, from[input])
		}
	}
	return read
}

// describe adds the condition to a plan.
func (c *condition) describe(plan *operators.Plan) *operators.Plan {
	if c != nil {
		plan.MayFail, plan.Notes = c.program.MayFail(), []operators.Note{verb.Note("where", c.program)}
	}
	return plan
}

// addTo returns a state layout with the condition, for a join whose state depends on it.
func (c *condition) addTo(l statelayout.Layout) statelayout.Layout {
	if c == nil {
		return l
	}
	l.Where = statelayout.Expression{Text: verb.Unspaced(c.program.Text()), Zone: c.program.Zone()}
	for i, column := range c.pairs.schema.Columns { // a prefix decides which side a name means
		if c.read[i] && c.pairs.from[i][0] < 0 {
			l.Inputs[1].InWhere = append(l.Inputs[1].InWhere, column.Name)
		}
	}
	return l
}

func errClash(at spec.Pos, column string) error {
	e := spec.Errorf(at, "duplicate", "both sides have a column %q", column)
	e.Hint = "add a prefix for the right columns, for instance prefix: right_"
	if column == rowIDColumn {
		e.Hint += "; a regular join adds that column to each stream"
	}
	return e
}

// checker evaluates a condition on batches of pairs.
type checker struct {
	eval   *expr.Eval
	passed []int32
}

func (c *condition) checker() checker { return checker{eval: c.program.New()} }

// pass returns the indexes of the pairs that match, valid until the next call. A pair for which evaluating the
// condition fails is no match. The failure is reported to out, unless out is nil or the pair is a retraction.
func (c *checker) pass(b *columnar.Batch, out operators.Output) ([]int32, error) {
	passed, failed, err := c.eval.Filter(b, c.passed)
	c.passed = passed
	if err != nil || out == nil || failed.Len() == 0 {
		return passed, err
	}
	for _, f := range failed.List {
		if b.Back == nil || !b.Back[f.Row] {
			out.RowError(b, f.Row, f.Err)
		}
	}
	return passed, nil
}

// encodedPairs evaluates a condition on pairs of encoded rows, as joins of tables store them.
type encodedPairs struct {
	checker
	into  [2][]*columnar.Buffer // by input and encoded column
	cols  []*columnar.Buffer    // by column of batch; nil if neither input's encoded rows have the column
	nulls []*columnar.Constant
	batch columnar.Batch
	bytes int
}

// newEncodedPairs returns an empty batch of pairs. encoded lists the columns in the rows of each input.
func newEncodedPairs(c *condition, inputs []*columnar.Schema, encoded [2][]int) *encodedPairs {
	n := len(c.pairs.from)
	p := &encodedPairs{checker: c.checker(), cols: make([]*columnar.Buffer, n), batch: columnar.Batch{Schema: c.pairs.schema, Cols: make([]arrow.Array, n)}}
	for _, column := range c.pairs.schema.Columns {
		p.nulls = append(p.nulls, columnar.NewConstant(column.Type, (*columnar.Buffer).AppendNull))
	}
	for input, columns := range encoded {
		for _, column := range columns {
			buffer := columnar.NewBuffer(inputs[input].Columns[column].Type, 0)
			at := slices.IndexFunc(c.pairs.from, func(from [2]int) bool { return from[input] == column })
			p.into[input], p.cols[at] = append(p.into[input], buffer), cmp.Or(p.cols[at], buffer)
		}
	}
	return p
}

// add appends a pair. Set retract for a pair that has been evaluated before, so that its failure is not reported again.
func (p *encodedPairs) add(rows [2][]byte, retract bool) error {
	p.batch.Back, p.bytes = append(p.batch.Back, retract), p.bytes+len(rows[0])+len(rows[1])
	return cmp.Or(columnar.DecodeKey(rows[0], p.into[0]), columnar.DecodeKey(rows[1], p.into[1]))
}

func (p *encodedPairs) full() bool {
	return len(p.batch.Back) >= verb.ResultBatch || p.bytes >= verb.ResultBytes
}

// evaluate returns the indexes of the added pairs that match, and empties the batch. See checker.pass.
func (p *encodedPairs) evaluate(out operators.Output) ([]int32, error) {
	if p.batch.Rows = len(p.batch.Back); p.batch.Rows == 0 {
		return nil, nil
	}
	defer p.reset()
	for i, column := range p.cols {
		if column == nil {
			p.batch.Cols[i] = p.nulls[i].Array(p.batch.Rows)
		} else {
			p.batch.Cols[i] = column.Array()
		}
	}
	return p.pass(&p.batch, out)
}

func (p *encodedPairs) reset() {
	p.batch.Back, p.bytes = p.batch.Back[:0], 0
	for _, buffers := range p.into {
		for _, b := range buffers {
			b.Reset(b.Type)
		}
	}
}
