package lifecycle

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// The model knows no workers, so results that equal it do not depend on their number. These events
// happen to a fleet. Most of them do not wait for their effect, so the next one meets it halfway.

// boot starts a worker on a machine.
type boot struct{ machine int }

func (b boot) String() string { return "worker " + machineName(b.machine) + " starts" }
func (b boot) play(w *world)  { w.fleet.boot(b.machine) }

// pass lets time go by.
type pass time.Duration

func (p pass) String() string { return fmt.Sprintf("%v pass", time.Duration(p)) }
func (p pass) play(*world)    { time.Sleep(time.Duration(p)) }

// regroup waits for the number of shards that the file and the workers call for.
type regroup struct{}

func (regroup) String() string { return "the workers share the pipeline" }

func (regroup) play(w *world) {
	f := w.fleet
	f.staff()
	want := min(w.current().workers, len(f.staying()), w.pipeline.statePartitions)
	for began := time.Now(); f.layout().Shards != want || f.layout().Cut && want > 1; time.Sleep(glance) {
		if f.reap(); time.Since(began) > stallTime {
			violated("the pipeline is not distributed as the file says", "it should have %d shards, but %s", want, f.describe(f.present()))
		}
	}
}

// rescale changes options.workers, in a rolling update.
type rescale int

func (rescale) String() string { return "the file is edited, and one worker after another restarts" }
func (rescale) play(w *world)  { w.fleet.roll() }

// reword is a rolling update to a version that gives the same results, so rows can arrive meanwhile.
type reword struct{}

func (reword) String() string { return rescale(0).String() }
func (reword) play(w *world)  { w.fleet.roll() }

// A moment is a step of the link of a machine's worker.
type moment struct{ machine, step int }

func (m moment) String() string {
	return fmt.Sprintf("at step %d worker %s", m.step, machineName(m.machine))
}

// idleSteps is how long a moment waits for its step.
const idleSteps = 8 * time.Second

// reach holds the worker's link at the moment, or after a while if it has nothing to do. It returns nil
// if the machine has no worker that is awake.
func (f *fleet) reach(m moment) *worker {
	f.staff()
	k := f.on[m.machine]
	if k == nil || k.link.isHeld() {
		return nil
	}
	k.link.holdAt(m.step)
	select {
	case <-k.done:
		return nil
	case <-k.link.held():
	case <-time.After(idleSteps):
		k.link.hold()
	}
	synctest.Wait()
	f.behind, f.interrupted, f.struck = true, true, f.layout()
	f.missed = time.Now().Add(sessionTimeout)
	return k
}

// retire is SIGTERM for one worker.
type retire struct{ moment }

func (r retire) String() string { return fmt.Sprint(r.moment, " is stopped") }

func (r retire) play(w *world) {
	if k := w.fleet.reach(r.moment); k != nil {
		k.leave()
		k.link.release()
	}
}

// suspend freezes one worker for a time, in which the others may or may not replace it.
type suspend struct {
	moment
	lasts time.Duration
}

func (s suspend) String() string { return fmt.Sprint(s.moment, " freezes for ", s.lasts) }

func (s suspend) play(w *world) {
	if k := w.fleet.reach(s.moment); k != nil {
		k.alarm = time.AfterFunc(s.lasts, func() { w.fleet.resume(k) })
	}
}

// disconnect loses one request or response of a worker, and all that follow for a time.
type disconnect struct {
	moment
	lasts time.Duration
}

func (d disconnect) String() string { return fmt.Sprint(d.moment, " is cut off for ", d.lasts) }

func (d disconnect) play(w *world) {
	if k := w.fleet.reach(d.moment); k != nil {
		k.link.failFor(d.lasts)
		k.link.release()
	}
}

// stumble makes an operator of a worker fail once, so that one shard repeats an epoch while the others go on.
type stumble struct{ machine, batch int }

func (s stumble) String() string {
	return fmt.Sprintf("an operator of worker %s fails at batch %d from now", machineName(s.machine), s.batch)
}

func (s stumble) play(w *world) {
	if k := w.fleet.on[s.machine]; k != nil { // a second failure could blame a row
		k.stumblesAt.CompareAndSwap(0, k.batches.Load()+int64(s.batch))
	}
}

// kill ends one worker at once.
type kill struct {
	moment
	disk diskFate
}

type diskFate string

const (
	diskKept      diskFate = "is killed"
	diskPowerless diskFate = "loses power"
	diskLost      diskFate = "is killed, and loses its disk"
)

func (k kill) String() string { return fmt.Sprint(k.moment, " ", k.disk) }

func (k kill) play(w *world) {
	if w.fleet.reach(k.moment) != nil {
		w.fleet.abandon(k.machine, k.disk)
	}
}

