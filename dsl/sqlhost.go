package dsl

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/millrace/millrace/internal/sql"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/translate"
	"github.com/millrace/millrace/operators/spec"
)

// errReported ends a lowering whose errors the reader already has.
var errReported = errors.New("the query is invalid")

// oneRowColumn is the column of the source that a query reads where it has no input.
const oneRowColumn = "n"

// sqlHost adds the parts of one query to a file. They are read and planned as if the file had them.
type sqlHost struct {
	*reader
	owner   *draft
	added   []*draft
	outputs map[string]Edge // by sql.Output.Name
}

// lower replaces an sql operator with its parts. d becomes the last one, and d.before has the others.
func (r *reader) lower(d *draft) {
	q, first := d.query, len(r.errs)
	h := &sqlHost{reader: r, owner: d, outputs: map[string]Edge{}}
	q.wording = sync.OnceValue(q.newWording)
	result, err := sql.Lower(q.statement, h, h.options())
	switch {
	case errors.Is(err, errReported):
		h.rewordErrors(r.errs[first:])
	case err != nil:
		r.reportQueryError(d, err)
	default:
		h.finish(result)
	}
}

func (h *sqlHost) options() sql.Options {
	q := h.owner.query
	o := sql.Options{Name: q.name, Was: h.owner.Was, Zone: h.zone, KeepsUndeclared: h.keepsUndeclared}
	if h.variant.windows != nil {
		o.Windows = *h.variant.windows
	}
	if q.prompt != nil {
		o.Prompt, o.KeepRows = true, true
		o.Now, o.Client = q.prompt.Now, q.prompt.Client
		o.DayFirst, o.SkipErrors = q.prompt.DayFirst, q.prompt.SkipErrors
		return o
	}
	setting := func(name string) translate.Text {
		return translate.Text{Code: q.config.Get(name).Text, Shown: q.config.Get(name).Shown}
	}
	o.Lateness = setting("lateness")
	o.Emit = setting("emit")
	o.Expire = setting("expire")
	o.KeepRows = q.config.Get("keep_rows").Bool
	return o
}

// rewordErrors makes the errors of verbs speak of the query.
func (h *sqlHost) rewordErrors(errs spec.Errors) {
	q := h.owner.query
	for _, e := range errs {
		e.Msg = q.wording().Replace(e.Msg)
		e.Hint = q.wording().Replace(e.Hint)
		if q.prompt != nil && h.catalog.part.err == nil {
			h.catalog.part.err = &syntax.Error{Span: syntax.Span{From: e.Pos.Col - 1, To: e.Pos.Col}, Rule: e.Rule, Msg: e.Msg, Hint: e.Hint}
		}
	}
}

// takers says what takes each setting of a query.
var takers = map[string]string{
	"lateness": "windows on the event time, and joins by time",
	"emit":     "a GROUP BY over windows on the event time",
	"expire":   "state that is kept by key without a window, such as that of a stream's GROUP BY, or of the first row by event time alone",
}

// finish keeps the parts that lead to the result.
func (h *sqlHost) finish(result *sql.Result) {
	q := h.owner.query
	for _, name := range result.Unused {
		h.errorf(q.config.Get(name).Pos, "sql-setting", "nothing in this query takes %s", name).Hint = "remove it; it applies to " + takers[name]
	}
	for _, note := range result.Notes {
		q.notes = append(q.notes, q.located(note))
	}
	if q.prompt != nil {
		q.prompt.Result = result
	}
	h.owner.classes = result.Classes
	needed := leadingTo(h.owner.Node, h.added)
	parts := slices.DeleteFunc(h.added, func(d *draft) bool { return !needed[d.Node] })
	h.owner.before, q.parts = parts[:len(parts)-1], nil
	for _, d := range parts {
		if d.part != nil {
			q.parts = append(q.parts, d.Node)
			q.late = append(q.late, h.lateOutputs(d)...)
		}
	}
}

// Input implements sql.Host.
func (h *sqlHost) Input(s *syntax.Source) (sql.Output, error) {
	q := h.owner.query
	e, at := q.inputs[s], q.locate(s.From)
	if !s.Quoted {
		e.Port = spelling(e.Port, e.From.Ports)
	}
	edges := h.partEdges(e, at)
	if edges == nil {
		return sql.Output{}, errReported
	}
	name := edges[0].String()
	if read, known := h.outputs[name]; known || q.prompt == nil {
		return h.output(name, cmp.Or(read, edges[0]), at)
	}
	steps, last, ok := h.then(edges[0], at)
	if !ok {
		return sql.Output{}, errReported
	}
	h.added = append(h.added, steps...)
	return h.output(name, last, at)
}

// Add implements sql.Host.
func (h *sqlHost) Add(p sql.Part) (sql.Output, error) { return h.add(Operator, p) }

// OneRow implements sql.Host.
func (h *sqlHost) OneRow(name string) (sql.Output, error) {
	column := sql.Mapping{{Key: "name", Value: oneRowColumn}, {Key: "kind", Value: "sequence"}}
	config := sql.Mapping{{Key: "rows", Value: "1"}, {Key: "fields", Value: sql.List{column}}}
	p := sql.Part{Name: name, Verb: "generate", Config: config}
	if h.owner.Was != "" {
		p.Was = h.owner.Was + strings.TrimPrefix(name, h.owner.Name)
	}
	return h.add(Source, p)
}

