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
	if s.pipeline.workers > 0 {
		fmt.Fprintf(&b, "While workers run, records arrive about %v apart, and the history does not wait for them.\n", s.pipeline.pace)
	}
	if size := s.pipeline.checkpointStateBytes; size > 0 {
		fmt.Fprintf(&b, "Checkpoints wait longer for state of more than %d bytes.\n", size)
	}
	if s.pipeline.opening != openingNone {
		fmt.Fprintf(&b, "0. %s\n", s.pipeline.opening)
	}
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
	p.bounded = count[follow](s.history[events:]) > 0
	p.waits = s.history[:events].waits()
	p.reworded = count[reword](s.history[:events])%2 == 1
	for _, e := range s.history[:events] {
		if workers, ok := e.(rescale); ok {
			p.workers = int(workers)
		}
	}
	return p
}

// isValid reports whether a scenario has a right result to compare with.
func (s scenario) isValid() bool {
	spreads := slices.ContainsFunc(s.pipeline.sources, func(src source) bool { return src.connector == "topic" })
	return (spreads || s.pipeline.workers == 0) && s.parses() == nil && determined(s.evaluate) == nil && (!s.pipeline.tied || s.isNeutral())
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
	crashes := s.pipeline.opening == openingKilled
	for i, e := range s.history {
		switch e := e.(type) {
		case arrive:
			s.model(i + 1)
		case edit:
			s.evaluateEdit(int(e), s.model(i), s.model(i+1))
			if s.pipeline.maxSkew > 0 && s.keepsState(e) {
				panic(undetermined("max_skew may hold back rows from before the edit"))
			}
		case grow:
			e.evaluate(s, i)
		case follow:
			if !slices.ContainsFunc(s.pipeline.sources, func(src source) bool { return !src.table }) {
				panic(undetermined("no file can be followed"))
			}
		case emptyReference:
			s.model(i).at(string(e))
		case retentionGap:
			if s.model(i).at(string(e)); s.pipeline.maxSkew > 0 {
				panic(undetermined("max_skew may hold back rows until retention deletes them"))
			}
		case crash, crashInRestore, freeze, changelogLoss, kill, suspend, disconnect:
			crashes = true
		}
	}
	if crashes && slices.ContainsFunc(s.pipeline.sinks, func(k sink) bool { return k.connector == "stdout" }) {
		panic(undetermined("stdout is at most once"))
	}
}

// evaluateEdit gives up an edit whose effect the laws leave open.
func (s scenario) evaluateEdit(edit int, before, after model) {
	var changed []string
	renames := false
	for _, n := range s.pipeline.nodes {
		reads := slices.ContainsFunc(slices.Concat(n.inputs...), func(port string) bool { return slices.Contains(changed, owner(port)) })
		if reads || n.edit == edit && (after[n.inputs[0][0]].table || after[n.name].table) {
			changed = append(changed, n.name)
		}
		if n.edit == edit && n.edited == nil && len(n.inputs[0]) > 1 && !after[n.name].table {
			panic(undetermined("an edit removes a merge of streams"))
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
