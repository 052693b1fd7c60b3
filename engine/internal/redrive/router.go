package redrive

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
)

// Router finds the routes of records in one version of a pipeline.
type Router struct {
	Plan       *plan.Plan
	Rereads    Rereads
	StableName func(*dsl.Node) string

	routes map[string]*Route // a cache, by source, failed nodes and rebuilt operators
}

// Source returns the source that has read a split, or nil. name is the source's name at that time, which may have
// changed since.
func (r *Router) Source(name, split string) *dsl.Node {
	topic := split[:max(strings.LastIndexByte(split, '/'), 0)]
	var formerly *dsl.Node
	for _, f := range r.Plan.Sources {
		switch n, reads := f.Head, r.Plan.SourceTopics(f.Head); {
		case reads.Has(topic), reads == "" && n.Name == name:
			return n
		case reads == "" && (n.Was == name || r.StableName(n) == name):
			formerly = n
		}
	}
	return formerly
}

// Entries groups requests by record, in the order of their splits and offsets.
func (r *Router) Entries(requests []*Request) (entries []*Entry) {
	type record struct {
		id      string
		source  *dsl.Node
		refusal string
	}
	byRecord := map[record]*Entry{}
	for _, q := range slices.SortedFunc(slices.Values(requests), inSourceOrder) {
		if q.Sink != "" {
			entries = append(entries, r.sinkEntry(q))
			continue
		}
		source := r.Source(q.Source, q.Record.Split)
		of := record{q.RecordID, source, r.Refusal(source, q)}
		if byRecord[of] == nil {
			byRecord[of] = &Entry{Record: &q.Record, Source: source, result: Replayed}
			entries = append(entries, byRecord[of])
		}
		byRecord[of].Requests = append(byRecord[of].Requests, q)
	}
	for of, e := range byRecord {
		if of.refusal != "" {
			e.Refuse(of.refusal)
		} else {
			e.Route = r.route(e.Source, e.Requests...)
		}
	}
	return entries
}

func inSourceOrder(a, b *Request) int {
	return cmp.Or(strings.Compare(a.Record.Split, b.Record.Split), cmp.Compare(a.Record.Offset, b.Record.Offset), strings.Compare(a.Key, b.Key))
}

// Refusal returns why a request's record must not enter at its source, or "".
func (r *Router) Refusal(source *dsl.Node, q *Request) string {
	switch {
	case source == nil:
		return fmt.Sprintf("the pipeline no longer has the source %s, or that reads another topic", q.Source)
	case r.Rereads.ReadAgain(Place{q.Record.Split, q.Record.Offset}, q.Epoch):
		return "the pipeline was rewound since, so it reads the record itself"
	case r.Plan.TableKey(source) != nil && r.Plan.SourceTopics(source) == "":
		return fmt.Sprintf("%s is a table, and an old change could overwrite a newer row; change the row again where it comes from", source.Name)
	}
	route := r.route(source, q)
	if len(route.Rebuilt) > 0 && !slices.ContainsFunc(route.Nodes, isDestination) {
		return cmp.Or(r.Unsure(route.Rebuilt[0]), fmt.Sprintf("the state of %s was rebuilt since, from the record itself", route.Rebuilt[0].Name))
	}
	return ""
}

// Filters reports whether a request's route has Route.Filtered, so that the request needs its Row.
func (r *Router) Filters(source *dsl.Node, q *Request) bool {
	return r.route(source, q).Filtered != nil
}

// route returns the route of one record's requests.
func (r *Router) route(source *dsl.Node, requests ...*Request) *Route {
	var failedAt []string
	for _, q := range requests {
		failedAt = append(failedAt, q.Towards...)
	}
	slices.Sort(failedAt)
	failedAt = slices.Compact(failedAt)
	var rebuilt []*dsl.Node
	id := fmt.Sprintf("%s %q", source.Name, failedAt)
	for _, f := range r.Plan.Stages {
		as := r.StableName(f.Head)
		has := func(q *Request) bool { return r.Rereads.rebuilt(as, q) && !r.missed(as, source, q) }
		if keepsRows := !f.Head.Op.Lookup && !plan.EmitsChanges(f.Head); keepsRows && slices.ContainsFunc(requests, has) {
			rebuilt, id = append(rebuilt, f.Head), id+" "+f.Head.Name
		}
	}
	if r.routes == nil {
		r.routes = map[string]*Route{}
	}
	if r.routes[id] == nil {
		r.routes[id] = newRoute(r.Plan, source, failedAt, rebuilt)
	}
	return r.routes[id]
}

// Precedes reports whether the rows of a source pass the node named first before they reach the node named second.
func (r *Router) Precedes(source *dsl.Node, first, second string) bool {
	after := plan.DownstreamOf(r.Plan.Graph, nodesNamed(r.Plan, source, first)...)
	return first != second && slices.ContainsFunc(nodesNamed(r.Plan, source, second), func(n *dsl.Node) bool { return after[n] })
}
