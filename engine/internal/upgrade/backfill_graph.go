package upgrade

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// backfillGraph is the graph that computes the state of some operators again.
//
// It is built in two passes. The first pass (decide) goes upstream from those operators, and asks backfill_inputs.go
// where each input's rows come from, until only state and sources are left. The second pass (build) goes downstream,
// and creates the nodes. The graph shares a node with the pipeline if the node's inputs are the same, and otherwise has
// a copy. Rows from state come out of added sources.
type backfillGraph struct {
	nodes     []*dsl.Node
	operators []*dsl.Node          // the pipeline's operators whose state is computed
	lacking   map[*dsl.Node]string // by computed operator: how its input differs from a complete replay

	inputs
	listed []*dsl.Node             // kept tables whose rows a refresh needs
	read   map[dsl.Edge]bool       // the ports of the pipeline's nodes that the backfill reads
	feeds  map[*dsl.Node][]feed    // by input, for each node of the pipeline that runs
	copies map[*dsl.Node]*dsl.Node // by the pipeline's node; the copies of copyPath are only in originals
	// originals holds the pipeline's node for each copy, and for each added source that stands for a source's table.
	originals map[*dsl.Node]*dsl.Node
	added     map[*dsl.Node]*stateRows // the rows of each added source; nil if it emits none
	tables    map[*dsl.Node][]dsl.Edge // the edges that carry the rows of each listed table
}

// backfillOf returns the graph that rebuilds some operators and reloads others. A reloaded operator gets its tables
// again, but no rows of its streams. The graph also yields the rows of the listed tables, whose state is kept.
func (p *planner) backfillOf(rebuilt, reloaded []*dsl.Node, listed ...*dsl.Node) *backfillGraph {
	return newBackfillGraph(inputs{plan: p.plan, oldState: p.oldState(), rebuilt: rebuilt, reloaded: reloaded}, listed)
}

// oldState returns the stored state from which a backfill can take rows. For a rewind there is no such state, since its
// planner does not scan the changelog.
func (p *planner) oldState() oldState {
	old := oldState{p.last, &p.Recorded.Epoch, map[*dsl.Node]statelayout.Stored{}, map[*dsl.Node]bool{}, p.lacks}
	for _, f := range p.plan.Stages {
		n, as := f.Head, p.last.Names.Of(f.Head)
		if s := p.stored[as]; s != nil && s.layout != nil && !p.changelogLost() && p.past.existed(n) && !p.past.interrupted(n) {
			old.layouts[n] = *s.layout
		}
		_, stale := p.last.Verdicts.Of(n)
		stale = stale || slices.ContainsFunc(p.last.Provenance.Losses(n), func(l committed.StateLoss) bool { return !l.Final })
		old.doubted[n] = stale || p.LostRows || slices.Contains(p.Recorded.Epoch.Lacking, p.last.Names.Of(n)) || p.last.Verdicts.Outside(n).Broken
	}
	for n := range p.verdicts {
		old.doubted[n] = n.Kind == dsl.Source && n.Source.ReplaysAhead
	}
	return old
}

// avoidingReplayOf returns a graph that replays as little as it can of the given sources, because they have gaps.
// Operators then keep the rows that they have stored, although a complete replay would give other rows; see lacking.
func (g *backfillGraph) avoidingReplayOf(sources ...*dsl.Node) *backfillGraph {
	in := g.inputs
	in.sourcesWithGaps, in.snapshots = slices.Concat(in.sourcesWithGaps, sources), nil
	return newBackfillGraph(in, g.listed)
}

// withOpenOnly returns a graph in which the given operators, too, get only the open windows of their tables.
func (g *backfillGraph) withOpenOnly(operators []*dsl.Node) *backfillGraph {
	in := g.inputs
	in.openOnly, in.snapshots = union(in.openOnly, operators), nil
	return newBackfillGraph(in, g.listed)
}

