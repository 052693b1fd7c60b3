package query

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/preview"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// Table describes rows that can be read by key. Callers share its slices, and must not modify them.
type Table struct {
	Name string                 // the name of a source, an operator, a port or a sink
	Key  []monitor.SampleColumn // the columns that Get takes; none if all rows have one key
	// Columns omits the columns that nothing reads, where the pipeline does not store them.
	Columns []monitor.SampleColumn
	Windows bool // the rows are the current results of open windows
	Unique  bool // a key has at most one row
	// Metrics names the table's gauges for Prometheus; nil if the table cannot be scraped.
	Metrics []string
}

// The values of route.input that stand for no input of the operator.
const (
	ownRows     = -1 - iota // an operator's own results
	shownState              // operator.State.Shown
	storedState             // operator.State.Stored
)

// route is the path from the operator that stores a table's rows to the port that the user has named. A read repeats the
// stateless operators on that path.
type route struct {
	store   *dsl.Node
	input   int        // the input of store whose table it holds, or one of the constants above
	steps   []dsl.Edge // the stateless operators on the way, each with the port that the rows leave by
	schema  *columnar.Schema
	key     []string
	stored  map[string]bool // the columns that no step has computed
	windows bool
	unique  bool
}

// table is a Table, and how to read it.
type table struct {
	Table
	route
	edge  dsl.Edge // the edge that carries the rows
	shown []int    // the columns of schema that are in Table.Columns
}

// catalog maps each name in a pipeline file to a readable table, or to the reason why it cannot be read.
type catalog struct {
	graph      *dsl.Graph
	held       map[plan.Port]route // ports whose rows a downstream operator stores
	list       []Table
	tables     map[string]*table
	unreadable map[string]*TableError
}

func newCatalog(g *dsl.Graph) *catalog {
	c := &catalog{graph: g, held: map[plan.Port]route{}, tables: map[string]*table{}, unreadable: map[string]*TableError{}}
	for _, n := range g.Nodes {
		c.addHeld(n)
	}
	unused := preview.FindUnused(g)
	names, edges := namesOf(g)
	for _, name := range names {
		if e := edges[name][0]; e.From != nil && name == e.From.Name && c.addState(e) {
			continue
		}
		if r, why := c.routeOf(name, edges[name]); why != "" {
			c.unreadable[name] = errorf(ErrNotReadable, name, "%s cannot be read by key: %s", name, why)
		} else {
			c.add(name, edges[name][0], r, unused)
		}
	}
	for name, refusal := range c.unreadable {
		if refusal.Suggestions = c.readableDownstream(edges[name][0].From); refusal.Suggestions == nil {
			refusal.Suggestions = c.readableUpstream(edges[name])
		}
	}
	return c
}

// namesOf returns the names in a pipeline file, and the edges that carry the rows of each. If a sink has the name of a
// source or an operator, the name stands for that source or operator.
func namesOf(g *dsl.Graph) (names []string, edges map[string][]dsl.Edge) {
	edges = map[string][]dsl.Edge{}
	for _, n := range g.Nodes {
		for _, e := range namedEdges(n) {
			if edges[e.String()] == nil {
				names = append(names, e.String())
			}
			edges[e.String()] = []dsl.Edge{e} // a source's table operator replaces the source
		}
	}
	for _, n := range g.Nodes {
		if n.Kind == dsl.Sink && edges[n.Name] == nil {
			names, edges[n.Name] = append(names, n.Name), n.Inputs[0]
		}
	}
	return names, edges
}

// namedEdges returns the ports of a node that a pipeline file can name.
func namedEdges(n *dsl.Node) []dsl.Edge {
	main := dsl.Edge{From: n}
	if n.Kind == dsl.Sink || strings.Contains(main.String(), ".") { // the name of an inserted operator
		return nil
	}
	edges := []dsl.Edge{main}
	if n.Kind == dsl.Operator {
		for _, port := range slices.Sorted(maps.Keys(n.Op.Ports)) {
			edges = append(edges, dsl.Edge{From: n, Port: port})
		}
	}
	return edges
}

