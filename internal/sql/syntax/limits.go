package syntax

// The limits let later passes recurse over a tree without checks of their own.
const (
	maxBytes = 1 << 20
	// maxDepth counts the levels of the tree. Each link in a chain of operators, joins or unions is one, except for AND and OR.
	maxDepth = 1000
	// maxNodes counts a shared subtree, such as a named window, each time that it is used.
	maxNodes = 1_000_000
	// maxNames bounds the queries of WITH in one scope, the windows of WINDOW, and the keys of a grouping set.
	maxNames = 1000
	// maxGroupingSets allows a CUBE of eight keys. Each set becomes an operator.
	maxGroupingSets = 256
)

// limit fails if n exceeds most.
func limit(at Span, n, most int, what string) {
	if n > most {
		panic(Errorf(at, "too-large", "the query has more than %d %s", most, what).WithHint("split it into several queries"))
	}
}

func limitDepth(at Span, depth int) {
	limit(at, depth, maxDepth, "levels of nested or chained expressions, joins and queries")
}

// A measure checks the depth and size of a finished tree, since the parser builds chains without recursion.
// It is also the walk of Statement.Rewrite.
type measure struct {
	nodes    int
	rewriter Rewriter         // can be nil
	sources  map[*Source]bool // if not nil, it gets those that the tree has
}

func (m *measure) node(at Span, depth int) {
	m.nodes++
	limitDepth(at, depth)
	limit(at, m.nodes, maxNodes, "terms")
}

func (m *measure) query(q *Query, depth int) {
	if q == nil {
		return
	}
	m.node(q.Span, depth)
	if m.rewriter != nil {
		m.rewriter.Query(q)
	}
	depth++
	for _, cte := range q.With {
		m.query(cte.Query, depth)
	}
	if s := q.Select; s != nil {
		m.exprs(depth, s.DistinctOn...)
		for _, item := range s.Items {
			m.exprs(depth, item.Expr)
		}
		m.table(s.From, depth)
		for _, set := range s.GroupBy {
			m.exprs(depth, set...)
		}
		m.exprs(depth, s.Where, s.Having, s.Qualify)
	}
	if q.Set != nil {
		m.query(q.Set.Left, depth)
		m.query(q.Set.Right, depth)
	}
	for _, row := range q.Values {
		m.exprs(depth, row...)
	}
	m.query(q.Nested, depth)
	m.orders(q.OrderBy, depth)
	m.exprs(depth, q.Limit, q.Offset)
}

func (m *measure) table(t *Table, depth int) {
	if t == nil {
		return
	}
	m.node(t.Span, depth)
	if m.rewriter != nil {
		m.rewriter.Table(t)
	}
	if m.sources != nil {
		m.sources[t.Source] = true
	}
	depth++
	m.query(t.Query, depth)
	m.exprs(depth, t.Func, t.AsOf)
	if j := t.Join; j != nil {
		m.table(j.Left, depth)
		m.table(j.Right, depth)
		m.exprs(depth, j.On)
	}
	if w := t.Windows; w != nil {
		m.table(w.Input, depth)
		m.exprs(depth, w.PartitionBy...)
		m.exprs(depth, w.Lengths...)
	}
}

func (m *measure) exprs(depth int, exprs ...*Expr) {
	for _, e := range exprs {
		if e == nil {
			continue
		}
		m.node(e.Span, depth)
		m.exprs(depth+1, e.Args...)
		m.exprs(depth+1, e.Filter)
		m.query(e.Query, depth+1)
		m.orders(e.OrderBy, depth+1)
		if o := e.Over; o != nil {
			m.exprs(depth+1, o.PartitionBy...)
			m.orders(o.OrderBy, depth+1)
			m.exprs(depth+1, o.Frame.Start.Offset, o.Frame.End.Offset)
		}
		if m.rewriter != nil {
			m.rewriter.Expr(e)
		}
	}
}

func (m *measure) orders(orders []Order, depth int) {
	for _, o := range orders {
		m.exprs(depth, o.Expr)
	}
}