// skipsFinals reports whether an operator goes without the final windows of a table.
func (g *backfillGraph) skipsFinals(n *dsl.Node) bool {
	return slices.Contains(g.openOnly, n) && slices.ContainsFunc(g.feeds[n], func(f feed) bool { return f.supply != fromUpstream })
}

func newBackfillGraph(in inputs, listed []*dsl.Node) *backfillGraph {
	g := &backfillGraph{inputs: in, operators: slices.Concat(in.rebuilt, in.reloaded), listed: listed, read: map[dsl.Edge]bool{}}
	for again := true; again; {
		again = g.decide()
	}
	g.build()
	return g
}

// decide sets g.feeds and g.read. It reports whether it must run again, because it has found something that affects
// nodes which it had already visited.
func (g *backfillGraph) decide() (again bool) {
	allErrors := g.read[dsl.Edge{}]
	g.feeds, g.read = map[*dsl.Node][]feed{}, map[dsl.Edge]bool{{}: allErrors}
	for _, table := range g.listed {
		g.need(dsl.Edge{From: table})
	}
	for _, n := range slices.Backward(g.plan.Graph.Nodes) {
		read := g.isRead(n)
		if !read && !g.computes(n) {
			continue
		}
		g.feeds[n] = []feed{}
		for i, edges := range n.Inputs {
			f := g.feedOf(n, i, read)
			g.feeds[n] = append(g.feeds[n], f)
			if f.supply == fromUpstream {
				g.need(edges...)
			}
		}
		if n.Kind == dsl.Source && n.Source.ReplaysAhead && !slices.Contains(g.snapshots, n) {
			g.snapshots, again = append(g.snapshots, n), true
		}
	}
	return again || g.read[dsl.Edge{}] != allErrors
}

// need records in g.read the edges whose upstream nodes must run, because a scan of a table cannot supply their rows.
func (g *backfillGraph) need(edges ...dsl.Edge) {
	for _, e := range edges {
		if e.From == nil {
			e.Port = ""
		}
		g.read[e] = g.read[e] || g.supplyOf(e) != fromTable
	}
}

// isRead reports whether the backfill needs rows of a node. If it reads the failed rows of all nodes, for which the
// zero Edge stands, it needs every node.
func (g *backfillGraph) isRead(n *dsl.Node) bool {
	return slices.ContainsFunc(plan.Outputs(n), func(e dsl.Edge) bool { return g.read[e] || g.read[dsl.Edge{}] })
}

// build adds the nodes. It includes all sinks, because the routing of failed rows depends on which ports are read.
func (g *backfillGraph) build() {
	g.copies, g.originals = map[*dsl.Node]*dsl.Node{}, map[*dsl.Node]*dsl.Node{}
	g.added, g.tables = map[*dsl.Node]*stateRows{}, map[*dsl.Node][]dsl.Edge{}
	g.lacking = map[*dsl.Node]string{}
	for _, n := range g.plan.Graph.Nodes {
		feeds, runs := g.feeds[n]
		var edges [][]dsl.Edge
		for i, f := range feeds {
			edges = append(edges, g.connect(n, i, f))
		}
		switch {
		case g.replaysFinals(n) && plan.DropsFinalWindows(n):
			g.copies[n] = g.addCopy(n, edges...)
			g.copies[n].Op = onlyFinals(n, firstOpen(g.last, n))
		case g.replaysFinals(n):
			g.copies[n] = g.addCopy(n, edges...)
			g.copies[n].Op = silenced(n.Op)
		case runs && !slices.EqualFunc(edges, n.Inputs, slices.Equal):
			g.copies[n] = g.addCopy(n, edges...)
		case runs || n.Kind == dsl.Sink:
			g.nodes = append(g.nodes, n)
		}
	}
	for _, table := range g.listed {
		g.tables[table] = g.edgesFor(dsl.Edge{From: table})
	}
}

