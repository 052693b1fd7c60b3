package lifecycle

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

const (
	// machines is the size of a fleet: one more than `workers` can be, so that one can stand by.
	machines = 5
	// glance is the time between two looks at a fleet.
	glance      = 500 * time.Millisecond
	splitsTopic = "p" + topicname.SplitsSuffix
)

// A fleet holds the workers of a pipeline that sets options.workers. The test cannot say which of
// them runs what, so it watches them as a user could: by their counters, and by the layouts in the log.
type fleet struct {
	*world
	machines [machines]*machine
	on       [machines]*worker // nil if the machine runs none
	thaws    atomic.Int64      // how often a frozen worker has woken
	arriving chan struct{}     // closed once the last arrival is complete

	struck layout    // when reach last held a worker
	missed time.Time // by when the others have missed that worker, if it was killed; until then they can rest
	seen   []layout
	seenTo int64 // the offset of the splits topic up to which they were read
}

func newFleet(w *world) *fleet {
	f := &fleet{world: w, arriving: make(chan struct{})}
	close(f.arriving)
	for i := range f.machines {
		f.machines[i] = &machine{machineName(i), vfstest.NewMem()}
	}
	w.here = f.machines[0]
	return f
}

func machineName(i int) string { return string(rune('a' + i)) }

// boot starts a worker on a machine, unless one runs there and was not asked to stop.
func (f *fleet) boot(i int) {
	if k := f.on[i]; k != nil && k.leaving {
		<-k.done
	}
	if f.reap(); f.on[i] == nil {
		f.on[i] = f.newWorker(f.machines[i])
		f.on[i].start()
	}
}

// staff starts as many workers as the file asks for, unless some are running.
func (f *fleet) staff() {
	if f.reap(); len(f.staying()) == 0 {
		for i := range f.current().workers {
			f.boot(i)
		}
	}
}

// reap forgets the workers that have ended. Only SIGTERM may end one.
func (f *fleet) reap() {
	for i, k := range f.on {
		if k != nil && k.ended() {
			if f.on[i] = nil; !k.leaving || k.err != nil && !k.mayLoseLastEpoch() {
				violated("a run fails", "worker %s returned: %v", k.machine.worker, k.err)
			}
		}
	}
}

// mayLoseLastEpoch reports whether the worker's error says that a fault of the test has met its SIGTERM.
func (k *worker) mayLoseLastEpoch() bool {
	return strings.Contains(k.err.Error(), "the last epoch could not be committed") && (errors.Is(k.err, errNetwork) || strings.Contains(k.err.Error(), "stumbles"))
}

func (f *fleet) present() []*worker {
	return slices.DeleteFunc(slices.Clone(f.on[:]), func(k *worker) bool { return k == nil })
}

func (f *fleet) staying() []*worker {
	return slices.DeleteFunc(f.present(), func(k *worker) bool { return k.leaving })
}

// thaw wakes the workers that are frozen, and reconnects those that are cut off.
func (f *fleet) thaw() {
	for _, k := range f.present() {
		k.link.failFor(0)
		f.resume(k)
	}
}

func (f *fleet) resume(k *worker) {
	if k.link.isHeld() && !k.abandoned.Load() {
		f.thaws.Add(1)
		k.link.release()
	}
}

// disband sends SIGTERM to all workers at once, and waits for them.
func (f *fleet) disband() {
	for _, k := range f.present() {
		k.leave()
	}
	f.thaw()
	for _, k := range f.present() {
		<-k.done
	}
	f.reap()
}

// roll replaces one worker after another by one with the current file.
func (f *fleet) roll() {
	random := rand.New(rand.NewPCG(uint64(f.played), f.pipeline.seed))
	for _, i := range random.Perm(machines) {
		if k := f.on[i]; k != nil && !k.leaving {
			k.leave()
			f.boot(i)
			time.Sleep([]time.Duration{0, 300 * time.Millisecond, 2 * time.Second, 5 * time.Second}[random.IntN(4)])
		}
	}
}

// trickle delivers records one by one while the history goes on, so that cuts and faults meet rows on their way.
func (f *fleet) trickle(records []record) {
	done := make(chan struct{})
	f.arriving = done
	go func() {
		defer close(done)
		for _, r := range records {
			time.Sleep(rand.N(2 * f.pipeline.pace))
			f.pipeline.source(r.source).deliver(f.world, []record{r})
		}
	}()
}

