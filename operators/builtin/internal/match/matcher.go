package match

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/keyed"
	"github.com/millrace/millrace/operators/internal/verb"
)

var errTooManyPartials = fmt.Errorf("the partial matches of this key would exceed %d MiB; shorten within, add a column to `by`, "+
	"or give some of them up with a lower max_partial", keyed.MaxStateBytes>>20)

// matcher is the keyed.Handler of a pattern. A key's timer is the end of its earliest partial match.
type matcher struct {
	*conditions
	ctx     *operators.Context
	rows    keptRows // of the batch at hand
	skipped string   // explains the counter skipped_starts

	partials []partial // of the key at hand
	values   []byte    // backs the values that the row at hand has extended
	state    []byte

	// The matches that are not emitted yet.
	starts  []int64
	matched keptRows
	compute []*expr.Eval
	members [][]verb.Unboxer // by program; empty unless it computes objects
	results columnar.Batch
}

func newMatcher(p *pattern, ctx *operators.Context) *matcher {
	m := &matcher{conditions: newConditions(p), ctx: ctx, rows: newKeptRows(p), matched: newKeptRows(p), results: newScope(p)}
	m.skipped = fmt.Sprintf("their partial matches were skipped, because a key had %d others, so matches can be missing or begin too late; "+
		"raise or remove max_partial, shorten within, or add a column to `by`", p.maxPartial)
	for _, program := range p.compute {
		members := make([]verb.Unboxer, len(program.Members()))
		for i := range members {
			members[i].Member = i
		}
		m.compute, m.members = append(m.compute, program.New()), append(m.members, members)
	}
	return m
}

func (m *matcher) Begin(_ int, b *columnar.Batch) error {
	m.rows.gather(b)
	return m.evaluate(b)
}

func (m *matcher) Row(c *keyed.Call, _ int, row int32) (err error) {
	if m.partials, err = appendPartials(m.partials[:0], c.State, len(m.pattern.steps)); err != nil {
		return err
	}
	number := uint64(1)
	for i := range m.partials {
		number = max(number, m.partials[i].last+1)
	}
	if m.holds[row]&1 != 0 {
		m.partials = append(m.partials, partial{start: c.Time, first: number})
	}
	if err := m.judge(m.partials, row); err != nil {
		return err
	}
	m.values = m.values[:0]
	alive := m.partials[:0]
	for _, p := range m.partials {
		switch {
		case p.holds == 0 || c.Time < p.start: // a later run can read a file of older rows
		case p.holds>>p.step&1 != 0:
			p.last = number
			m.take(&p, row)
		default:
			continue
		}
		alive = append(alive, p)
	}
	return m.conclude(c, alive)
}

// take gives a row to the next step of a partial match.
func (m *matcher) take(p *partial, row int32) {
	if p.count++; p.count < m.pattern.steps[p.step].times {
		return
	}
	from := len(m.values)
	m.values = m.rows.encode(append(m.values, p.values...), p.step, row)
	p.values = m.values[from:]
	p.step = m.pattern.after(p.step)
	p.count = 0
}

func (m *matcher) Timer(c *keyed.Call) (err error) {
	if m.partials, err = appendPartials(m.partials[:0], c.State, len(m.pattern.steps)); err != nil {
		return err
	}
	return m.conclude(c, m.partials)
}

// EachResult implements keyed.ResultForecaster. Only an absence at the end of the pattern completes without a row.
func (m *matcher) EachResult(state []byte, at func(t int64)) {
	m.partials, _ = appendPartials(m.partials[:0], state, len(m.pattern.steps)) // the key's next call reports the error
	for i := range m.partials {
		p := &m.partials[i]
		if end := m.pattern.end(p); m.pattern.complete(p, end) {
			at(end)
		}
	}
}

// conclude reports the complete matches, and stores the partial ones that remain.
func (m *matcher) conclude(c *keyed.Call, partials []partial) error {
	pattern, overlapped := m.pattern, uint64(0)
	for i := range partials {
		p := &partials[i]
		if !pattern.complete(p, c.Time) || p.first <= overlapped {
			continue
		}
		if err := m.matched.decode(p.values, len(pattern.steps)); err != nil {
			return err
		}
		m.starts = append(m.starts, p.start)
		if !pattern.overlap {
			overlapped = p.last
		}
	}
	open := partials[:0]
	for i := range partials {
		if p := &partials[i]; !pattern.complete(p, c.Time) && pattern.end(p) > c.Time && p.first > overlapped {
			open = append(open, *p)
		}
	}
	for pattern.maxPartial > 0 && len(open) > pattern.maxPartial {
		i := m.dispensable(open)
		open = slices.Delete(open, i, i+1)
		m.ctx.Loss("skipped_starts", m.skipped).Add(1)
	}
	m.state, c.Timer = m.state[:0], keyed.Never
	for i := range open {
		m.state, c.Timer = open[i].appendTo(m.state), min(c.Timer, pattern.end(&open[i]))
	}
	if len(m.state) > keyed.MaxStateBytes {
		return errTooManyPartials
	}
	c.State = m.state
	return nil
}

// dispensable returns the partial match that a key with too many gives up.
//
// Without overlap or related conditions, of two that have come equally far the newer completes whenever the older
// would, and also after that has expired. So giving up the older loses no match; at worst it begins later. The
// oldest ones stay, since the first to begin wins. In other patterns each is a result of its own.
func (m *matcher) dispensable(open []partial) int {
	if !m.pattern.overlap && m.related == 0 {
		for i := len(open) - 2; i > 0; i-- {
			if open[i].step == open[i+1].step && open[i].count == open[i+1].count {
				return i
			}
		}
	}
	return len(open) - 1
}

func (m *matcher) Len() int { return len(m.starts) }

func (m *matcher) Truncate(n int) {
	m.starts = m.starts[:n]
	m.matched.truncate(n)
}

func (m *matcher) Emit(b *columnar.Batch, out operators.Output) error {
	b.Cols = append(b.Cols, columnar.Integers(bounds[0].Type, m.starts), columnar.Integers(bounds[1].Type, b.EventTime))
	m.results.Rows = b.Rows
	m.matched.show(&m.results, len(m.pattern.steps))
	var failures []verb.Failure
	for i, eval := range m.compute {
		values, failed, err := eval.Run(&m.results)
		if err != nil {
			return err
		}
		program := m.pattern.compute[i]
		if failed.Len() > 0 {
			values = withNulls(values, program.Type(), failed)
			for _, f := range failed.List {
				failures = append(failures, verb.Failure{Row: f.Row, Cause: fmt.Errorf("%s: %w", m.pattern.names[i], f.Err)})
			}
		}
		if program.Members() == nil {
			b.Cols = append(b.Cols, values)
		}
		for k, member := range program.Members() {
			member.Type.Nullable = member.Type.Nullable || failed.Len() > 0
			b.Cols = append(b.Cols, m.members[i][k].Unbox(values, member.Type))
		}
	}
	return verb.EmitValid(b, failures, out)
}

// withNulls returns a copy of values in which those that have failed, and so are undefined, are null.
func withNulls(values arrow.Array, t columnar.Type, failed *expr.RowErrors) arrow.Array {
	b := columnar.NewBuffer(t, values.Len())
	for row := range values.Len() {
		if failed.Get(int32(row)) != nil {
			b.AppendNull()
		} else {
			b.AppendFrom(values, row)
		}
	}
	return b.Array()
}
