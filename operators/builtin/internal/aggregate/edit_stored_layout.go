package aggregate

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/spelling"
)

// State records its layout only as text, which is the same in every release:
//
//	layout  by {KEY} [WINDOW] compute CALL, CALL ... [in ZONE]
//	call    NAME(ARGUMENT: TYPE[|null], ...) [where CONDITION] [keeping {FIELDS or EXCERPT}] [#RULE] [of a table]
//
// The words, blobs and sets of each call follow from that text. So a stored layout is read by planning its functions
// for the types that it names, and then calling assignState, as for the calls in a pipeline's file.

const (
	ofTableSuffix = " of a table"
	keepingPrefix = " keeping {"
)

var zoneSuffix = regexp.MustCompile(` in ([A-Z][\w/+-]*)$`)

// description is a call in a layout.
type description struct {
	name           string
	args           []describedArg
	where, keeping string
	late           operator.LateRule
	ofTable        bool
}

type describedArg struct {
	text string
	typ  string // empty for a constant
}

// parseDescription reads a call of a layout.
func parseDescription(text string) (d description, ok bool) {
	text, d.ofTable = strings.CutSuffix(text, ofTableSuffix)
	for _, rule := range []operator.LateRule{operator.Masked, operator.Accepted} {
		if rest, late := strings.CutSuffix(text, lateSuffix(rule)); late {
			text, d.late = rest, rule
		}
	}
	if parts := splitOutside(text, keepingPrefix); len(parts) == 2 {
		text, d.keeping = parts[0], keepingPrefix+parts[1]
	}
	if parts := splitOutside(text, " where "); len(parts) == 2 {
		text, d.where = parts[0], parts[1]
	}
	d.name, text, _ = strings.Cut(text, "(")
	if text, ok = strings.CutSuffix(text, ")"); !ok {
		return d, false
	}
	for _, arg := range splitOutside(text, ", ") {
		a := describedArg{text: arg}
		if parts := splitOutside(arg, ": "); len(parts) > 1 {
			a.typ = parts[len(parts)-1]
			a.text = strings.TrimSuffix(arg, ": "+a.typ)
		}
		d.args = append(d.args, a)
	}
	return d, true
}

// splitOutside is strings.Split for the separators outside of brackets and quotes. Empty text has no parts.
func splitOutside(text, separator string) (parts []string) {
	var quote byte
	depth, from := 0, 0
	for i := 0; i < len(text); i++ {
		if quote == 0 && depth == 0 && i >= from && strings.HasPrefix(text[i:], separator) {
			parts, from = append(parts, text[from:i]), i+len(separator)
		}
		switch ch := text[i]; {
		case quote != 0 && quote != '`' && ch == '\\':
			i++
		case quote != 0:
			if ch == quote {
				quote = 0
			}
		case ch == '"' || ch == '\'' || ch == '`':
			quote = ch
		case ch == '(' || ch == '[' || ch == '{':
			depth++
		case ch == ')' || ch == ']' || ch == '}':
			depth--
		}
	}
	if text == "" {
		return nil
	}
	return append(parts, text[from:])
}

// identify returns the operator.Call.ID of a described call, and a text that is the same for calls that differ only in
// their spelling.
func identify(note string, plan *aggfunc.Plan) (id, definition string) {
	d, ok := parseDescription(note)
	if !ok {
		return note, note
	}
	var args []string
	for _, a := range d.args {
		args = append(args, strings.TrimSuffix(spelling.Normal(a.text)+": "+a.typ, ": "))
	}
	rest := d.keeping
	if d.where != "" {
		rest = " where " + spelling.Normal(d.where) + rest
	}
	definition = d.name + "(" + strings.Join(args, ", ") + ")" + rest
	for i := range args { // every function skips nulls, so its state is the same with and without them
		args[i] = strings.TrimSuffix(args[i], "|null")
	}
	if plan.Shared == "" {
		return d.name + "(" + strings.Join(args, ", ") + ")" + rest, definition
	}
	return plan.Shared + "(" + args[0] + ")" + rest, definition
}

// storedComputation is the computation of a stored layout. It has locations, but no programs.
type storedComputation struct {
	computation
	zone  *time.Location
	texts []string // the texts of the arguments, which stand in for the programs
}

