package lifecycle

import (
	"iter"
	"maps"
	"slices"

	"github.com/millrace/millrace/dsl"
)

// A sender is a step that sends rows.
type sender interface {
	sent() []record
	sending([]record) chainStep
}

func (f inflow) sent() []record { return f.rows }

func (f inflow) sending(rows []record) chainStep { return inflow{rows, f.gap} }

func (e compactTopic) sending(rows []record) chainStep {
	e.rows = rows
	return e
}

// finalModel evaluates the uncut pipeline over the rows of all steps.
func (s chainScenario) finalModel() map[string]chainPort {
	var input []record
	for _, step := range s.steps {
		if f, sends := step.(sender); sends {
			input = append(input, f.sent()...)
		}
	}
	for i := range input {
		input[i].split = 0
	}
	return s.model(input, nil, nil)
}

// isValid reports whether a scenario has one right result.
func (s chainScenario) isValid() bool {
	for _, n := range s.nodes {
		if !s.fits(n) {
			return false
		}
	}
	for file := range s.files {
		if _, err := dsl.Parse("p.yaml", []byte(s.yaml(file)), dsl.Catalog{}); err != nil && s.nodesOf(file) != nil {
			return false
		}
	}
	return len(s.nodes) > 0 && determined(func() { s.finalModel() }) == nil
}

// fits reports whether a node suits its inputs and its readers.
func (c chain) fits(n node) bool {
	s, _ := n.verb.(shaped)
	j, joins := s.verb.(join)
	for i, ports := range n.inputs {
		wantsTable := joins && j.within == nil && i == right
		for _, port := range ports {
			if c.hasVersions(port) != wantsTable || (port == usersTopic) != c.hasVersions(n.name) {
				return false
			}
		}
	}
	if c.hasVersions(n.name) {
		return c.isRead(n.name)
	}
	return s.shift == 0 || !c.isReadWithinFile(n.name)
}

func (c chain) isReadWithinFile(port string) bool {
	return slices.ContainsFunc(c.nodesOf(c.fileOf[port]), func(n node) bool { return slices.Contains(slices.Concat(n.inputs...), port) })
}

// smaller yields scenarios that lack one part of s, large parts first. Some of them are invalid.
func (s chainScenario) smaller() iter.Seq[chainScenario] {
	var all []chainScenario
	for i := range slices.Backward(s.steps) {
		all = append(all, chainScenario{s.chain, removed(s.steps, i, i+1)})
	}
	for _, c := range slices.Concat(s.withFewerNodes(), s.withSimplerSettings()) {
		all = append(all, chainScenario{c, s.steps})
	}
	for _, size := range []int{6, 2, 1} {
		for i, step := range s.steps {
			f, sends := step.(sender)
			for from := 0; sends && from+size <= len(f.sent()); from += size {
				steps := slices.Clone(s.steps)
				steps[i] = f.sending(removed(f.sent(), from, from+size))
				all = append(all, chainScenario{s.chain, steps})
			}
		}
	}
	return slices.Values(all)
}

func (c chain) clone() chain {
	return chain{c.pipeline.clone(), slices.Clone(c.files), maps.Clone(c.fileOf), maps.Clone(c.topics)}
}

func (c chain) withFewerNodes() (all []chain) {
	for i, n := range slices.Backward(c.nodes) {
		for _, port := range slices.Concat(n.inputs...) {
			fewer := c.clone()
			fewer.pipeline = c.bypass(i, port)
			delete(fewer.topics, n.name)
			all = append(all, fewer)
		}
	}
	return all
}

func (c chain) withSimplerSettings() (all []chain) {
	for file, f := range c.files {
		for _, simpler := range []chainFile{{1, f.outOfOrder}, {f.workers, 0}} {
			if simpler != f {
				all = append(all, c.clone())
				all[len(all)-1].files[file] = simpler
			}
		}
	}
	for _, name := range c.usedTopics() {
		t := c.topics[name]
		single, plain := t, t
		single.partitions = 1
		plain.compacted, plain.forwards = false, false
		for _, simpler := range []chainTopic{single, plain} {
			if simpler != t {
				all = append(all, c.clone())
				all[len(all)-1].topics[name] = simpler
			}
		}
	}
	return all
}