// abandon freezes a worker for good, and takes its disk away. To let it end, as crash does, would
// disturb the files that its peers are writing.
func (f *fleet) abandon(machine int, fate diskFate) {
	k, m := f.on[machine], f.machines[machine]
	k.abandoned.Store(true)
	k.link.hold()
	synctest.Wait()
	switch f.on[machine] = nil; fate {
	case diskKept:
		m.disk = m.disk.KillClone()
	case diskPowerless:
		m.disk = m.disk.CrashClone(rand.New(rand.NewPCG(uint64(f.played), 0)))
	case diskLost:
		m.disk = vfstest.NewMem()
	}
}

// blackout kills all workers.
func (f *fleet) blackout(fate diskFate) {
	f.behind, f.interrupted = true, true
	for i, k := range f.on {
		if k != nil {
			f.abandon(i, fate)
		}
	}
}

// grow adds the last partition to the topic of a source.
type grow string

// discoveryTime is longer than a pipeline takes to look for new partitions.
const discoveryTime = 31 * time.Second

func (g grow) String() string { return "the topic " + string(g) + " gets another partition" }

// play waits until the partition is found, since it starts at the watermark of that moment.
func (g grow) play(w *world) {
	<-w.fleet.arriving
	check(w.client.GrowTopic(w.ctx, string(g), int32(w.pipeline.source(string(g)).splits)))
	w.fleet.thaw()
	w.catchUp()
	time.Sleep(discoveryTime)
	w.catchUp()
}

// evaluate gives up unless the partition's rows come after all that was there before it.
func (g grow) evaluate(s scenario, event int) {
	i := slices.IndexFunc(s.pipeline.sources, func(src source) bool { return src.name == string(g) })
	if i < 0 || s.pipeline.sources[i].splits < 2 {
		panic(undetermined("no partition can be added"))
	}
	isNew := func(r record) bool { return r.source == string(g) && r.split == s.pipeline.sources[i].splits-1 }
	before := slices.Concat(s.history[:event].pieces()...)
	for _, r := range slices.Concat(s.history.pieces()...) {
		if isNew(r) && slices.ContainsFunc(before, func(o record) bool { return isNew(o) || o.time > r.time }) {
			panic(undetermined("a row of a new partition may be behind the watermark"))
		}
	}
}

// An opening is what happens to a fleet before any input arrives. Without one, a single shard reads
// the first arrival while the group forms.
type opening string

const (
	openingNone    opening = ""
	openingStopped opening = "the workers share the pipeline, and are stopped"
	openingKilled  opening = "the workers share the pipeline, and are killed"
)

func (o opening) play(w *world) {
	if o == openingNone {
		return
	}
	w.played++
	for _, s := range w.pipeline.sources {
		if w.precedesOpening(s) {
			s.deliver(w, w.history.pieces()[0].of(s.name))
		}
	}
	w.played--
	if (regroup{}).play(w); o == openingKilled {
		w.fleet.blackout(diskKept)
	}
	w.stop()
}

// precedesOpening reports whether a source must have its first rows before any worker starts. A file that
// is not followed must not be empty, and its rows need their tables. A temporal join takes what a table
// without history holds then as valid since ever.
func (s scenario) precedesOpening(src source) bool {
	switch {
	case s.pipeline.opening == openingNone:
		return false
	case src.ends, src.table && slices.ContainsFunc(s.pipeline.sources, func(o source) bool { return o.ends }):
		return true
	case !src.table || src.history:
		return false
	}
	m := s.model(1)
	return src.isReferenceFile() || slices.ContainsFunc(s.pipeline.nodes, func(n node) bool {
		return len(n.inputs) == 2 && !m[n.inputs[left][0]].table && m[n.inputs[right][0]].versioned
	})
}

// alone returns a scenario in which one undisturbed worker gets the same input.
func (s scenario) alone() scenario {
	s.pipeline.workers, s.pipeline.opening = 0, openingNone
	s.history = slices.DeleteFunc(slices.Clone(s.history), func(e event) bool { _, arrives := e.(arrive); return !arrives })
	return s
}

// compareWithAlone serves for pipelines with ties that the model cannot break: shards must break them
// as one worker does. It compares the records of streams byte by byte.
func compareWithAlone(t *testing.T, s scenario) *violation {
	return compare(t, "shards change the output", s.alone(), s, func(w *world) map[string]bag {
		w.drain()
		m := w.model(w.played)
		results := w.results(m)
		for _, k := range w.current().sinks {
			if r := m[k.from]; !r.table && r.names(guessed) == nil {
				results[k.name] = bag{}
				for _, m := range k.messages(w) {
					results[k.name][string(m.value)]++
				}
			}
		}
		return results
	})
}