// awaitIdle waits until all input has arrived and the workers run without progress.
func (f *fleet) awaitIdle() {
	<-f.arriving
	f.staff()
	f.await(func() []*worker { f.reap(); return f.present() })
}

// await waits until some workers run without progress, or there are none.
func (f *fleet) await(workers func() []*worker) {
	var last look
	var since time.Time
	for began := time.Now(); time.Since(began) < stallTime; time.Sleep(glance) {
		all := workers()
		now := f.look(all)
		switch {
		case len(all) == 0:
			return
		case now.progress != last.progress || now.busy:
			last, since = now, time.Now()
		case time.Since(since) >= quietTime:
			return
		}
	}
	violated("a run stalls", "%s", f.describe(workers()))
}

// A look sums up the workers at one moment.
type look struct {
	progress string // changes with everything that they do, so shards that never rest count as stalled
	busy     bool
}

func (f *fleet) look(workers []*worker) (l look) {
	var text strings.Builder
	running := false
	for _, k := range workers {
		if l.busy = l.busy || k.leaving || k.link.isDown(); k.link.isHeld() {
			continue
		}
		stats := k.pipeline.Stats()
		fmt.Fprintln(&text, k.machine.worker, k.batches.Load(), stats.RowsIn, stats.Commits, stats.Aborts, stats.StatusSince.UnixNano())
		for _, n := range stats.Nodes {
			fmt.Fprintln(&text, n.In, n.Out, n.Watermark.UnixMicro())
			l.busy = l.busy || n.Kind == dsl.Sink && n.Remote.BacklogBytes > 0
		}
		l.busy = l.busy || stats.Status != engine.StatusRunning && stats.Status != engine.StatusStandby
		running = running || stats.Status == engine.StatusRunning
	}
	fmt.Fprintln(&text, len(f.layouts()), f.thaws.Load(), f.offsets(changelogTopic, client.HighWatermark))
	l.progress, l.busy = text.String(), l.busy || !running || time.Now().Before(f.missed)
	return l
}

func (f *fleet) describe(workers []*worker) string {
	text := fmt.Sprintf("the layout is %+v", f.layout())
	for _, k := range workers {
		stats := k.pipeline.Stats()
		text += fmt.Sprintf("\nworker %s is %v at epoch %d %s", k.machine.worker, stats.Status, stats.Epoch, stats.Cause)
	}
	return text
}

// A layout is the record of that name in the splits topic.
type layout struct {
	Epoch   uint64
	Shards  int
	Cut     bool
	Version string
}

func (l layout) spread() bool { return l.Shards > 1 && !l.Cut }

// layouts returns all that were committed, oldest first.
func (f *fleet) layouts() []layout {
	if end := f.offsets(splitsTopic, client.LastStable)[client.TopicPartition{Topic: splitsTopic}]; end != f.seenTo {
		f.seen, f.seenTo = nil, end
		for _, m := range f.readTopic(splitsTopic) {
			var l layout
			if m.key == "0/layout" && m.value != nil {
				check(json.Unmarshal(m.value, &l))
				f.seen = append(f.seen, l)
			}
		}
	}
	return f.seen
}

func (f *fleet) layout() layout {
	if all := f.layouts(); len(all) > 0 {
		return all[len(all)-1]
	}
	return layout{Shards: 1}
}

// checkLayouts checks a pipeline that was distributed, and whose workers have all stopped cleanly.
func (f *fleet) checkLayouts() {
	if f.layout().spread() {
		violated("a stopped pipeline does not rest at a cut", "its layout is %+v", f.layout())
	}
	versions := slices.CompactFunc(slices.Clone(f.layouts()), func(a, b layout) bool { return a.Version == b.Version })
	edits := count[edit](f.history) + count[reword](f.history) + count[raiseLateness](f.history) + count[putInFront](f.history)
	if len(f.moved) > 0 {
		edits += count[changelogLoss](f.history) // its remedy was an edit
	}
	if len(versions) > 1+edits {
		violated("an update switches more than once", "%d edits led to the layouts %+v", edits, f.layouts())
	}
}