// connect returns the edges of an input in the backfill.
func (g *backfillGraph) connect(n *dsl.Node, input int, f feed) []dsl.Edge {
	edges, name := n.Inputs[input], n.Name+"."+strconv.Itoa(input)
	if f.lack != "" {
		g.lacking[n] = f.lack
	}
	switch f.supply {
	case fromUpstream:
		return g.edgesFor(edges...)
	case fromHolder:
		return []dsl.Edge{g.copyPath(plan.PathTo(edges[0]), g.addChanges(name, plan.ChangesAt(n, input), f.rows))}
	case fromOpen:
		var scans []dsl.Edge
		for _, path := range plan.PathsTo(edges...) {
			scans = append(scans, g.copyPath(path, g.addScan(path.Origin)))
		}
		return scans
	case fromOwnFinal:
		path := plan.PathTo(edges[0])
		return []dsl.Edge{{From: g.addSource(name, edges[0], f.rows)}, g.copyPath(path, g.addScan(path.Origin))}
	}
	if source := plan.ChangesAt(n, input); source != nil {
		return []dsl.Edge{{From: g.addChanges(name, source, f.rows)}}
	}
	return []dsl.Edge{{From: g.addSource(name, edges[0], f.rows)}}
}

// edgesFor returns the edges of the backfill that carry the rows of the given edges of the pipeline.
func (g *backfillGraph) edgesFor(of ...dsl.Edge) (edges []dsl.Edge) {
	for _, e := range of {
		supply := g.supplyOf(e)
		if supply != fromUpstream {
			edges = append(edges, dsl.Edge{From: g.addScan(e.From)})
		}
		if supply != fromTable {
			edges = append(edges, dsl.Edge{From: g.node(e.From), Port: e.Port})
		}
	}
	return edges
}

// copyPath adds a private copy of a table's path, with from in place of the path's origin, and returns the last edge.
func (g *backfillGraph) copyPath(path plan.TablePath, from *dsl.Node) dsl.Edge {
	e := dsl.Edge{From: from}
	for _, next := range path.Edges[1:] {
		e = dsl.Edge{From: g.addCopy(next.From, []dsl.Edge{e}), Port: next.Port}
		e.From.OnError = withoutRoute(e.From.OnError)
	}
	return e
}

func (g *backfillGraph) addCopy(n *dsl.Node, inputs ...[]dsl.Edge) *dsl.Node {
	c := *n
	c.Inputs = inputs
	if route, _ := g.plan.ErrorRoute(n); !g.read[dsl.Edge{From: n, Port: plan.ErrorsPort}] && !(route.Node == nil && g.read[dsl.Edge{}]) {
		c.OnError = withoutRoute(c.OnError)
	}
	g.nodes, g.originals[&c] = append(g.nodes, &c), n
	return &c
}

// withoutRoute returns the policy of a copy whose errors nothing reads. A backfill writes no error rows.
func withoutRoute(p dsl.Policy) dsl.Policy {
	if p.Action == dsl.Route {
		p.Action = dsl.Drop
	}
	return p
}

// silenced returns a copy of the plan of a table of windows, changed to emit only final windows.
func silenced(op *operators.Plan) *operators.Plan {
	c := *op
	c.New = func() (operators.Operator, error) {
		instance, err := op.New()
		if err == nil {
			instance.(operator.Silencer).Silence()
		}
		return instance, err
	}
	return &c
}

// addScan returns the source that emits the rows in a table's state, and adds that source if the graph lacks it.
func (g *backfillGraph) addScan(table *dsl.Node) *dsl.Node {
	for source, rows := range g.added {
		if rows != nil && rows.StoredRows == nil && rows.owner == table && source.Table != nil {
			return source
		}
	}
	return g.addSource(table.Name+".rows", dsl.Edge{From: table}, scanOf(table))
}

