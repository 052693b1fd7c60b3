package lifecycle

import (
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

// isValid reports whether a scenario has a right result to compare with.
func (s scenario) isValid() bool {
	return s.parses() == nil && determined(s.evaluate) == nil && (!s.pipeline.tied || s.isNeutral())
}

// parses returns an error unless every version of the file is a valid pipeline.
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

// evaluate gives up unless the model has one right result after every event.
func (s scenario) evaluate() {
	for i, e := range s.history {
		switch e := e.(type) {
		case arrive:
			s.model(i + 1)
		case edit:
			s.evaluateEdit(int(e), s.model(i), s.model(i+1))
		case follow:
			if !slices.ContainsFunc(s.pipeline.sources, func(src source) bool { return !src.table }) {
				panic(undetermined("no file can be followed"))
			}
		case emptyReference:
			s.model(i).at(string(e))
		case retentionGap:
			s.model(i).at(string(e))
		case crash, freeze, changelogLoss:
			if slices.ContainsFunc(s.pipeline.sinks, func(k sink) bool { return k.connector == "stdout" }) {
				panic(undetermined("stdout is at most once"))
			}
		}
	}
}

// evaluateEdit gives up an edit whose effect the laws leave open.
func (s scenario) evaluateEdit(edit int, before, after model) {
	var changed []string
	renames := false
	for _, n := range s.pipeline.nodes {
		reads := slices.ContainsFunc(slices.Concat(n.inputs...), func(port string) bool { return slices.Contains(changed, owner(port)) })
		if reads || n.edit == edit && after[n.inputs[0][0]].table {
			changed = append(changed, n.name)
		}
		if n.edit == edit && n.edited == nil && len(n.inputs[0]) > 1 {
			panic(undetermined("an edit removes a merge"))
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