// addHeld records the tables of sources that an operator stores.
func (c *catalog) addHeld(n *dsl.Node) {
	for i, edges := range n.Inputs {
		port := plan.PortOf(edges[0])
		if _, known := c.held[port]; !known && n.ChangeSource(i) != nil && plan.Implements[operator.TableHolder](n) {
			c.held[port] = newRoute(n, i, edges[0].Schema(), n.Op.Key[i])
		}
	}
}

// addState adds the state tables of a Go program's operator, and reports whether e leaves such an operator. Only the
// operator's own name stands for its state: the nodes downstream have its results.
func (c *catalog) addState(e dsl.Edge) bool {
	n := e.From
	if n.Kind != dsl.Operator || !plan.Keyed(n) {
		return false
	}
	holder, is := plan.As[operator.StateHolder](n)
	if !is || holder.State() == nil {
		return false
	}
	state := holder.State()
	c.list = append(c.list, c.put(n.Name, e, newRoute(n, shownState, state.Shown, n.Op.Key[0]), nil))
	c.put(n.Name+operator.StoredSuffix, e, newRoute(n, storedState, state.Stored, n.Op.Key[0]), nil)
	return true
}

func newRoute(store *dsl.Node, input int, schema *columnar.Schema, key []string) route {
	r := route{store: store, input: input, schema: schema, key: key, stored: map[string]bool{}, unique: true}
	for _, name := range schema.Names() {
		r.stored[name] = true
	}
	return r
}

// routeOf returns the route to the input of the node named reader, or the reason why there is none.
func (c *catalog) routeOf(reader string, inputs []dsl.Edge) (r route, why string) {
	e := inputs[0]
	if len(inputs) > 1 {
		return r, reader + " merges several inputs"
	}
	if plan.CarriesRejected(e) {
		return r, "rows that failed or were late are not stored"
	}
	if r, ok := c.held[plan.PortOf(e)]; ok {
		return r, ""
	}
	switch n := e.From; {
	case n.Kind == dsl.Source && slices.ContainsFunc(c.graph.Nodes, func(o *dsl.Node) bool { return o.ReadsChanges(n) }):
		return r, fmt.Sprintf("the table %s is stored only as it reaches a join", e)
	case n.Kind == dsl.Source:
		return r, fmt.Sprintf("%s is a stream, whose rows are not stored; a table operator keeps the latest row of each key", e)
	case n.Op.Regroups:
		return c.routeOf(n.Name, n.Inputs[0])
	case plan.Keyed(n):
		return keyedRoute(e)
	case n.Op.OnlyPorts && e.Port == plan.MainPort:
		return r, fmt.Sprintf("%s emits only to its side outputs", e)
	}
	if r, why = c.routeOf(e.From.Name, e.From.Inputs[0]); why != "" {
		return r, why
	}
	return r.through(e)
}

// keyedRoute returns the route to a port of a keyed operator.
func keyedRoute(e dsl.Edge) (r route, why string) {
	n := e.From
	if e.Port != plan.MainPort || !plan.Implements[operators.KeyReader](n) {
		return r, fmt.Sprintf("%s (%s) does not keep its results", e, n.Verb)
	}
	r = newRoute(n, ownRows, n.Schema, n.Op.Key[0])
	for _, name := range r.key {
		if !r.stored[name] {
			return r, fmt.Sprintf("%s does not emit its key column %s", e, name)
		}
	}
	r.windows = n.Op.Timing != nil || n.ByWindow.Forgets()
	r.unique = n.Table != nil && n.Table.Key != nil && !slices.ContainsFunc(n.Table.Key, func(name string) bool { return !slices.Contains(r.key, name) })
	return r, ""
}