// readStored returns the computation of a layout that differs from c's only in its calls, or else nil.
func (c *computation) readStored(layout string) *storedComputation {
	calls, ok := strings.CutPrefix(layout, c.header)
	if !ok {
		return nil
	}
	s := &storedComputation{computation: computation{key: c.key, reserved: c.reserved, multisets: c.multisets, windowless: c.windowless}, zone: time.UTC}
	if m := zoneSuffix.FindStringSubmatch(calls); m != nil {
		if zone, err := calendar.Zone(m[1]); err == nil {
			s.zone, calls = zone, strings.TrimSuffix(calls, m[0])
		}
	}
	for _, note := range splitOutside(calls, ", ") {
		if d, ok := parseDescription(note); !ok || !s.addDescribed(d, note) {
			return nil
		}
	}
	s.assignState()
	if c.sharesSets {
		s.shareSets()
	}
	return s
}

// addDescribed plans a stored call. It returns false if this program cannot work out the size of the call's state.
func (s *storedComputation) addDescribed(d description, note string) bool {
	f, known := function(d.name)
	if !known || isPositional(f) && !isNeighbor(f) {
		return false
	}
	args := slices.Repeat([]aggfunc.Argument{{Program: -1}}, max(f.MaxArgs(), len(d.args), 2))
	for i, a := range d.args {
		args[i].Text = a.text
		if a.typ == "" {
			continue
		}
		values, nullable := strings.CutSuffix(a.typ, "|null")
		typ, err := columnar.ParseType(values)
		if err != nil {
			return false
		}
		typ.Nullable = nullable || d.where != ""
		args[i].Type, args[i].Program = typ, s.programOf(a.text, d.where)
	}
	if len(d.args) == 0 && d.where != "" {
		args[0].Program = s.programOf("", d.where)
	}
	var excerpt aggfunc.Excerpt
	if f.IsList() && d.keeping != "" {
		excerpt = aggfunc.Excerpt(strings.TrimSuffix(strings.TrimPrefix(d.keeping, keepingPrefix), "}"))
		note, d.keeping = strings.Replace(note, d.keeping, "", 1), ""
		args[0].Object = excerpt.Merges()
	}
	plan, err := planStored(f, args)
	if err != nil || plan.Layout != d.keeping || d.ofTable != s.usesTableForm(plan) {
		return false
	}
	k := call{function: f, plan: plan, arg: args[0].Program, by: args[1].Program, conditional: d.where != "", late: d.late}
	k.id, k.definition = identify(note, plan)
	k.masked = k.isLate() && !isNeighbor(f) && !countsFailures(f, d.where)
	if d.ofTable {
		k.plan = plan.OverTable
	}
	k.excerpt = excerpt
	if excerpt != "" {
		if k.plan = aggfunc.PlanExcerpt(f, k.plan, excerpt, s.multisets); k.plan == nil {
			return false
		}
	}
	if f == aggfunc.CountDistinct {
		k.distinctArg = d.args[0].text + ": " + args[0].Type.Values()
	}
	s.calls = append(s.calls, k)
	return true
}

// programOf is like computation.program for the argument of a stored call. text is empty for count().
func (s *storedComputation) programOf(text, where string) int {
	switch {
	case text == "":
		text = fmt.Sprintf("(%s) ? true : nil", where)
	case where != "":
		text = fmt.Sprintf("(%s) ? (%s) : nil", where, text)
	}
	if !slices.Contains(s.texts, text) {
		s.texts = append(s.texts, text)
	}
	return slices.Index(s.texts, text)
}

// planStored plans a function for the size of its state.
func planStored(f *aggfunc.Function, args []aggfunc.Argument) (*aggfunc.Plan, error) {
	switch f {
	case previousFunction:
		return aggfunc.PlanPrevious(args[0].Type, 1, false), nil
	case nextFunction:
		return &aggfunc.Plan{}, nil
	}
	plan, err := f.Plan(args)
	if err != nil && f.TakesObject() && args[0].Type.Kind == columnar.List { // a layout shows an object as a list
		args[0].Object = true
		return f.Plan(args)
	}
	return plan, err
}
