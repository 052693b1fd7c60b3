package lifecycle

import (
	"slices"
	"testing"
)

// Most scenarios have neutral steps, which the model sees through. But the model gives up where
// the manual calls an order arbitrary, and a neutral step must not change that order either. So a
// pipeline that is marked as tied runs twice over the same input, with and without those steps.

// plain returns the scenario without its neutral steps.
func (s scenario) plain() scenario {
	return s.changed(func(p *pipeline) {
		for i := range p.nodes {
			if p.nodes[i].neutral {
				p.nodes[i].verb = nil
			}
		}
	})
}

// isNeutral reports whether the neutral steps still are: shrinking can remove half a rename.
func (s scenario) isNeutral() bool {
	if s.plain().parses() != nil {
		return false
	}
	var with, without model
	if determined(func() { with, without = s.model(1), s.plain().model(1) }) != nil {
		return false
	}
	return !slices.ContainsFunc(s.pipeline.sinks, func(k sink) bool { return !slices.Equal(with[k.from].columns, without[k.from].columns) })
}

func compareWithPlain(t *testing.T, s scenario) *violation {
	return compare(t, "a neutral step changes the output", s.plain(), s, func(w *world) map[string]bag {
		w.awaitIdle()
		w.stop()
		return w.results(w.model(w.played))
	})
}

// compare plays two scenarios, which finish must leave with the same results.
func compare(t *testing.T, symptom string, reference, s scenario, finish func(*world) map[string]bag) *violation {
	var results [2]map[string]bag
	for i, variant := range []scenario{reference, s} {
		v := inWorld(t, variant, func(w *world) {
			w.playHistory()
			results[i] = finish(w)
		})
		if v != nil {
			return v
		}
	}
	for _, name := range sortedKeys(results[0]) {
		without, with := results[0][name], results[1][name]
		if lost, gained := without.minus(with), with.minus(without); lost != nil || gained != nil {
			return newViolation(symptom, "%s loses\n%s\nand gains\n%s", name, lines(lost), lines(gained))
		}
	}
	return nil
}
