package lifecycle

import (
	"iter"
	"slices"
)

const (
	// shrinkPlays bounds the scenarios that are played to shrink one failure.
	shrinkPlays = 600
	// attempts is how often a scenario is played before it counts as passing, since a failure may
	// depend on the order of goroutines.
	attempts = 2
)

// A shrinkable is a scenario or a life.
type shrinkable[S any] interface {
	smaller() iter.Seq[S]
	isValid() bool
}

// shrink returns the smallest scenario that it finds with the same symptom, and its violation.
func shrink[S shrinkable[S]](s S, v *violation, play func(S) *violation) (S, *violation) {
	plays := 0
	fails := func(candidate S) bool {
		for i := 0; i < attempts && plays < shrinkPlays; i++ {
			plays++
			if found := play(candidate); found != nil && found.symptom == v.symptom {
				s, v = candidate, found
				return true
			}
		}
		return false
	}
	// After a success, the candidates before it would mostly pass again. The next round tries them.
	for shrunk := true; shrunk; {
		shrunk = false
		for i := 0; plays < shrinkPlays; {
			candidates := slices.Collect(s.smaller())
			if i >= len(candidates) {
				break
			}
			if candidates[i].isValid() && fails(candidates[i]) {
				shrunk = true
			} else {
				i++
			}
		}
	}
	return s, v
}

// smaller yields scenarios that lack one part of s, large parts first. Some of them are invalid.
func (s scenario) smaller() iter.Seq[scenario] {
	return func(yield func(scenario) bool) {
		for _, candidate := range slices.Concat(s.withFewerNodes(), s.withFewerEvents(), s.withFewerRows(), s.withSimplerSettings()) {
			if !yield(candidate) {
				return
			}
		}
	}
}

func removed[S ~[]E, E any](s S, from, to int) S { return slices.Concat(s[:from], s[to:]) }

// changed returns a copy of s whose pipeline has gone through change.
func (s scenario) changed(change func(*pipeline)) scenario {
	s.pipeline = s.pipeline.clone()
	change(&s.pipeline)
	return s
}

func (s scenario) withFewerNodes() (all []scenario) {
	for i := range s.pipeline.sinks {
		all = append(all, s.changed(func(p *pipeline) { p.sinks = removed(p.sinks, i, i+1) }))
	}
	for i, n := range slices.Backward(s.pipeline.nodes) {
		for _, port := range slices.Concat(n.inputs...) {
			all = append(all, scenario{s.pipeline.bypass(i, port), s.history})
		}
		for j := 0; j < len(n.inputs[0]) && len(n.inputs[0]) > 1; j++ {
			all = append(all, s.changed(func(p *pipeline) { p.nodes[i].inputs[0] = removed(n.inputs[0], j, j+1) }))
		}
	}
	for i, src := range s.pipeline.sources {
		c := s.changed(func(p *pipeline) { p.sources = removed(p.sources, i, i+1) })
		all = append(all, c.withRecords(func(r *record) bool { return r.source != src.name }))
	}
	return all
}

// withRecords returns s with the records that keep accepts, and may change.
func (s scenario) withRecords(keep func(*record) bool) scenario {
	s.history = slices.Clone(s.history)
	for i, e := range s.history {
		if a, ok := e.(arrive); ok {
			var kept arrive
			for _, r := range a {
				if keep(&r) {
					kept = append(kept, r)
				}
			}
			s.history[i] = kept
		}
	}
	return s
}

func (s scenario) withEvent(i int, e event) scenario {
	s.history = slices.Clone(s.history)
	s.history[i] = e
	return s
}

func (s scenario) withFewerEvents() (all []scenario) {
	for i := len(s.history) - 1; i > 0; i-- {
		rest := scenario{s.pipeline, removed(s.history, i, i+1)}
		all = append(all, rest)
		switch e := s.history[i].(type) {
		case arrive:
			if before, ok := s.history[i-1].(arrive); ok {
				all = append(all, rest.withEvent(i-1, slices.Concat(before, e)))
			}
		case stop, crash, crashInRestore, freeze:
			all = append(all, s.withEvent(i, run{}))
		}
	}
	return all
}

func (s scenario) withFewerRows() (all []scenario) {
	for _, size := range []int{8, 3, 1} {
		for i, e := range s.history {
			a, _ := e.(arrive)
			for from := 0; from+size <= len(a); from += size {
				all = append(all, s.withEvent(i, removed(a, from, from+size)))
			}
		}
	}
	return all
}

func (s scenario) withSimplerSettings() (all []scenario) {
	least := max(1, min(2, s.pipeline.workers)) // a fleet stays able to distribute
	if s.pipeline.tasks > 1 || s.pipeline.statePartitions > least {
		all = append(all, s.changed(func(p *pipeline) { p.tasks, p.statePartitions = 1, least }))
	}
	if s.pipeline.workers > least {
		all = append(all, s.changed(func(p *pipeline) { p.workers = least }))
	}
	if s.pipeline.maxSkew > 0 {
		all = append(all, s.changed(func(p *pipeline) { p.maxSkew = 0 }))
	}
	if s.pipeline.opening != openingNone {
		all = append(all, s.changed(func(p *pipeline) { p.opening = openingNone }))
	}
	for i, src := range s.pipeline.sources {
		if src.splits > 1 {
			c := s.changed(func(p *pipeline) { p.sources[i].splits = 1 })
			all = append(all, c.withRecords(func(r *record) bool {
				if r.source == src.name {
					r.split = 0
				}
				return true
			}))
		}
	}
	for i, n := range s.pipeline.nodes {
		a, _ := n.verb.(aggregate)
		for j := 0; j < len(a.compute) && len(a.compute) > 1; j++ {
			if _, outer := n.edited.(formulas); outer || a.compute[j].function == "next" {
				continue // the edit or the window needs it
			}
			simpler := a
			simpler.compute = removed(a.compute, j, j+1)
			all = append(all, s.changed(func(p *pipeline) { p.nodes[i].verb = simpler }))
		}
	}
	return all
}
