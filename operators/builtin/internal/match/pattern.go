package match

import (
	"regexp"
	"slices"

	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

// stepSet has a bit for each step.
type stepSet uint32

const maxSteps = 32

// pattern is a checked configuration, which all instances share.
type pattern struct {
	steps      []step
	within     int64
	overlap    bool
	maxPartial int // 0 for no limit

	input *columnar.Schema
	// scope is the schema of all expressions: the input's columns, and then the same as members of each step.
	scope   *columnar.Schema
	compute []*expr.Program
	names   []string          // of compute
	columns []columnar.Column // of compute; an object has one for each member
	notes   []operators.Note
}

type step struct {
	name      string
	absent    bool
	times     int
	condition *expr.Program
	related   bool  // the condition refers to earlier steps
	kept      []int // the input columns that expressions read from its row, ascending
}

var identifier = regexp.MustCompile(`^[\pL_][\pL\d_]*$`)

// readPattern returns a pattern that is valid only if c has no errors.
func readPattern(c *verb.Reader) *pattern {
	p := &pattern{input: c.Schema, within: c.Micros("within"), overlap: c.Get("overlap").Bool, maxPartial: int(c.Get("max_partial").Int)}
	list, before := c.Get("steps"), c.ErrorCount()
	if n := len(list.Map); n == 0 || n > maxSteps {
		c.Errorf(list.Pos, "range", "a pattern has 1 to %d steps, not %d", maxSteps, n)
		return p
	}
	for _, e := range list.Map {
		p.steps = append(p.steps, readStep(c, e, len(p.steps) == 0))
	}
	if c.ErrorCount() > before || !p.makeScope(c) {
		return p
	}
	for i, e := range list.Map {
		s, condition := &p.steps[i], e.Value.Sub.Get("where")
		if s.absent {
			condition = e.Value.Sub.Get("absent")
		}
		s.condition, s.related = p.compile(c, e.Key, condition, i)
	}
	for _, e := range c.Get("compute").Map {
		if program, _ := p.compile(c, e.Key, e.Value, len(p.steps)); program != nil {
			p.compute, p.names = append(p.compute, program), append(p.names, e.Key)
			for _, out := range verb.ComputedAll(program, p.scope, e.Key) {
				p.columns = append(p.columns, out.Column)
			}
		}
	}
	return p
}

func readStep(c *verb.Reader, e spec.Entry, first bool) step {
	where := e.Value.Sub.Get("where")
	absent := e.Value.Sub.Get("absent")
	times := e.Value.Sub.Get("times")
	switch {
	case !identifier.MatchString(e.Key):
		c.Errorf(e.Pos, "match-step", "%q cannot name a step", e.Key).Hint = "use letters, digits and _, as expressions do"
	case c.Schema.Find(e.Key) != nil:
		c.Errorf(e.Pos, "duplicate", "step %q has the name of a column", e.Key).Hint = "choose another name: expressions see both"
	case where.Set == absent.Set:
		c.Errorf(e.Pos, "match-step", "step %s needs either where or absent", e.Key)
	case absent.Set && times.Set:
		c.Errorf(times.Pos, "match-step", "step %s is absent, so it has no times", e.Key)
	case absent.Set && first:
		c.Errorf(e.Pos, "match-step", "the first step cannot be absent: a match begins with a row").Hint = "put the step first whose row begins the wait"
	}
	return step{name: e.Key, absent: absent.Set, times: int(times.Int)}
}

func (p *pattern) makeScope(c *verb.Reader) (ok bool) {
	columns := slices.Clone(p.input.Columns)
	for _, s := range p.steps {
		for _, column := range p.input.Columns {
			path := column.Path()
			if path == nil {
				path = []string{column.Name}
			}
			columns = append(columns, columnar.Member(column.Type, append([]string{s.name}, path...)...))
		}
	}
	var err error
	if p.scope, err = columnar.NewSchema(columns...); err != nil {
		c.Errorf(c.Get("steps").Pos, "duplicate", "%s", err).Hint = "choose another name for that step"
	}
	return err == nil
}

// inScope returns the index in scope of a step's column.
func (p *pattern) inScope(step, column int) int { return (step+1)*len(p.input.Columns) + column }

// compile compiles the condition of a step, or after the last one a column of compute, and notes what it
// reads from earlier steps.
func (p *pattern) compile(c *verb.Reader, name string, v spec.Value, step int) (program *expr.Program, related bool) {
	computed, opts := step == len(p.steps), verb.Options(v)
	opts.Objects = computed
	if !computed {
		opts.Want = columnar.Bool
	}
	program, err := expr.Compile(v.Text, p.scope, opts)
	if err != nil {
		c.Add(verb.WithPosition(v, 0, err))
		return nil, false
	}
	p.notes = append(p.notes, verb.Note(name, program))
	for _, read := range program.Columns() {
		at, n := p.scope.Index(read), len(p.input.Columns)
		switch of := at/n - 1; {
		case of < 0 && computed:
			c.Errorf(v.Pos, "match-step", "a match has several rows, so %s needs the name of a step", read).Hint = "write " + p.steps[0].name + "." + read
		case of < 0:
		case of >= step:
			c.Errorf(v.Pos, "match-step", "step %s can refer only to earlier steps, not to %s", name, read).Hint = "the row at hand has plain column names"
		case p.steps[of].absent:
			c.Errorf(v.Pos, "match-step", "step %s is absent, so there is no %s", p.steps[of].name, read)
		default:
			kept := append(p.steps[of].kept, at%n)
			slices.Sort(kept)
			p.steps[of].kept, related = slices.Compact(kept), true
		}
	}
	return program, related
}

// awaited returns the steps whose rows would affect a partial match: its next one, and until that
// has a row the absent ones before it.
func (p *pattern) awaited(m *partial) (set stepSet) {
	if m.step < len(p.steps) {
		set = 1 << m.step
	}
	for i := m.step - 1; m.count == 0 && i >= 0 && p.steps[i].absent; i-- {
		set |= 1 << i
	}
	return set
}

// end returns the time from which a partial match takes no row.
func (p *pattern) end(m *partial) int64 { return m.start + p.within }

// complete reports whether a partial match has become a match.
func (p *pattern) complete(m *partial, now int64) bool {
	return m.step == len(p.steps) && (!p.steps[m.step-1].absent || p.end(m) <= now)
}

// after returns the next step that takes rows, or the number of steps.
func (p *pattern) after(step int) int {
	for step++; step < len(p.steps) && p.steps[step].absent; {
		step++
	}
	return step
}

// columnsRead lists the input columns that an expression reads from any row.
func (p *pattern) columnsRead() (names []string) {
	programs := slices.Clone(p.compute)
	for _, s := range p.steps {
		programs = append(programs, s.condition)
	}
	for _, read := range verb.ColumnsOf(p.scope, programs) {
		names = append(names, p.input.Columns[p.scope.Index(read)%len(p.input.Columns)].Name)
	}
	return names
}

// completeLayout adds to a state layout what gives partial matches their meaning. waiting lists the columns of the
// rows that wait for the watermark.
func (p *pattern) completeLayout(l *statelayout.Layout, waiting []string) {
	l.Kind, l.Inputs[0].Rows = statelayout.Match, p.describe(waiting)
	l.Window = statelayout.Window{Kind: statelayout.Within, Size: statelayout.Micros(p.within)}
	for _, s := range p.steps {
		step := statelayout.Step{Name: s.name, Absent: s.absent}
		if !s.absent {
			var kept []string
			for _, column := range s.kept {
				kept = append(kept, p.input.Columns[column].Name)
			}
			step.Times, step.Kept = s.times, p.describe(kept)
		}
		l.Steps = append(l.Steps, step)
	}
}

// describe returns input columns with their types.
func (p *pattern) describe(names []string) []statelayout.Column {
	var k verb.Key
	for _, name := range names {
		k.Columns = append(k.Columns, p.input.Columns[p.input.Index(name)])
	}
	return k.Layout()
}
