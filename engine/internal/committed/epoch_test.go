package committed

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/columnar"
)

// partsFile gives every part of an Epoch something to record. The tests list no partition of the source "files", so
// its splits are recorded as files are.
const partsFile = `pipeline: p
sources:
  s: {topic: in, schema: {k: string, v: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s}}
  files: {topic: uploads, schema: {v: int64}}
operators:
  kept: {from: s, filter: v > 0}
  sums: {from: kept, aggregate: {by: k, compute: {total: sum(v)}}}
  large: {from: sums, filter: total > 10}
  grand: {from: large, aggregate: {compute: {all: sum(total)}}}
  windows: {from: s, aggregate: {window: {tumbling: 10s}, compute: {n: count()}}}
sinks:
  table: {from: sums, topic: sums}
  overall: {from: grand, topic: grand}
  stream: {from: windows, topic: windows}
  copy: {from: files, topic: copy}
  dead: {from: errors, topic: dead}
`

// edited returns partsFile with each old text replaced by the new text that follows it.
func edited(oldNew ...string) string { return strings.NewReplacer(oldNew...).Replace(partsFile) }

func (e *epochs) node(name string) *dsl.Node {
	nodes := e.last.plan.Graph.Nodes
	return nodes[slices.IndexFunc(nodes, func(n *dsl.Node) bool { return n.Name == name })]
}

// abortWith writes an epoch to which add adds its progress, and discards it.
func (e *epochs) abortWith(add func(*Outcome) error) (*Outcome, memoryTopic) {
	e.Helper()
	written := memoryTopic{}
	o := e.last.Next(written, 1)
	e.must(add(o))
	e.must(o.AddEpoch(nil))
	return o, written
}

// commitWith is abortWith for an epoch that commits. It returns the records that it has written.
func (e *epochs) commitWith(add func(*Outcome) error) memoryTopic {
	e.Helper()
	o, written := e.abortWith(add)
	maps.Copy(e.topic, written)
	e.last.Advance(o)
	return written
}

func (e *epochs) equal(what string, got, want any) {
	e.Helper()
	if !reflect.DeepEqual(got, want) {
		e.Errorf("%s: %+v, want %+v", what, got, want)
	}
}

func TestOnlyAnEditCommitsWithoutInput(t *testing.T) {
	for name, test := range map[string]struct {
		file string
		want bool
	}{
		"the same file":       {partsFile, false},
		"a renamed sink":      {edited("copy: {", "backup: {was: copy, "), true},
		"a table's path":      {edited("total > 10", "total > 20"), true},
		"a stream's own path": {edited("topic: copy", "topic: other"), false},
	} {
		e := newEpochs(t, partsFile)
		e.commit(1)
		e.start(test.file)
		e.equal(name, e.last.mustCommit, test.want)
		e.commit(2)
		e.equal(name+", after the commit", e.last.NeedsCommit(), false)
	}
}

func TestADecisionOutlastsAnAbortButNoLoad(t *testing.T) {
	e := newEpochs(t, partsFile)
	e.commit(1)
	isStale := func(name string) bool {
		_, stale := e.last.Verdicts.Of(e.node(name))
		return stale
	}
	e.last.MarkStale(e.node("sums"), Verdict{Reason: "late"})
	e.equal("needs a commit", e.last.NeedsCommit(), true)
	e.write(2)
	e.commit(2)
	e.last.MarkStale(e.node("windows"), Verdict{Reason: "late"})
	_, err := e.last.Load(e.recorded())
	e.must(err)
	e.equal("the committed verdict", isStale("sums"), true)
	e.equal("the verdict without a commit", isStale("windows"), false)
	e.last.Rebuilt(e.node("sums"))
	e.equal("the verdict after a rebuild", isStale("sums"), false)
}

// The rows of an aborted epoch are read again, and would be late if its watermark counted.
func TestAnAbortedEpochHasEmittedNothing(t *testing.T) {
	e := newEpochs(t, partsFile)
	reach := func(seconds int64) *Outcome {
		o := e.last.Next(e.topic, 1)
		e.must(o.AddEpoch(map[*dsl.Node]int64{e.node("windows"): seconds * second}))
		return o
	}
	emitted := func() int64 {
		if at, known := e.last.Operators.EmittedBy(e.node("windows")); known {
			return at
		}
		return columnar.MinTime
	}
	o := reach(25)
	e.equal("before the commit", emitted(), columnar.MinTime)
	e.last.Advance(o)
	e.equal("after the commit", emitted(), 20*second)
	e.last.Advance(reach(5))
	e.start(partsFile)
	e.equal("after a lower watermark and a restart", emitted(), 20*second)
}

// A part that could reach the Epoch could change every other part.
func TestPartsPointOnlyUpwards(t *testing.T) {
	epoch := reflect.TypeFor[Epoch]()
	below := map[reflect.Type]bool{epoch: true, reflect.TypeFor[Outcome](): true}
	first, _ := epoch.FieldByName("Names")
	for i := epoch.NumField() - 1; i >= first.Index[0]; i-- {
		part := epoch.Field(i).Type
		for field := range part.Fields() {
			if field.Type.Kind() == reflect.Pointer && below[field.Type.Elem()] {
				t.Errorf("%s.%s points to %s", part.Name(), field.Name, field.Type.Elem().Name())
			}
		}
		below[part] = true
	}
}