func (h *sqlHost) add(k Kind, p sql.Part) (sql.Output, error) {
	d, before := h.draft(k, p), h.count
	v, ok := h.catalog.verb(k, p.Verb)
	if !ok {
		h.errorf(d.verbPos, "unknown-key", "this query needs the %s type %s, which is not registered", k, p.Verb).Hint = importHint(k)
		return sql.Output{}, errReported
	}
	d.Config = h.config(v.fields, h.tree(d.part.Config, d.part.Span), d.verbPos, d.Verb)
	for i, name := range p.From {
		if i == 0 || d.part.inputs != nil {
			d.Inputs = append(d.Inputs, nil)
		}
		last := len(d.Inputs) - 1
		d.Inputs[last] = append(d.Inputs[last], h.outputs[name])
	}
	if h.count == before {
		h.planVerb(d)
	}
	if h.count != before {
		return sql.Output{}, errReported
	}
	return h.output(d.Name, Edge{From: d.Node}, d.verbPos)
}

// A queryPart is what a node has been lowered to.
type queryPart struct {
	sql.Part
	inputs []string // the names of the verb's inputs; nil if it has one
}

// draft adds the node of a part, with the keys that it inherits.
func (h *sqlHost) draft(k Kind, p sql.Part) *draft {
	d, owner := h.owner, h.owner
	q := owner.query
	if p.Name != owner.Name {
		d = &draft{Node: &Node{Name: p.Name, Was: p.Was, Kind: k, Pos: owner.Pos, query: q}, own: owner.own, ownPos: owner.ownPos}
	}
	d.Verb, d.Inputs = p.Verb, nil
	d.verbPos = q.locate(p.Span.From)
	d.fromPos = d.verbPos
	d.part = &queryPart{Part: p}
	if s, ok := h.catalog.Operators.Lookup(p.Verb); ok && k == Operator {
		d.part.inputs, d.Parallelism = s.Inputs, owner.Parallelism
	}
	h.byName[d.Name] = d
	h.added, q.parts = append(h.added, d), append(q.parts, d.Node)
	return d
}

// tree returns a value as if the file had it. What has no origin of its own is at the clause.
func (h *sqlHost) tree(v sql.Value, clause syntax.Span) *tree {
	t := &tree{pos: h.owner.query.locate(clause.From)}
	switch v := v.(type) {
	case nil:
	case string:
		return h.scalar(translate.Text{Code: v}, clause)
	case translate.Text:
		return h.scalar(v, clause)
	case sql.List:
		t.shape = isList
		for _, item := range v {
			t.items = append(t.items, h.tree(item, clause))
		}
	case sql.Mapping:
		t.shape = isMapping
		for _, e := range v {
			if e.Value != nil {
				value := h.tree(e.Value, clause)
				t.entries = append(t.entries, member{e.Key, value.pos, value})
			}
		}
	default:
		panic(fmt.Sprintf("dsl: a part has a value of type %T", v))
	}
	return t
}

func (h *sqlHost) scalar(text translate.Text, clause syntax.Span) *tree {
	q, whole := h.owner.query, spanOf(text, clause)
	t := &tree{shape: isScalar, pos: q.locate(whole.From), text: text.Code, source: text.Shown, lowered: true}
	t.locate = func(offset int) spec.Pos {
		for _, o := range text.Origins {
			if o.From <= offset && offset < o.To {
				return q.locate(o.SQL.From)
			}
		}
		return t.pos
	}
	if text.Derived { // it may no longer contain the variable's value as such
		t.source = q.statement.Quote(whole)
		for code, at := range origins(text) {
			if written := q.statement.Quote(at); strings.Contains(written, "${") && len(code) >= minRedactedLen {
				h.hidden.add(code, written)
			}
		}
	}
	if len(t.text) >= minRedactedLen {
		h.hidden.add(t.text, cmp.Or(t.source, t.text))
	}
	return t
}

// output describes the rows on an edge, and lets later parts read them by a name.
func (h *sqlHost) output(name string, e Edge, at spec.Pos) (sql.Output, error) {
	rows, ok := h.arriving(&draft{fromPos: at}, e)
	if !ok {
		return sql.Output{}, errReported
	}
	h.outputs[name] = e
	time := h.exactTimeOn(e)
	return sql.Output{
		Name: name, Schema: rows.schema, Table: rows.table, EventTime: rows.eventTime, TimeColumn: time.column, Windows: time.grid,
		Bounded: !slices.ContainsFunc(sourcesOf(e.From), func(n *Node) bool { return !n.Source.Bounded }),
		Dated:   slices.ContainsFunc(sourcesOf(e.From), func(n *Node) bool { return n.EventTime != nil }),
		Lookup:  e.From.Op != nil && e.From.Op.Lookup,
		Classes: h.classesOn(e),
	}, nil
}

// insertParts puts the parts of each query before its last one, and their sources behind those of the file.
func (r *reader) insertParts() {
	var drafts []*draft
	for _, d := range r.drafts {
		drafts = append(append(drafts, d.before...), d)
	}
	slices.SortStableFunc(drafts, func(a, b *draft) int { return cmp.Compare(a.Kind, b.Kind) })
	r.drafts = drafts
}
