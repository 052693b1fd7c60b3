package dsl

import (
	"slices"
	"strings"
)

// order sorts the drafts topologically, and otherwise as in the file: sources, operators,
// sinks. It reports each cycle once.
func (r *reader) order() {
	drafts := make(map[*Node]*draft, len(r.drafts))
	for _, d := range r.drafts {
		drafts[d.Node] = d
	}
	s := sorter{drafts: drafts, state: map[*draft]visit{}, report: r.reportCycle}
	for _, k := range []Kind{Source, Operator, Sink} {
		for _, d := range r.drafts {
			if d.Kind == k && s.state[d] == unseen {
				s.visit(d)
			}
		}
	}
	r.drafts = s.sorted
}

type visit uint8

const (
	unseen visit = iota
	open         // on the current path
	done
)

// sorter is a depth-first search upstream. Its depth is the longest chain, which maxValues bounds.
type sorter struct {
	drafts map[*Node]*draft
	state  map[*draft]visit
	path   []*draft
	sorted []*draft
	report func(path []*draft)
}

func (s *sorter) visit(d *draft) {
	s.state[d] = open
	s.path = append(s.path, d)
	for _, e := range slices.Concat(d.Inputs...) {
		if e.From == nil {
			continue
		}
		switch from := s.drafts[e.From]; s.state[from] {
		case unseen:
			s.visit(from)
		case open:
			s.report(s.path[slices.Index(s.path, from):])
		}
	}
	s.path = s.path[:len(s.path)-1]
	s.state[d] = done
	s.sorted = append(s.sorted, d)
}

// reportCycle reports nodes that read from each other.
func (r *reader) reportCycle(path []*draft) {
	names := make([]string, 0, len(path)+1)
	for _, d := range path {
		names = append(names, d.Name)
		d.broken = true
	}
	names = append(names, path[0].Name)
	r.errorf(path[0].fromPos, "cycle", "%s", strings.Join(names, " reads ")).Hint = "a pipeline cannot have cycles; for a feedback loop, write to a topic and read it back"
}
