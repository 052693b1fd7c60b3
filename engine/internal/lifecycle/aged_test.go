package lifecycle

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/query/held"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// The scenarios of laws 12 to 15 last for days, and lose input that was read. What the engine can still compute then
// depends on every earlier step, so the model does not predict one result. It keeps all input ever sent, and records
// which results a step may have left incomplete; see shortfall. Every operator with state has a topic as its sink.

// TestAging holds laws 12 to 15.
func TestAging(t *testing.T) {
	counts := &outcomes{of: map[string]int{}}
	t.Cleanup(func() { t.Log(counts) })
	for seed := range testseed.Range(testseed.Size(6, 100)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			l := drawLife(seed)
			v := l.play(t, counts)
			if v == nil {
				return
			}
			if *shrinking {
				_, v = shrink(l, v, func(l life) *violation { return l.play(t, nil) })
			}
			t.Errorf("%s; repeat with -seed %d\n\n%s", v.symptom, seed, v.detail)
		})
	}
}

// outcomes counts how edits and rewinds have ended, since a refusal obeys every law.
type outcomes struct {
	mu sync.Mutex
	of map[string]int
}

// add does nothing if o is nil.
func (o *outcomes) add(outcome string) {
	if o == nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.of[outcome]++
}

func (o *outcomes) String() (text string) {
	for _, outcome := range sortedKeys(o.of) {
		text += fmt.Sprintf("\n%6d %s", o.of[outcome], outcome)
	}
	return text
}

// A life is a scenario of these laws. Its first step is an arrival.
type life struct {
	file   blueprint
	steps  []step
	budget *budget // nil for the file's
	seed   uint64  // of the queries

	tasks, workers, statePartitions int
}

// A step happens to an aging pipeline. Shrinking removes steps, so one that cannot happen does nothing.
type step interface{ play(*aging) }

// An aging is a world that plays a life.
type aging struct {
	*world
	seed   uint64
	counts *outcomes
	story  *strings.Builder // what has happened, for a failure's message

	past    // the model
	inputs  inputs
	archive map[string]*transcript // by a sink's topic
	memory  *held.Store            // of the queries
}

func (l life) play(t *testing.T, counts *outcomes) *violation {
	var story strings.Builder
	p := pipeline{endless: !l.file.bounded, tasks: l.tasks, workers: l.workers, statePartitions: l.statePartitions, age: lifeDays * 24 * time.Hour}
	v := inWorld(t, scenario{pipeline: p}, func(w *world) {
		a := &aging{world: w, seed: l.seed, counts: counts, story: &story, past: past{file: l.file.clone()}, archive: map[string]*transcript{}}
		a.budget = l.budget
		a.write(a.file)
		a.tell("%v# tasks per operator: up to %d; budget: %v\n", a.current(), l.tasks, l.budget)
		a.openInputs()
		for _, s := range l.steps {
			w.history = append(w.history, run{}) // the world only counts the steps
			w.played++
			a.now++
			s.play(a)
		}
		a.checkQueries(len(a.file.parts) + 1)
	})
	if v != nil {
		v.detail = story.String() + "\n" + v.detail
	}
	return v
}

// write saves the pipeline's file.
func (a *aging) write(f blueprint) { a.pipeline.text = f.String() }

func (a *aging) tell(format string, args ...any) { fmt.Fprintf(a.story, format+"\n", args...) }

// begin tells of a step.
func (a *aging) begin(format string, args ...any) {
	a.tell("%d. %s", a.now, fmt.Sprintf(format, args...))
}

// settle lets the workers catch up, and checks the laws.
func (a *aging) settle() {
	a.catchUp()
	a.consume()
	a.checkResults()
	a.checkQueries(1)
}

func (l life) isValid() bool { return l.file.isValid() }

// smaller yields lives that lack one part of l, large parts first.
func (l life) smaller() iter.Seq[life] {
	var all []life
	with := func(change func(*life)) {
		c := l
		c.file, c.steps = l.file.clone(), slices.Clone(l.steps)
		change(&c)
		all = append(all, c)
	}
	for i := len(l.steps) - 1; i > 0; i-- {
		with(func(c *life) { c.steps = removed(c.steps, i, i+1) })
	}
	for i, p := range slices.Backward(l.file.parts) {
		with(func(c *life) { c.file.parts = removed(c.file.parts, i, i+1) })
		for j := range p.calls() {
			with(func(c *life) { c.file.parts[i].setCalls(removed(p.calls(), j, j+1)) })
		}
	}
	if l.workers > 0 {
		with(func(c *life) { c.workers = 0 })
	}
	if l.budget != nil || l.tasks > 1 || l.statePartitions > 2 {
		with(func(c *life) { c.budget, c.tasks, c.statePartitions = nil, 1, 2 })
	}
	if l.file.latest || l.file.second != secondAbsent {
		with(func(c *life) { c.file.latest, c.file.second = false, secondAbsent })
	}
	for i, s := range l.steps {
		switch s := s.(type) {
		case arrival:
			for _, size := range []int{len(s.records), 1} {
				for from := 0; size > 0 && from+size <= len(s.records); from += size {
					with(func(c *life) { c.steps[i] = arrival{removed(s.records, from, from+size), s.closing, s.late} })
				}
			}
			if s.late != nil {
				with(func(c *life) { c.steps[i] = arrival{s.records, s.closing, nil} })
			}
		case agedRewind:
			if s.killedAt > 0 {
				s.killedAt = 0
				with(func(c *life) { c.steps[i] = s })
			}
		case deployment:
			if s.killed {
				s.killed = false
				with(func(c *life) { c.steps[i] = s })
			}
		}
	}
	return slices.Values(all)
}