// through extends the route by the stateless operator that e leaves.
func (r route) through(e dsl.Edge) (next route, why string) {
	n := e.From
	if len(n.Inputs) > 1 {
		return r, fmt.Sprintf("%s has several inputs", e)
	}
	next = r
	next.steps = append(slices.Clone(r.steps), e)
	next.schema = e.Schema()
	next.key = nil
	next.stored = map[string]bool{}
	next.unique = r.unique && (n.Op.InPlace || n.Op.PassesThrough)
	copies := map[string]string{} // by input column, the output column that copies it
	for _, col := range next.schema.Columns {
		from := col.Name // an operator that declares nothing is assumed only to add columns
		if len(n.Op.Through) > 0 {
			from = n.Op.Through[0][col.Name]
		}
		at := r.schema.Index(from)
		if at < 0 || !r.schema.Columns[at].Type.SameValues(col.Type) {
			continue
		}
		next.stored[col.Name] = r.stored[from]
		if copies[from] == "" || col.Name == from {
			copies[from] = col.Name
		}
	}
	for _, name := range r.key {
		if copies[name] == "" {
			return r, fmt.Sprintf("%s drops or changes the key column %s", e, name)
		}
		next.key = append(next.key, copies[name])
	}
	return next, ""
}

func (c *catalog) add(name string, e dsl.Edge, r route, unused preview.Unused) {
	t := c.put(name, e, r, unused.On(e))
	if query := e.From.PartOf; query == "" || !strings.HasPrefix(name, query+"__") { // the parts of a query are not listed, since their columns are generated
		c.list = append(c.list, t)
	}
}

// put makes a table readable, without its pruned columns.
func (c *catalog) put(name string, e dsl.Edge, r route, pruned map[string]bool) Table {
	t := &table{Table: Table{Name: name, Windows: r.windows, Unique: r.unique}, route: r, edge: e}
	describe := func(col columnar.Column) monitor.SampleColumn {
		return monitor.SampleColumn{Name: col.Name, Type: col.Type.String()}
	}
	for _, name := range r.key {
		t.Key = append(t.Key, describe(r.schema.Columns[r.schema.Index(name)]))
	}
	for i, col := range r.schema.Columns {
		if !pruned[col.Name] {
			t.shown, t.Columns = append(t.shown, i), append(t.Columns, describe(col))
		}
	}
	if g, err := gaugesOf(c.graph.Name, t); err == nil {
		t.Metrics = g.names
	}
	c.tables[name] = t
	return t.Table
}

// readableUpstream returns the nearest readable tables from which stateless operators lead to the edges.
func (c *catalog) readableUpstream(edges []dsl.Edge) (names []string) {
	for _, e := range edges {
		switch {
		case plan.CarriesRejected(e):
		case c.tables[e.String()] != nil:
			names = append(names, e.String())
		case e.From.Kind == dsl.Operator && (!plan.Keyed(e.From) || e.From.Op.Regroups):
			names = append(names, c.readableUpstream(slices.Concat(e.From.Inputs...))...)
		}
	}
	return names
}

// readableDownstream returns the readable tables that stateless operators compute from the rows of n,
// or that leave it by a port.
func (c *catalog) readableDownstream(n *dsl.Node) (names []string) {
	for _, t := range c.list {
		if e := c.tables[t.Name].edge; e.String() == t.Name && (e.From == n || plan.PathTo(e).Origin == n) {
			names = append(names, t.Name)
		}
	}
	return names
}

// find returns the table with a name, or a *TableError.
func (c *catalog) find(name string) (*table, error) {
	if t := c.tables[name]; t != nil {
		return t, nil
	}
	var all []string
	for _, t := range c.list {
		all = append(all, t.Name)
	}
	e := errorf(ErrUnknownTable, name, "pipeline %s has no table %q", c.graph.Name, name)
	if refusal := c.unreadable[name]; refusal != nil {
		*e = *refusal
		if len(e.Suggestions) > 0 {
			e.Message += "; read " + strings.Join(e.Suggestions, " or ")
			return nil, e
		}
	} else if near := spec.Nearest(name, all); near != "" {
		e.Message, e.Suggestions = e.Message+"; did you mean "+near+"?", []string{near}
		return nil, e
	}
	e.Suggestions = all
	if len(all) > 0 {
		e.Message += "; you can read " + strings.Join(all, ", ")
	}
	return nil, e
}
