package committed

import (
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
)

// A holder is an operator that passes a stream's rows on only later, as dedup does. At any commit, the nodes behind a
// holder have got fewer rows than the nodes beside it. So an edit that moves a node behind a holder gives it the held rows
// a second time, and the opposite edit withholds them.

func isHolder(n *dsl.Node) bool {
	return n.Kind == dsl.Operator && n.Op.Holds != nil && !n.Op.Lookup && n.Table == nil
}

// nearestHolders returns the last holder on each way by which a stream reaches n. It passes over those that do not count.
func nearestHolders(n *dsl.Node, counts func(*dsl.Node) bool) (holders []*dsl.Node) {
	seen := map[*dsl.Node]bool{}
	for todo := slices.Concat(n.Inputs...); len(todo) > 0; todo = todo[1:] {
		e := todo[0]
		if e.From == nil || seen[e.From] || plan.IsTable(e) || plan.CarriesRejected(e) {
			continue
		}
		seen[e.From] = true
		if isHolder(e.From) && counts(e.From) {
			holders = append(holders, e.From)
		} else {
			todo = append(todo, slices.Concat(e.From.Inputs...)...)
		}
	}
	return holders
}

func (fp *Fingerprinter) holdersKey(n *dsl.Node) string {
	if n.Kind == dsl.Sink {
		return "sink:" + fp.names.Of(n)
	}
	return fp.names.Of(n)
}

// presentHolders returns Fingerprints.Holders.
func (fp *Fingerprinter) presentHolders() map[string][]string {
	all := map[string][]string{}
	for _, n := range fp.plan.Graph.Nodes {
		if n.Kind != dsl.Sink && !plan.Keyed(n) {
			continue
		}
		for _, holder := range nearestHolders(n, isHolder) {
			key := fp.holdersKey(n)
			all[key] = append(all[key], fp.names.Of(holder))
		}
	}
	return all
}

// MovedPast returns a holder that an edit has put before a keyed operator or a sink, or has taken from there, although both
// stay and read the same source. It returns nil if there is none.
func (fp *Fingerprinter) MovedPast(n *dsl.Node, last *Record) *dsl.Node {
	if last.Names.Owners(n.Kind)[fp.names.Of(n)] == "" {
		return nil
	}
	staying := map[string]*dsl.Node{}
	for _, f := range fp.plan.Stages {
		if as := fp.names.Of(f.Head); isHolder(f.Head) && !last.lacksOperator(as) {
			staying[as] = f.Head
		}
	}
	var was []*dsl.Node
	recorded, seen := last.Fingerprints.Holders, map[string]bool{}
	for todo := slices.Clone(recorded[fp.holdersKey(n)]); len(todo) > 0; todo = todo[1:] {
		if as := todo[0]; staying[as] != nil {
			was = append(was, staying[as])
		} else if !seen[as] {
			seen[as], todo = true, append(todo, recorded[as]...)
		}
	}
	now := nearestHolders(n, func(holder *dsl.Node) bool { return staying[fp.names.Of(holder)] != nil })
	for _, holder := range slices.Concat(was, now) {
		sameQuery := n.PartOf != "" && n.PartOf == holder.PartOf // the parts of a query have fingerprints of their own
		if slices.Contains(was, holder) != slices.Contains(now, holder) && !sameQuery && fp.keepsSourceOf(n, holder, last) {
			return holder
		}
	}
	return nil
}

// keepsSourceOf reports whether n reads a source of a holder, and may have read it in the last epoch.
func (fp *Fingerprinter) keepsSourceOf(n, holder *dsl.Node, last *Record) bool {
	own := plan.SourcesOf(n)
	return slices.ContainsFunc(plan.SourcesOf(holder), func(source *dsl.Node) bool {
		return slices.Contains(own, source) && (n.Kind == dsl.Sink || last.Fingerprints.Formats[fp.names.Of(n)+" "+fp.names.Of(source)] != "")
	})
}
