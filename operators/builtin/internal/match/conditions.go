package match

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// conditions evaluates the steps' conditions. Those that need only the row run on whole batches. Related
// ones run for one row, on a batch of the partial matches that await the step.
type conditions struct {
	pattern *pattern
	evals   []*expr.Eval // by step
	related stepSet

	// These describe the batch last passed to evaluate.
	input    []arrow.Array
	holds    []stepSet // by row
	failures map[int32]error

	scope    columnar.Batch
	earlier  keptRows
	repeated []*columnar.Buffer // by input column: the row at hand, or nil if no related condition reads it
	asked    []*partial
	sel      []int32
	useful   []int32
}

func newConditions(p *pattern) *conditions {
	c := &conditions{pattern: p, failures: map[int32]error{}, earlier: newKeptRows(p), scope: newScope(p), repeated: make([]*columnar.Buffer, len(p.input.Columns))}
	for i, s := range p.steps {
		c.evals = append(c.evals, s.condition.New())
		if !s.related {
			continue
		}
		c.related |= 1 << i
		for _, name := range s.condition.Columns() {
			if at := p.input.Index(name); at >= 0 {
				c.repeated[at] = columnar.NewBuffer(p.input.Columns[at].Type, 0)
			}
		}
	}
	return c
}

func newScope(p *pattern) columnar.Batch {
	return columnar.Batch{Schema: p.scope, Cols: make([]arrow.Array, len(p.scope.Columns))}
}

// evaluate finds the unrelated steps that each row of an input batch satisfies, or its first failure.
func (c *conditions) evaluate(b *columnar.Batch) (err error) {
	c.input = b.Cols
	c.scope.Rows = b.Rows
	c.scope.Sel = b.Sel
	copy(c.scope.Cols, b.Cols)
	c.holds = append(c.holds[:0], make([]stepSet, b.Rows)...)
	clear(c.failures)
	for i, s := range slices.Backward(c.pattern.steps) {
		if s.related {
			continue
		}
		var failed *expr.RowErrors
		if c.sel, failed, err = c.evals[i].Filter(&c.scope, c.sel); err != nil {
			return err
		}
		for _, row := range c.sel {
			c.holds[row] |= 1 << i
		}
		for j := range failed.Len() {
			c.failures[failed.List[j].Row] = fmt.Errorf("step %s: %w", s.name, failed.List[j].Err)
		}
	}
	return nil
}

// Prefilter implements keyed.Prefilterer. A row that satisfies no step cannot affect a match.
func (c *conditions) Prefilter(b *columnar.Batch, out operators.Output) ([]int32, error) {
	if err := c.evaluate(b); err != nil {
		return nil, err
	}
	c.useful = c.useful[:0]
	for row := range b.Selected() {
		if failure := c.failures[row]; failure != nil {
			out.RowError(b, row, failure)
		} else if c.holds[row]|c.related != 0 {
			c.useful = append(c.useful, row)
		}
	}
	return c.useful, nil
}

// judge sets holds in each partial match to the steps that it awaits and a row satisfies.
func (c *conditions) judge(partials []partial, row int32) error {
	var asked stepSet
	for i := range partials {
		awaited := c.pattern.awaited(&partials[i])
		partials[i].holds, asked = awaited&(c.holds[row]|c.related), asked|awaited&c.related
	}
	for step := 0; asked>>step != 0; step++ {
		if asked&(1<<step) == 0 {
			continue
		}
		if err := c.relate(step, partials, row); err != nil {
			return fmt.Errorf("step %s: %w", c.pattern.steps[step].name, err)
		}
	}
	return c.failures[row]
}

// relate removes a related step from holds where the row does not satisfy it.
func (c *conditions) relate(step int, partials []partial, row int32) (err error) {
	c.asked = c.asked[:0]
	c.earlier.truncate(0)
	for i := range partials {
		if p := &partials[i]; p.holds&(1<<step) != 0 {
			p.holds, c.asked = p.holds&^(1<<step), append(c.asked, p)
			if err := c.earlier.decode(p.values, step); err != nil {
				return err
			}
		}
	}
	c.scope.Rows, c.scope.Sel = len(c.asked), nil
	c.earlier.show(&c.scope, step)
	c.repeat(row, len(c.asked))
	var failed *expr.RowErrors
	if c.sel, failed, err = c.evals[step].Filter(&c.scope, c.sel); err != nil {
		return err
	}
	if failed.Len() > 0 {
		return failed.List[0].Err
	}
	for _, i := range c.sel {
		c.asked[i].holds |= 1 << step
	}
	return nil
}

// repeat shows n copies of an input row in the scope.
func (c *conditions) repeat(row int32, n int) {
	for i, b := range c.repeated {
		if b == nil {
			continue
		}
		b.Reset(b.Type)
		for range n {
			b.AppendFrom(c.input[i], int(row))
		}
		c.scope.Cols[i] = b.Array()
	}
}
