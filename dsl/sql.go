package dsl

import (
	"cmp"
	_ "embed"
	"errors"
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/sql"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/operators/spec"
)

const (
	sqlVerb = "sql"
	// partSeparator follows the name of a query in those of its parts.
	partSeparator = "__"
	// maxQueryName leaves room for the rest of a part's name.
	maxQueryName = 48
)

//go:embed sql.md
var sqlDoc string

// sqlSpec declares the operator type. It is in no registry, since it has no Plan.
var sqlSpec = verb{
	summary: "Runs a `SELECT` over streams and tables, and keeps its result current.",
	doc:     sqlDoc,
	fields: []spec.Field{
		{Name: "query", Type: spec.String, Primary: true, Required: true, Example: "SELECT ad FROM clicks", Doc: "the `SELECT`"},
		{Name: "lateness", Type: spec.Duration, Min: "0s", Doc: "how long windows and joins by time wait for rows, in event time"},
		{Name: "emit", Type: spec.Enum, Values: []string{"on_close", "on_change"}, Doc: "when windows emit results, as in `aggregate`"},
		{Name: "expire", Type: spec.Duration, Values: []string{never}, Min: "1ms", Doc: "[forgets a key](../guide/state.md#expiry) that has had no row for this long, in event time"},
		{Name: "keep_rows", Type: spec.Boolean, Default: "false", Doc: "permits storing every row of a stream that does not end, as a `JOIN` without time bounds must"},
	},
	example: `per_ad:
  sql: |
    SELECT ad, window_start, count(*) AS n
    FROM tumble(clicks, at, INTERVAL '1 minute')
    GROUP BY ad, window_start`,
}

// A query is an sql operator. It is read in two phases:
//
//  1. It is parsed with the other keys of its node. That yields its inputs, by which the nodes are sorted.
//  2. When its turn comes to be planned, it is lowered to parts; see sqlHost. Its own node becomes the last part.
type query struct {
	name      string
	config    spec.Config
	statement *syntax.Statement
	locate    func(offset int) spec.Pos
	prompt    *sql.Prompt // nil in a file
	inputs    map[*syntax.Source]Edge

	parts   []*Node
	late    []Edge // the side outputs of its parts that can have late rows
	notes   spec.Errors
	wording func() *strings.Replacer // turns generated text into SQL
}

// isSQL reports whether a verb is the built-in sql. A program's own operator of that name goes first.
func (c Catalog) isSQL(k Kind, verb string) bool {
	if k != Operator || verb != sqlVerb {
		return false
	}
	_, own := c.Operators.Lookup(verb)
	return !own
}

// isQuery reports whether a node is an sql operator, or the last part that it has become.
func (n *Node) isQuery() bool { return n.query != nil && n.Name == n.query.name }

// parseQuery reads the query of the node t, whose Config is valid.
func (r *reader) parseQuery(d *draft, t *tree) {
	if from := t.get("from"); from != nil {
		r.errorf(from.pos, "unknown-key", "an sql operator has no from").Hint = "remove it; the query's FROM names its inputs"
	}
	if len(d.Name) > maxQueryName {
		r.errorf(d.Pos, "name", "the name of an sql operator can have at most %d characters", maxQueryName).Hint = "shorten it; the names of its parts begin with it"
	}
	text := queryText(t.get(sqlVerb))
	q := d.query
	q.config, q.locate = d.Config, text.locate
	if text.source != "" {
		q.locate = text.sourceAt
	}
	statement, err := syntax.Parse(cmp.Or(text.source, text.text), func(piece string) (string, error) { return r.expand(text, piece), nil })
	if err != nil {
		r.reportQueryError(d, err)
		return
	}
	q.statement = statement
}

// queryText returns the SELECT in the value of the verb.
func queryText(options *tree) *tree { return cmp.Or(options.get("query"), options) }

// expand replaces the variables in a piece of a scalar's source. It conceals the whole piece, since a value may be no word of it.
func (f *file) expand(t *tree, piece string) string {
	secret := false
	text := variableForm.ReplaceAllStringFunc(piece, func(form string) string {
		for _, v := range t.variables {
			if written := t.source[v.from:v.to]; form == written || form == strings.ReplaceAll(written, "''", "'") {
				secret = secret || v.set
				return v.value
			}
		}
		return form
	})
	if secret {
		f.hidden.add(text, piece)
	}
	return text
}

// addPrompt adds the query of a ParseUpTo, if it has one. Its positions are offsets, as if it were one line.
func (r *reader) addPrompt(p *pipelinePart) {
	if !p.hasPrompt() {
		return
	}
	q := &query{name: p.From, statement: p.SQL.Statement, prompt: p.SQL}
	q.locate = func(offset int) spec.Pos { return spec.Pos{File: p.From, Line: 1, Col: offset + 1} }
	d := &draft{Node: &Node{Name: p.From, Kind: Operator, Verb: sqlVerb, Pos: q.locate(0), query: q}, verbPos: q.locate(0)}
	r.drafts = append(r.drafts, d)
	r.byName[d.Name] = d
}

func (p *pipelinePart) hasPrompt() bool { return p != nil && p.SQL != nil }

// checkPartNames rejects the names that are reserved for the parts of queries.
func (r *reader) checkPartNames() {
	for _, d := range r.drafts {
		if owner := r.queryOf(d.Name); owner != nil && d.Kind != Sink && d.shown() == d.Name {
			r.errorf(d.Pos, "name", "names that begin with %s%s are reserved for the parts of that query", owner.Name, partSeparator).Hint = "choose another name"
			owner.broken = true
		}
	}
}

// queryOf returns the sql operator that could have a part of this name, or nil.
func (r *reader) queryOf(part string) *draft {
	for i := range part {
		if !strings.HasPrefix(part[i:], partSeparator) {
			continue
		}
		if d := r.byName[part[:i]]; d != nil && d.isQuery() {
			return d
		}
	}
	return nil
}

func (r *reader) reportQueryError(d *draft, err error) {
	e, ok := errors.AsType[*syntax.Error](err)
	if !ok {
		e = &syntax.Error{Rule: "plan", Msg: fmt.Sprintf("%s: %v", d.Name, err)}
	}
	if d.query.prompt != nil && r.catalog.part.err == nil {
		r.catalog.part.err = e
	}
	located := d.query.located(e)
	located.Hint = r.hidden.hide(located.Hint, minRedactedLen)
	r.report(located)
}

func (q *query) located(e *syntax.Error) *spec.Error {
	return &spec.Error{Pos: q.locate(e.From), Rule: e.Rule, Msg: e.Msg, Hint: e.Hint}
}

// markParts sets PartOf, also on the implicit operators that serve a part.
func (r *reader) markParts() {
	for _, d := range r.drafts {
		name, _, _ := strings.Cut(d.Name, ".")
		if served := r.byName[name]; d.Kind != Sink && served != nil && served.query != nil {
			d.query, d.part = served.query, served.part
			d.PartOf = d.query.name
		}
	}
}