// addSource adds a source in place of an edge.
func (g *backfillGraph) addSource(name string, e dsl.Edge, rows *stateRows) *dsl.Node {
	source := g.addRows(name, e.Schema(), rows)
	if plan.IsTable(e) {
		source.Table = e.From.Table
	}
	return source
}

// addChanges adds a source that emits stored rows in place of the changes of the pipeline's source of. These rows are
// older than any change that is still to come.
func (g *backfillGraph) addChanges(name string, of *dsl.Node, rows *stateRows) *dsl.Node {
	source := g.addRows(name, rows.schema, rows)
	g.originals[source] = of
	return source
}

func (g *backfillGraph) addRows(name string, schema *columnar.Schema, rows *stateRows) *dsl.Node {
	source := &dsl.Node{Name: name, Kind: dsl.Source, Schema: schema, Source: &connectors.SourcePlan{Schema: schema, Bounded: true}}
	g.nodes, g.added[source] = append(g.nodes, source), rows
	return source
}

// node returns the backfill's node for a node of the pipeline.
func (g *backfillGraph) node(n *dsl.Node) *dsl.Node { return cmp.Or(g.copies[n], n) }

// nodesOf returns the node of each operator. The result is never nil, which would stand for all operators.
func (g *backfillGraph) nodesOf(operators []*dsl.Node) []*dsl.Node {
	nodes := []*dsl.Node{}
	for _, n := range operators {
		nodes = append(nodes, g.node(n))
	}
	return nodes
}

// original returns the pipeline's node of which a node is a copy. Any other node is its own original.
func (g *backfillGraph) original(n *dsl.Node) *dsl.Node {
	if n == nil || n.Kind == dsl.Source {
		return n
	}
	return cmp.Or(g.originals[n], n)
}

// sources returns the sources of the pipeline that are read again.
func (g *backfillGraph) sources() []*dsl.Node {
	return slices.DeleteFunc(slices.Clone(g.nodes), func(n *dsl.Node) bool {
		_, added := g.added[n]
		return n.Kind != dsl.Source || added
	})
}

// replaysFinals reports whether an operator's state is kept, and a copy of it computes its final windows again.
func (g *backfillGraph) replaysFinals(n *dsl.Node) bool {
	main := dsl.Edge{From: n}
	return g.read[main] && g.supplyOf(main) == fromWindows
}

// keepsOnlyWinners reports whether an operator gets only the rows that it had selected under its old settings, because
// the rows that it had rejected cannot be replayed.
func (g *backfillGraph) keepsOnlyWinners(n *dsl.Node) bool {
	return slices.ContainsFunc(g.feeds[n], func(f feed) bool {
		return f.supply == fromOwnState && f.rows.Kind == operator.WinningRows && f.rows.missing == nil
	})
}

// replaysStream reports whether an operator gets a stream from upstream, and so the watermarks of a replay.
func (g *backfillGraph) replaysStream(n *dsl.Node) bool {
	for i, f := range g.feeds[n] {
		if f.supply == fromUpstream && !plan.IsTableInput(n, i) {
			return true
		}
	}
	return false
}

// waitingLookups returns the lookups that must not join any row during the backfill. The rows that wait in them have
// had no results yet, and the backfill would discard those results.
func (g *backfillGraph) waitingLookups() (lookups []*dsl.Node) {
	for n := range g.feeds {
		if plan.Keyed(n) && n.Op.Lookup && (!g.isRead(n) || g.awaitsEndFlush(n)) {
			lookups = append(lookups, g.node(n))
		}
	}
	return lookups
}

// rowsOf returns the edges of the backfill that carry the rows of e, a port of a table that is computed or listed.
func (g *backfillGraph) rowsOf(e dsl.Edge) []dsl.Edge {
	if edges := g.tables[e.From]; edges != nil && e.Port == plan.MainPort {
		return edges
	}
	return []dsl.Edge{{From: g.node(e.From), Port: e.Port}}
}
