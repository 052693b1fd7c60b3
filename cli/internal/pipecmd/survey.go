package pipecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/cli/internal/scaffold"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/operators/spec"
)

// surveyTimeout bounds the look at the tables of a file's databases.
const surveyTimeout = 30 * time.Second

// surveyTables lists what the sources of many tables would copy and leave out, and warns of what would be suspended.
// copies are the topics that the tables would be copied to.
func surveyTables(ctx context.Context, g *dsl.Graph) (lines, copies []string, warnings spec.Errors) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	for _, n := range g.Nodes {
		origin := dbcopy.OriginOf(n.Source)
		if origin == nil {
			continue
		}
		survey, err := origin.Survey(ctx, connectors.Env{Pipeline: g.Name, Node: n.Name})
		if err != nil { // the source's check reports it
			continue
		}
		lines = append(lines, fmt.Sprintf("source %s matches %s:", n.Name, term.Plural(len(survey.Tables), "table", "tables")))
		for _, t := range survey.Tables {
			lines = append(lines, "  "+describeSurveyed(t))
			suspensions := suspensionsOf(g, n, t)
			if !t.Excluded && suspensions == nil {
				copies = append(copies, topicsOf(g, n, t)...)
			}
			for _, s := range suspensions {
				w := spec.Errorf(n.Pos, "suspended", "table %s would be suspended: %s", dbcopy.Display(t.Schema, t.Name), g.Hide(s.Reason))
				w.Hint = g.Hide(s.Fix)
				warnings = append(warnings, w)
			}
		}
		for _, pattern := range survey.Unmatched {
			lines = append(lines, fmt.Sprintf("  note: exclude_columns %q matches no column at present; check its spelling", g.Hide(pattern)))
		}
	}
	return lines, copies, warnings
}

// topicsOf returns the topics that the sinks of a source copy a table to.
func topicsOf(g *dsl.Graph, source *dsl.Node, t dbcopy.Surveyed) (topics []string) {
	for _, c := range outputs.Of(g).Copies {
		reads := func(n *dsl.Node) bool { return n.Kind == dsl.Sink && n.Name == c.Name && n.Inputs[0][0].From == source }
		if topic := c.Topics.Of(t.Schema, t.Name); c.Topics.Has(topic) && slices.ContainsFunc(g.Nodes, reads) {
			topics = append(topics, topic)
		}
	}
	return topics
}

func describeSurveyed(t dbcopy.Surveyed) string {
	name := dbcopy.Display(t.Schema, t.Name)
	switch {
	case t.Excluded:
		return "left out   " + name
	case t.Reason != "":
		return "suspended  " + name
	case len(t.ExcludedColumns) == 0:
		return "copied     " + name
	}
	var columns []string
	for _, column := range t.ExcludedColumns {
		columns = append(columns, dbcopy.Display(column))
	}
	return "copied     " + name + ", without " + strings.Join(columns, ", ")
}

// suspensionsOf returns why a source or its sinks would suspend a table, as far as the source can tell.
func suspensionsOf(g *dsl.Graph, source *dsl.Node, t dbcopy.Surveyed) (all []dbcopy.Suspension) {
	if t.Excluded {
		return nil
	}
	if t.Reason != "" {
		return []dbcopy.Suspension{{Reason: t.Reason, Fix: t.Fix}}
	}
	for _, n := range g.Nodes {
		if len(t.Key) == 0 && n.Kind == dsl.Sink && n.Inputs[0][0] == (dsl.Edge{From: source}) && !dbcopy.WritesSQL(n.Sink) {
			all = append(all, dbcopy.Suspension{Reason: "it has no key, which sink " + n.Name + " needs", Fix: "give it a primary key, or exclude it"})
		}
	}
	return all
}

// declareTables gives each error about an undeclared table the source that declares it.
func declareTables(ctx context.Context, err error) {
	undeclared, ok := errors.AsType[*dbcopy.UndeclaredError](err)
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	for _, u := range undeclared.Tables {
		u.Error.Hint = declaration(ctx, u, undeclared.Hide)
	}
}

func declaration(ctx context.Context, u dbcopy.Undeclared, hide func(string) string) string {
	survey, err := u.Origin.Survey(ctx, connectors.Env{})
	if err != nil {
		return "could not look them up: " + hide(err.Error())
	}
	i := slices.IndexFunc(survey.Tables, func(t dbcopy.Surveyed) bool {
		return !t.Excluded && t.Name == u.Table && t.Schema == cmp.Or(u.Schema, survey.DefaultSchema)
	})
	if i < 0 {
		return "the source copies no such table"
	}
	t := survey.Tables[i]
	if len(t.Columns) == 0 {
		return hide(t.Reason + "; " + t.Fix)
	}
	return "add this line to sources, and read it by its name: " + scaffold.TableSource(u, t)
}
