// Package copies connects each source of many tables, which copies a database, with the sinks that write those tables.
// The source and its sinks share a dbcopy.Copy, which each reaches through a dbcopy.Link in its environment.
package copies

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/internal/contract/dbcopy"
)

// Set holds the links of one worker. It is immutable, and a nil Set is empty for Extend.
type Set struct {
	graph *dsl.Graph
	links []link
}

type link struct {
	node *dsl.Node
	*dbcopy.Link
}

// New returns the links of a graph. rebuild has the values of --rebuild-state, and all is set if they include "all".
func New(g *dsl.Graph, rebuild []string, all bool, env func(*dsl.Node) connectors.Env) *Set {
	s, shared := &Set{graph: g}, map[*dsl.Node]*dbcopy.Copy{}
	for _, n := range g.Nodes {
		source := SourceOf(n)
		if source == nil {
			continue
		}
		if n == source {
			shared[n] = &dbcopy.Copy{OnlySQL: true, Rebuild: TablesToRebuild(n, rebuild, all), Origin: dbcopy.OriginOf(n.Source), OriginEnv: env(n)}
		}
		l := &dbcopy.Link{Copy: shared[source], ErrorsRead: n.OnError.Action != dsl.Fail, Logger: env(n).Logger}
		if n.Kind == dsl.Sink {
			l.Sinks = append(l.Sinks, l)
			l.OnlySQL = l.OnlySQL && dbcopy.WritesSQL(n.Sink)
			l.TakesOver = slices.Contains(rebuild, n.Name) // this overwrites other writers' rows, so "all" does not suffice
		} else {
			l.Source = l
		}
		s.links = append(s.links, link{n, l})
	}
	return s
}

// SourceOf returns n if it is a source of many tables, n's source if n is a sink of such a source, and otherwise nil.
func SourceOf(n *dsl.Node) *dsl.Node {
	if n.Kind == dsl.Sink && n.Schema == dbcopy.Schema {
		n = n.Inputs[0][0].From
	}
	if dbcopy.OriginOf(n.Source) == nil {
		return nil
	}
	return n
}

// TablesToRebuild returns the tables of a source that --rebuild-state names, as for dbcopy.Copy.Rebuild: "" stands for all
// tables. The arguments rebuild and all are as for New.
func TablesToRebuild(source *dsl.Node, rebuild []string, all bool) (tables []string) {
	for _, name := range rebuild {
		if table, ok := strings.CutPrefix(name, source.Name+"."); ok && table != "" {
			tables = append(tables, table)
		}
	}
	if all || slices.Contains(rebuild, source.Name) {
		tables = append(tables, "")
	}
	return tables
}

// Extend adds a node's link to its environment, if it has one.
func (s *Set) Extend(n *dsl.Node, env connectors.Env) connectors.Env {
	if s == nil {
		return env
	}
	for _, l := range s.links {
		if l.node.Kind == n.Kind && l.node.Name == n.Name {
			return env.WithService(l.Link)
		}
	}
	return env
}

// Compare adds the SQL sinks to the dbcopy.Comparison among the environment's services, if there is such a service.
// Call it before any connector is opened.
func (s *Set) Compare() {
	for _, l := range s.links {
		if c, ok := connectors.Service[*dbcopy.Comparison](l.OriginEnv); ok && l.node.Kind == dsl.Sink && dbcopy.WritesSQL(l.node.Sink) {
			c.Add(l.node.Name, l.Link)
		}
	}
}

// Suspended returns the tables that any source or sink has suspended.
func (s *Set) Suspended() (all []monitor.SuspendedTable) {
	for _, l := range s.links {
		for _, t := range l.Report().Suspended {
			if t.Retrying {
				t.Fix = "wait for the snapshot with which the sink is trying again"
			}
			all = append(all, monitor.SuspendedTable{
				Node: l.node.Name, NodeKind: l.node.Kind, Table: dbcopy.Display(t.Schema, t.Name), Reason: s.graph.Hide(t.Reason), Fix: s.graph.Hide(t.Fix),
			})
		}
	}
	return all
}
