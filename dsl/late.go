package dsl

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/kafka/topicname"
)

// LateAction is what happens to a late row whose late port has no reader.
type LateAction uint8

// The actions for late rows.
const (
	KeepLate  LateAction = iota // write it to the pipeline's topic of late rows
	RouteLate                   // send it to the error port
	DropLate                    // count it and continue
)

// lateAction returns the action of an operator with the policy p. A row beyond a stated bound has not failed, so the policy
// `fail` does not apply to it.
func lateAction(p Policy, errorsRead bool) LateAction {
	switch {
	case p.Action == Drop:
		return DropLate
	case errorsRead:
		return RouteLate
	}
	return KeepLate
}

// StatesLateness reports whether an operator with Timing has a bound of its own, which can be 0s.
func (n *Node) StatesLateness() bool {
	return n.Op.Timing.Lateness > 0 || n.Config.Values["lateness"].Set || windowOf(n)["lateness"].Set
}

// describeLateRows says where an operator's late rows go. It returns "" if the operator decides on none.
func describeLateRows(g *Graph, n *Node) string {
	isTimed := func(s *Node) bool { return s.EventTime != nil && !s.EventTime.Arrival }
	if !n.DecidesLate || !slices.ContainsFunc(sourcesOf(n), isTimed) {
		return ""
	}
	var read []string
	others := false
	for _, ports := range n.LatePorts {
		i := slices.IndexFunc(ports, func(port string) bool { return g.reads(Edge{From: n, Port: port}) })
		if i >= 0 {
			read = append(read, "go to "+n.Name+"."+ports[i])
		}
		others = others || i < 0 && ports != nil
	}
	if others {
		read = append(read, describeLateAction(g, n))
	}
	return strings.Join(slices.Compact(read), "; others ")
}

func describeLateAction(g *Graph, n *Node) string {
	text := "are kept in topic " + g.show(g.Name) + topicname.LateSuffix + ", or stop a run that keeps no log"
	switch n.OnLate {
	case DropLate:
		return "are dropped by on_error"
	case RouteLate:
		text = "go to the error output"
	}
	lacksBound := func(s *Node) bool {
		return s.EventTime != nil && !s.EventTime.Stated && !s.EventTime.Arrival && s.Table == nil
	}
	if !n.StatesLateness() && slices.ContainsFunc(sourcesOf(n), lacksBound) {
		text = "fail, since no out_of_order is stated; behind a pipeline that states one, they " + text
	}
	return text
}

// reads reports whether some node has e as an input.
func (g *Graph) reads(e Edge) bool {
	return slices.ContainsFunc(g.Nodes, func(n *Node) bool { return slices.Contains(slices.Concat(n.Inputs...), e) })
}
