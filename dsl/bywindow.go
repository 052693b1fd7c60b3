package dsl

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/contract/operator"
)

// ByWindow describes an operator behind `emit: on_change` that keeps the rows of each tumbling window apart. Once a
// window is final, nothing can change the operator's rows of it.
type ByWindow struct {
	// Windows lists the aggregates whose windows those are. They have the same grid.
	Windows []*Node
	// Key is the index of the window in the operator's key.
	Key int
	// KeyIsEnd is set if that has the window's end, and not its start.
	KeyIsEnd bool

	keptFor *Node // an operator downstream that holds its rows of all windows, or nil
}

// Forgets reports whether the operator drops the state of final windows. It does not if an operator downstream
// holds their rows: that one is rebuilt with it after an edit, when the input may be gone. The receiver may be nil.
func (w *ByWindow) Forgets() bool { return w != nil && w.keptFor == nil }

// WindowKey returns the column of a table's key that holds a bound of the row's window, or "".
func (n *Node) WindowKey() (column string, isEnd bool) {
	for _, role := range []timeRole{startRole, endRole} {
		if i := slices.IndexFunc(n.Table.Key, func(name string) bool { return n.finality.bounds[name] == role }); i >= 0 {
			return n.Table.Key[i], role == endRole
		}
	}
	if slices.Contains(n.Table.Key, n.Dating.Start) {
		return n.Dating.Start, false
	}
	return "", false
}

// finality describes a table whose rows stop changing when their window is final. Unlike Dating, it ends at
// an operator that mixes windows, or joins them with another table. The zero value describes any other rows.
type finality struct {
	windows []*Node
	bounds  map[string]timeRole // the columns with the window's start or end, which are never null
}

// markByWindow sets ByWindow on the operators that qualify.
func markByWindow(g *Graph) {
	for _, n := range g.Nodes {
		switch {
		case n.Table == nil || n.Kind == Source:
		case n.Kind == Sink:
			n.finality = arrivingFinality(n.Inputs[0])
		case slices.Contains(n.Dating.Windows, n) && n.Op.Timing.FirstStart != nil:
			n.finality = finality{n.Dating.Windows, n.Dating.times}
		case !isKeyed(n) || n.Op.Regroups:
			n.finality = finalityThrough(n)
		case slices.Contains([]string{"aggregate", "top", "table", "join"}, n.Verb) && !n.Op.Expires, n.Verb == "over" && canForget(n):
			n.ByWindow, n.finality = planByWindow(n)
		}
	}
	holders := map[*Node]*Node{}
	for _, n := range slices.Backward(g.Nodes) {
		holder := holders[n]
		switch {
		case n.ByWindow != nil:
			n.ByWindow.keptFor = holder
		case isKeyed(n) && n.Op.EmitsChanges:
			holder = nil
		case isKeyed(n) && !n.Op.Regroups:
			holder = n
		}
		for _, e := range slices.Concat(n.Inputs...) {
			if holder != nil && e.hasResults() {
				holders[e.From] = holder
			}
		}
	}
}

// canForget is false for a program's own operator that has replaced a built-in one.
func canForget(n *Node) bool {
	op, err := n.Op.New()
	_, forgets := op.(operator.Forgetter)
	return forgets && err == nil
}

func arrivingFinality(input []Edge) finality {
	if !input[0].hasResults() {
		return finality{}
	}
	f := input[0].From.finality
	if len(input) == 1 {
		return f
	}
	others := arrivingFinality(input[1:])
	f = finality{union(f.windows, others.windows), maps.Clone(f.bounds)}
	maps.DeleteFunc(f.bounds, func(name string, role timeRole) bool { return others.bounds[name] != role })
	return f
}

// finalityThrough returns the finality of an operator that mixes no windows.
func finalityThrough(n *Node) finality {
	f := finality{bounds: map[string]timeRole{}}
	for i, edges := range n.Inputs {
		in := arrivingFinality(edges)
		f.windows = union(f.windows, in.windows)
		for _, c := range n.Schema.Columns {
			if role := in.bounds[nameBefore(n, i, c.Name)]; role != 0 && !c.Type.Nullable {
				f.bounds[c.Name] = role
			}
		}
	}
	return f
}

// planByWindow returns zero values unless the keys of an operator's inputs, and that of its table, hold the window.
func planByWindow(n *Node) (*ByWindow, finality) {
	f := finalityThrough(n)
	otherGrid := func(w *Node) bool { return w.Op.Timing.Grid != f.windows[0].Op.Timing.Grid }
	if slices.ContainsFunc(f.windows, otherGrid) || !slices.ContainsFunc(n.Table.Key, func(name string) bool { return f.bounds[name] != 0 }) {
		return nil, finality{}
	}
	for k := range n.Op.Key[0] {
		var roles []timeRole
		for i, edges := range n.Inputs {
			roles = append(roles, arrivingFinality(edges).bounds[n.Op.Key[i][k]])
		}
		if roles[0] != 0 && slices.Min(roles) == slices.Max(roles) {
			return &ByWindow{Windows: f.windows, Key: k, KeyIsEnd: roles[0] == endRole}, f
		}
	}
	return nil, finality{}
}

// keptWindows warns about an operator whose state grows with each window of a table.
func (l *linter) keptWindows(n *Node) {
	if !isKeyed(n) || n.ByWindow.Forgets() || n.Op.Regroups || n.Op.EmitsChanges || n.Op.Expires || n.Op.ReadsClock || l.g.Bounded() {
		return
	}
	for i, edges := range n.Inputs {
		d, _ := arrivingResults(edges)
		early := slices.IndexFunc(d.Windows, func(w *Node) bool { return w.Table != nil })
		if early < 0 || !edges[0].hasResults() || edges[0].From.Table == nil {
			continue
		}
		stored := edges[0].From.Table.Key // it keeps an entry for each value of these columns
		if n.Verb == "aggregate" || stored == nil {
			stored = n.Op.Key[i]
		}
		if !slices.ContainsFunc(stored, func(name string) bool { return d.times[name] != 0 }) {
			continue
		}
		w := l.warn(n.Pos, "keeps-windows", "%s keeps the final windows of %s, so its state grows for ever", n.Name, d.Windows[early].Name)
		w.Hint = "it forgets them only if it reads nothing but tumbling windows of one size, and has window_start in its key"
		if n.ByWindow != nil {
			w.Hint = "it keeps them for " + n.ByWindow.keptFor.Name + ", which depends on its rows of all windows"
		}
		return
	}
}
