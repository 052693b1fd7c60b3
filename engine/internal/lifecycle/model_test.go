package lifecycle

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// A scenario is one case of the test. Its history begins with an arrival.
type scenario struct {
	pipeline pipeline
	history  history
}

func (s scenario) String() string {
	var b strings.Builder
	file := s.pipelineAfter(0).String()
	fmt.Fprintf(&b, "%s# tasks per operator: up to %d\n\n", file, s.pipeline.tasks)
	for i, e := range s.history {
		fmt.Fprintf(&b, "%d. %v\n", i+1, e)
		was := strings.Split(file, "\n")
		file = s.pipelineAfter(i + 1).String()
		now := strings.Split(file, "\n")
		for _, line := range without(was, now...) {
			fmt.Fprintf(&b, "   -%s\n", line)
		}
		for _, line := range without(now, was...) {
			fmt.Fprintf(&b, "   +%s\n", line)
		}
	}
	return b.String()
}

// pipelineAfter returns the pipeline as its file is after some events.
func (s scenario) pipelineAfter(events int) pipeline {
	p := s.pipeline.in(s.history[:events].version())
	p.bounded = slices.ContainsFunc(s.history[events:], func(e event) bool { _, ok := e.(follow); return ok })
	return p
}

// A model holds what one run over all input gives at each port.
type model map[string]relation

// model evaluates the pipeline as it is after some events, over the input that has arrived by then.
func (s scenario) model(events int) model {
	m, past := model{}, s.history[:events]
	for _, src := range s.pipeline.sources {
		r := src.read(s, past)
		if s.pipeline.tied {
			r.rows = nil // only the columns are needed
		}
		m[src.name] = r
	}
	for _, n := range s.pipeline.nodes {
		m.add(n, past)
	}
	return m
}

func (m model) add(n node, past history) {
	var in []relation
	for _, ports := range n.inputs {
		var merged []relation
		for _, port := range ports {
			merged = append(merged, m.at(port))
		}
		in = append(in, union(merged...))
	}
	out := applyOrPass(n.verbIn(past.version()), in...)
	if piece := past.piecesBefore(n.edit); piece >= 0 && !in[0].table && !out.table {
		// An edit to a stream applies to later rows.
		if in[0].keyed {
			panic(undetermined("the model cannot tell which rows are later behind an operator with state"))
		}
		out = union(
			applyOrPass(n.verb, where(in[0], func(r row) bool { return r.piece < piece })),
			applyOrPass(n.edited, where(in[0], func(r row) bool { return r.piece >= piece })))
	}
	m[n.name] = out
	for port, r := range out.ports {
		m[n.name+"."+port] = r
	}
}

func applyOrPass(v verb, in ...relation) relation {
	if v == nil {
		return where(in[0], func(row) bool { return true })
	}
	return v.apply(in...)
}

func (m model) at(port string) relation {
	r, ok := m[port]
	if !ok {
		panic(undetermined("the model has no port " + port))
	}
	return r
}

// determined returns an error if evaluate gives up.
func determined(evaluate func()) (err error) {
	defer func() {
		r := recover()
		if reason, ok := r.(undetermined); ok {
			err = errors.New(string(reason))
		} else if r != nil {
			panic(r)
		}
	}()
	evaluate()
	return nil
}

// validate returns an error unless every version is a valid pipeline, and the model has one right
// result after every event.
func (s scenario) validate() error {
	if err := s.parses(); err != nil {
		return err
	}
	return determined(func() {
		if s.determined() != nil || s.pipeline.tied && !s.isNeutral() {
			panic(undetermined("the scenario has several right results"))
		}
	})
}

func (s scenario) parses() error {
	for i, e := range s.history {
		if _, edits := e.(edit); edits || i == 0 {
			if _, err := s.pipelineAfter(i + 1).parse(); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s scenario) determined() error {
	return determined(func() {
		for i, e := range s.history {
			switch e := e.(type) {
			case arrive:
				s.model(i + 1)
			case edit:
				s.checkEdit(int(e), s.model(i), s.model(i+1))
			case emptyReference:
				s.model(i).at(string(e))
			case follow:
				if !slices.ContainsFunc(s.pipeline.sources, func(src source) bool { return !src.table }) {
					panic(undetermined("no file can be followed"))
				}
			case retentionGap:
				s.model(i).at(string(e))
			case crash, freeze, changelogLoss:
				if slices.ContainsFunc(s.pipeline.sinks, func(k sink) bool { return k.connector == "stdout" }) {
					panic(undetermined("stdout may lose rows"))
				}
			}
		}
	})
}

// checkEdit gives up an edit whose effect the laws leave open: one behind a table that reaches a
// stream, or one that changes a port from stream to table.
func (s scenario) checkEdit(edit int, before, after model) {
	var changed []string
	renames := false
	for _, n := range s.pipeline.nodes {
		reads := slices.ContainsFunc(slices.Concat(n.inputs...), func(port string) bool { return slices.Contains(changed, owner(port)) })
		if reads || n.edit == edit && after[n.inputs[0][0]].table {
			changed = append(changed, n.name)
		}
		_, isRename := n.verb.(rename)
		renames = renames || isRename && n.edit == edit
	}
	for port, r := range after {
		if r.table != before[port].table || slices.Contains(changed, owner(port)) && !r.table && r.columns != nil {
			panic(undetermined("an edit behind a table reaches the stream " + port))
		}
	}
	for _, k := range s.pipeline.sinks {
		if k.connector == "stdout" && after[k.from].table {
			panic(undetermined("stdout cannot be given a new target"))
		}
		if k.connector == "file" && renames && !slices.Equal(before[k.from].key, after[k.from].key) {
			panic(undetermined("the earlier lines of a file have the key under another name"))
		}
		if (k.addedBy == edit || k.movedBy == edit) && !after[k.from].table {
			panic(undetermined("an edit changes the sink of a stream"))
		}
	}
}
