package lifecycle

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

const (
	disorderSchema = "schema: {id: int64, k: string, v: int64|null, at: timestamp}"
	oneDay         = 24 * time.Hour
	oneYear        = 365 * oneDay
)

func playDisorder(t *testing.T, draw func(seed uint64) disorderScenario, seeds int) {
	for seed := range testseed.Range(seeds) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			s := draw(seed)
			v := s.play(t)
			if v == nil {
				return
			}
			if *shrinking {
				_, v = shrink(s, v, func(s disorderScenario) *violation { return s.play(t) })
			}
			t.Errorf("%s; repeat with -seed %d\n\n%s", v.symptom, seed, v.detail)
		})
	}
}

// A disorderScenario is one case of law 18 or 19. No worker runs at its beginning.
type disorderScenario struct {
	law   disorderLaw
	files []liveFile // a writer precedes its reader
	input disorderInput
	age   time.Duration // see pipeline.age
	steps []disorderStep
}

// A disorderLaw judges the topics that the pipelines of a scenario write.
type disorderLaw interface {
	// check returns a violation that waiting may mend, or nil.
	check(w *disorderWorld) *violation
	// finish follows the last step, and waits for all results.
	finish(w *disorderWorld)
}

// A disorderStep happens to the pipelines or their input. Shrinking removes steps, so one that cannot happen does nothing.
type disorderStep interface{ play(*disorderWorld) }

// A disorderInput is the sources of the first pipeline. They take rows in turn, by the rows' ids.
type disorderInput struct {
	sources    []string
	partitions int  // of each source
	inFiles    bool // each partition is a file that the pipeline follows
	ties       bool // rows can have equal times
}

// connector returns the keys of a source, except its event_time.
func (in disorderInput) connector(name string) string {
	if in.inFiles {
		return fmt.Sprintf("file: {path: '%s-*.json', follow: true}, format: json, %s", name, disorderSchema)
	}
	return fmt.Sprintf("topic: %s, %s", name, disorderSchema)
}

// A disorderWorld is a world that plays a disorderScenario. It has a stage for each file.
type disorderWorld struct {
	*liveWorld
	law    disorderLaw
	input  disorderInput
	sent   []sentRow
	newest map[string]time.Time // by source, the highest time of a row that is not dated ahead
}

// A sentRow is a row of the input. Its id is its place in the order of sending, from 1.
type sentRow struct {
	id        int64
	k         string
	v         any // int64 or nil
	at        time.Time
	source    string
	partition int
	behind    time.Duration // how much older it is than the newest correctly dated row that its source had before; 0 if it is newer
}

func (s disorderScenario) play(t *testing.T) *violation {
	w := &disorderWorld{liveWorld: &liveWorld{}, law: s.law, input: s.input, newest: map[string]time.Time{}}
	v := inWorld(t, scenario{pipeline: pipeline{tasks: s.input.partitions, age: s.age}}, func(inner *world) {
		w.world = inner
		w.createInput()
		for _, f := range s.files {
			if err := lintText(f.text); err != nil {
				violated("a valid pipeline is refused", "%v", err)
			}
			w.addStage(f)
		}
		for _, step := range s.steps {
			w.played++
			step.play(w)
		}
		s.law.finish(w)
		time.Sleep(inFlight) // a row that counts twice can follow the right results
		w.await(0)
	})
	if v != nil {
		text := ""
		for _, f := range s.files {
			text += f.text + "\n"
		}
		v.detail = fmt.Sprintf("%s# partitions of the input: %d\n\n%s\n\n%s", text, s.input.partitions, strings.Join(w.story, "\n"), v.detail)
	}
	return v
}

func (disorderScenario) isValid() bool { return true }

// smaller yields the scenarios that lack one step.
func (s disorderScenario) smaller() iter.Seq[disorderScenario] {
	return func(yield func(disorderScenario) bool) {
		for i := range slices.Backward(s.steps) {
			less := s
			less.steps = slices.Delete(slices.Clone(s.steps), i, i+1)
			if !yield(less) {
				return
			}
		}
	}
}

// createInput makes topics that accept and keep records of any date.
func (w *disorderWorld) createInput() {
	configs := map[string]string{"retention.ms": "-1", "message.timestamp.after.max.ms": neverMs}
	for _, name := range w.input.sources {
		if w.input.inFiles {
			source{name: name}.createFiles(w.world, w.input.partitions-1)
		} else {
			check(w.client.CreateTopics(w.ctx, client.TopicSpec{Name: name, Partitions: int32(w.input.partitions), Configs: configs}))
		}
	}
}

