package dsl

import (
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// Test is one entry of the pipeline's `tests`. Lint and Explain do not run it; the package
// pipetest does.
type Test struct {
	Name      string
	Pos       spec.Pos
	Steps     int // number of steps
	*TestBody     // set by Parse; a pointer keeps Test comparable
}

// TestBody holds the parsed steps of a Test.
type TestBody struct {
	Script []Step
	// Faults lists errors, such as mistyped values, that block the test but not the pipeline.
	Faults spec.Errors
}

// Step is one step of a test. One of In, Advance, Crash and Expect is set.
type Step struct {
	Pos     spec.Pos
	In      []Rows
	Advance []Advance
	Crash   string // one of between_epochs, before_commit, after_commit
	Expect  []Rows
}

// Advance moves a source's event time forward.
type Advance struct {
	Source *Node
	To     int64 // microseconds
}

// Rows are rows that a test gives to a source, or expects of a sink.
type Rows struct {
	Node  *Node
	Pos   spec.Pos
	Batch *columnar.Batch // of the node's schema
	Each  []TestRow       // one for each row of Batch
}

// TestRow records how a row is written in the file.
type TestRow struct {
	Pos    spec.Pos
	Named  []int      // the columns it sets, in file order; the others are null or empty
	Values []spec.Pos // positions of their values

	nullObjects map[spec.Pos]string // the names of the objects that are given as null
	objects     []string            // the names of the objects that are given as mappings, each with a final dot
	inline      []inlineMember
}

// steps are the kinds of step that a test may hold.
var steps = []string{"in", "advance", "crash", "expect"}

// crashes lists the valid crash points.
var crashes = []string{"between_epochs", "before_commit", "after_commit"}

// tests checks the section `tests`.
func (r *reader) tests(t *tree) {
	if t == nil || t.shape == isNull {
		return
	}
	if t.shape != isList {
		r.errorf(t.pos, "type", "tests takes a list, not %s", t.shape)
		return
	}
	names := map[string]bool{}
	for i, item := range t.items {
		what := fmt.Sprintf("tests[%d]", i)
		fields := []spec.Field{
			{Name: "name", Type: spec.String, Required: true},
			{Name: "steps", Type: spec.Any, Required: true},
		}
		c := r.config(fields, item, item.pos, what)
		name := c.Get("name").Text
		if names[name] && name != "" {
			r.errorf(c.Get("name").Pos, "duplicate-key", "duplicate test name %q", name)
		}
		names[name] = true
		list := item.get("steps")
		if list == nil {
			continue
		}
		if list.shape != isList || len(list.items) == 0 {
			r.errorf(list.pos, "type", "%s.steps takes a list of steps", what)
			continue
		}
		test := Test{Name: name, Pos: item.pos, Steps: len(list.items), TestBody: &TestBody{}}
		read := testReader{reader: r, test: &test, times: map[*Node]int64{}}
		for _, step := range list.items {
			test.Script = append(test.Script, read.step(step))
		}
		read.addOwnRows()
		r.graph.Tests = append(r.graph.Tests, test)
	}
}

// testReader reads the steps of one test.
type testReader struct {
	*reader
	test  *Test
	times map[*Node]int64 // the event time of each source's last row
	clock int64           // the latest time of any advance
}

// addOwnRows gives the sources that queries have added their one row, in the first epoch.
func (r *testReader) addOwnRows() {
	t := r.test
	for _, d := range r.drafts {
		if d.Kind != Source || d.part == nil {
			continue
		}
		first := max(0, slices.IndexFunc(t.Script, func(s Step) bool { return s.Crash == "" }))
		if t.Script[first].In == nil {
			t.Script = slices.Insert(t.Script, first, Step{Pos: t.Pos})
		}
		t.Script[first].In = append(t.Script[first].In, r.rows(d, parseDefault("[{}]", t.Pos)))
	}
}

// testErrorf records an error that affects only this test.
func (r *testReader) testErrorf(p spec.Pos, format string, args ...any) {
	r.test.Faults = append(r.test.Faults, spec.Errorf(p, "test-value", format, args...))
}

// step reads one step: a mapping with one key.
func (r *testReader) step(t *tree) Step {
	s := Step{Pos: t.pos}
	if t.shape != isMapping || len(t.entries) != 1 {
		r.errorf(t.pos, "type", "a step is a mapping with one key").Hint = spec.DidYouMean("", steps)
		return s
	}
	switch m := t.entries[0]; m.key {
	case "in":
		s.In = r.rowsOf(m, Source)
	case "expect":
		s.Expect = r.rowsOf(m, Sink)
	case "advance":
		s.Advance = r.advance(m)
	case "crash":
		s.Crash = m.value.text
		if m.value.shape != isScalar || !slices.Contains(crashes, m.value.text) {
			r.errorf(m.value.pos, "unknown-value", "%q is not a crash point", m.value.text).Hint = spec.DidYouMean(m.value.text, crashes)
		}
	default:
		r.errorf(m.pos, "unknown-key", "%q is not a step", m.key).Hint = spec.DidYouMean(m.key, steps)
	}
	return s
}

// rowsOf reads a step that gives rows by node.
func (r *testReader) rowsOf(m member, k Kind) []Rows {
	if m.value.shape != isMapping {
		r.errorf(m.value.pos, "type", "%s takes a mapping from %ss to rows", m.key, k)
		return nil
	}
	var all []Rows
	for _, node := range m.value.entries {
		d := r.known(node, k)
		if d == nil {
			continue
		}
		if node.value.shape != isList && node.value.shape != isNull {
			r.errorf(node.value.pos, "type", "%s takes a list of rows", node.key)
			continue
		}
		all = append(all, r.rows(d, node.value))
	}
	return all
}

// advance reads a step that moves event time, or the clock.
func (r *testReader) advance(m member) []Advance {
	if m.value.shape != isMapping {
		r.errorf(m.value.pos, "type", "advance takes a mapping from sources to times")
		return nil
	}
	var all []Advance
	for _, node := range m.value.entries {
		d := r.known(node, Source)
		if d == nil {
			continue
		}
		typ := columnar.Type{Kind: columnar.Timestamp}
		to := testColumn{Column: columnar.Column{Type: typ}, values: columnar.NewBuffer(typ, 1)}
		if by, err := parseDuration(node.value.text); err == nil && by > 0 && d.EventTime == nil {
			to.values.AppendInt64(r.clock + by.Microseconds())
		} else if err := r.read(&to, node.value); err != nil {
			r.errorf(node.value.pos, "type", "%q is not a time", node.value.text).Hint = `write it as "2026-01-31T12:00:00Z"`
			continue
		}
		if d.EventTime == nil && !d.broken && !slices.ContainsFunc(r.drafts, readsClock) {
			r.testErrorf(node.pos, "%s has no event time to advance", node.key)
		}
		r.clock = max(r.clock, to.values.I64[0])
		all = append(all, Advance{d.Node, to.values.I64[0]})
	}
	return all
}

// readsClock reports whether an operator's results can depend on the clock.
func readsClock(d *draft) bool {
	op := d.Op
	return op != nil && (op.ReadsClock || op.Key != nil && op.Class == operators.Arrival && !op.KeepsEventTime)
}

// known looks up the source or sink that a step names. It reports an unknown one and returns nil.
func (r *reader) known(node member, k Kind) *draft {
	known := map[string]*draft{}
	for _, d := range r.drafts {
		if d.Kind == k && d.part == nil {
			known[d.Name] = d
		}
	}
	d := known[node.key]
	if d == nil {
		r.errorf(node.pos, "unknown-name", "unknown %s %q", k, node.key).Hint = spec.DidYouMean(node.key, slices.Sorted(maps.Keys(known)))
	} else if d.Schema == dbcopy.Schema {
		r.errorf(node.pos, "many-tables", "%s copies many tables, so a test has no rows for it", d.Name).Hint =
			"give rows to the sources that have from; `millrace run --compare` checks a copy"
		return nil
	}
	return d
}
