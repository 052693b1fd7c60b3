package errorreplay

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/redrive"
)

// Effect is what a redrive does to a node.
type Effect struct {
	Node string `json:"node"`
	Sink bool   `json:"sink"` // false for an operator with state
	// Records is how many records can reach the node; a filter may drop some on the way.
	Records int    `json:"records"`
	Text    string `json:"text"`
}

// describe fills in the preview of a selection.
func (r *Replay) describe(s *selection) {
	var causes tally
	warnings := map[string]int{} // how many records each warning concerns
	for _, c := range s.inOrder() {
		r.requests = append(r.requests, c.Request)
		causes.add(c.letter.Source, c.letter.Node, c.letter.Cause, c.letters)
	}
	reached, rebuilt := map[*dsl.Node]int{}, map[*dsl.Node]bool{}
	for _, e := range r.router.Entries(r.requests) {
		r.Records++
		if e.Sink != nil {
			reached[e.Sink]++
			if r.router.Rereads.RewoundSince(e.Requests[0].Epoch) {
				warnings["may arrive twice: the pipeline was rewound since their target rejected them"]++
			}
			continue
		}
		for _, n := range e.Route.Nodes {
			reached[n]++
		}
		for _, n := range e.Route.Rebuilt {
			rebuilt[n] = true
		}
		for _, text := range r.warningsOf(e) {
			warnings[text]++
		}
	}
	r.Letters = causes.counts()
	r.Unreplayable = s.refusals()
	r.Warnings = []string{}
	for _, text := range slices.Sorted(maps.Keys(warnings)) {
		r.Warnings = append(r.Warnings, fmt.Sprintf("%d of the records %s", warnings[text], text))
	}
	behindRebuilt := plan.DownstreamOf(r.options.Plan.Graph, slices.Collect(maps.Keys(rebuilt))...)
	for _, n := range r.options.Plan.Graph.Nodes {
		if plan.Keyed(n) && !n.Op.Regroups || n.Kind == dsl.Sink {
			r.Effects = append(r.Effects, Effect{n.Name, n.Kind == dsl.Sink, reached[n], effectOn(n, reached[n] > 0, behindRebuilt[n])})
		}
	}
}

// warningsOf returns what the user must know of a record. Each text continues "N of the records".
func (r *Replay) warningsOf(e *redrive.Entry) (texts []string) {
	for _, doubt := range e.Route.Doubts {
		texts = append(texts, "may be counted twice: "+doubt)
	}
	for _, n := range e.Route.Rebuilt {
		texts = append(texts, "skip "+n.Name+": "+cmp.Or(r.router.Unsure(n), "it was rebuilt since, from the records themselves"))
	}
	switch e.Requests[0].Version {
	case r.Version:
		texts = append(texts, "failed in this very version of the file, and will fail again unless the cause lay elsewhere, as in a service or in Go code")
	case "":
		texts = append(texts, "have letters of an earlier release, which do not name their pipeline; they count twice "+
			"if they are another pipeline's, or if that release has rebuilt state since")
	}
	p := r.options.Plan
	arrival := e.Source.EventTime != nil && e.Source.EventTime.Arrival
	for _, n := range e.Route.Nodes {
		if plan.Keyed(n) && n.Op.RisingTimes && p.TableKey(e.Source) == nil && (arrival || !slices.Contains(p.SourceFragment(e.Source).Keyed, n)) {
			texts = append(texts, "may replace a newer row in "+n.Name+", where they count as just read")
		}
	}
	return texts
}

func effectOn(n *dsl.Node, reached, rebuilt bool) string {
	switch {
	case n.Kind == dsl.Sink && n.Schema == dsl.ErrorSchema:
		return "keeps its rows, and gets those that fail again"
	case rebuilt && !reached && n.Kind == dsl.Sink:
		return "is unchanged: the state upstream of it was rebuilt since, from the records themselves"
	case rebuilt && !reached:
		return "is unchanged: it was rebuilt since, from the records themselves"
	case !reached:
		return "is unchanged: they did not fail on the way to it"
	case n.Kind == dsl.Sink && n.Inputs[0][0].From.IsLate(n.Inputs[0][0].Port):
		return "gets those that are late"
	case n.Kind == dsl.Sink && n.Table != nil:
		return "gets the rows of its table that they change"
	case n.Kind == dsl.Sink:
		return "gets their results as new rows, after those that it has"
	case n.Op.RisingTimes && n.Inputs[0][0].From.Name+".table" == n.Name:
		return "takes those whose key has not changed since; the others are reported as not replayable"
	case n.Op.RisingTimes:
		return "takes those whose key has no newer row; a key that was deleted since can come back"
	case n.Op.KeepsNewest:
		return "takes those whose key has no newer row or delete"
	case n.DecidesLate:
		return "takes those whose window is still open; the others are late"
	}
	return "takes them into its state"
}