// await starts all workers, and waits without input until the law holds. Workers that have come or gone get more time.
func (w *disorderWorld) await(limit time.Duration) {
	began := time.Now()
	end := began.Add(limit)
	for _, s := range w.stages {
		s.start()
		end = slices.MaxFunc([]time.Time{end, s.changed.Add(dueTime)}, time.Time.Compare)
	}
	for ; ; time.Sleep(glance + time.Since(began)/8) {
		for _, s := range w.stages {
			s.checkWorkers()
		}
		v := w.law.check(w)
		if v == nil {
			return
		}
		if time.Now().After(end) {
			panic(v)
		}
	}
}

// A plannedRow gets its id and its time when it is sent.
type plannedRow struct {
	wait      time.Duration // before it is sent
	age       time.Duration // how long before that it has happened
	ofNewest  bool          // age counts from the newest row of its source instead
	round     time.Duration // its time is rounded down to a multiple of this, unless that is 0
	clockOff  time.Duration // how far its device's clock is ahead
	stamps    bool          // that clock dates the record too
	partition int
	k         string
	v         any
}

func (r plannedRow) play(w *disorderWorld) {
	time.Sleep(r.wait)
	row := sentRow{id: int64(len(w.sent) + 1), k: r.k, v: r.v, partition: r.partition}
	row.source = w.input.sources[int(row.id)%len(w.input.sources)]
	now := time.Now().UTC().Truncate(time.Millisecond)
	newest, hasRows := w.newest[row.source]
	row.at = now.Add(-r.age).Truncate(r.round).Add(r.clockOff)
	if r.ofNewest && hasRows {
		row.at = newest.Add(-r.age)
	}
	for !w.input.ties && slices.ContainsFunc(w.sent, func(o sentRow) bool { return o.at.Equal(row.at) }) {
		row.at = row.at.Add(-time.Microsecond)
	}
	switch {
	case row.at.Before(newest):
		row.behind = newest.Sub(row.at)
	case !row.at.After(now):
		w.newest[row.source] = row.at
	}
	stamp := now
	if r.stamps {
		stamp = now.Add(r.clockOff)
	}
	w.write(row, stamp)
}

func (w *disorderWorld) write(r sentRow, stamp time.Time) {
	line := record{values: values{"id": r.id, "k": r.k, "v": r.v, "at": r.at}}.json()
	if w.input.inFiles {
		appendTo(source{name: r.source}.path(w.world, r.partition), append(line, '\n'))
	} else {
		check(w.producer.Append(r.source, int32(r.partition), stamp.UnixMilli(), nil, line))
		check(w.producer.Flush(w.ctx))
	}
	w.sent = append(w.sent, r)
	w.tell(time.Now(), "  %s/%d gets %s, stamped %s, %v behind", r.source, r.partition, line, stamp.Format(time.DateTime), r.behind)
}

// A standstill is a time in which nothing happens.
type standstill time.Duration

func (s standstill) play(w *disorderWorld) {
	w.tell(time.Now(), "%v pass", time.Duration(s))
	time.Sleep(time.Duration(s))
}

// A workerStep is a step of law 16 that starts or ends workers.
type workerStep struct{ step liveStep }

func (s workerStep) play(w *disorderWorld) { s.step.play(w.liveWorld) }

// crashStage kills the workers of a stage, and keeps their state directories.
type crashStage int

func (c crashStage) play(w *disorderWorld) {
	s := w.stages[c]
	s.checkWorkers()
	for i, k := range s.on {
		if k != nil {
			s.note(i, "crashes")
			k.link.cut()
			k.cancel()
		}
	}
	for i, k := range s.on {
		if k != nil {
			k.kill()
			s.on[i] = nil
		}
	}
}

// wipeStage stops the workers of a stage, and deletes their state directories.
type wipeStage int

func (e wipeStage) play(w *disorderWorld) {
	s := w.stages[e]
	s.end(s.workers, false)
	for i, m := range s.machines {
		s.note(i, "loses its state directory")
		m.disk = vfstest.NewMem()
	}
}

// A budgetStep sets the limits of the workers that start later.
type budgetStep budget

func (b budgetStep) play(w *disorderWorld) {
	limits := budget(b)
	w.tune = func(o *engine.Options) { limits.limit(o.Graph) }
	w.tell(time.Now(), "%v", limits)
}

// awaitLaw waits this long for the results of the rows so far.
type awaitLaw time.Duration

func (a awaitLaw) play(w *disorderWorld) {
	w.tell(time.Now(), "results are expected")
	w.await(time.Duration(a))
}
