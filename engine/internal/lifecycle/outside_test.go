package lifecycle

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/outbox"
	"github.com/millrace/millrace/internal/testkit/icebergtest"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log"
)

const largeValue = 1000

// outsideFile has lines that only a pipeline with a stream has. The stream cannot be read again. The topic
// lets workers share the pipeline.
const outsideFile = `pipeline: outside
options: {workers: %d, state_partitions: 2}
sources:
  t: {captured: {}, schema: {k: int64, v: int64}, table: k}
  u: {captured: {}, schema: {k: int64, v: int64}, table: k}
# s: {captured: {}, schema: {n: int64, key: int64}}
  idle: {topic: idle, schema: {k: int64}}
operators:
  counts: {from: u, aggregate: {by: v, compute: {n: count()}}}
# joined: {from: {left: s, right: t}, join: {on: {left: key, right: k}, lookup: true}}
# found: {from: joined, map: {n: n, v: v}}
sinks:
  none: {from: idle, topic: none}
  copy: {from: t, copied: {}, on_error: drop}
  counted: {from: counts, copied: {}}
# stream: {from: found, copied: {}}
`

// An outsideEvent happens to a pipeline that has caught up, and may be running. named is what a run must then say,
// or "" if it follows the change.
type outsideEvent struct {
	name, named string
	play        func(*outsideWorld)
}

var outsideEvents = []outsideEvent{
	{"lost slot", "the slot is gone", func(w *outsideWorld) { w.db.do(func() { w.db.slotLost = true }) }},
	{"restored source", "has lost commits", func(w *outsideWorld) {
		backup := len(w.db.changes)
		w.advance()
		w.db.do(func() { w.db.changes, w.db.confirmed = w.db.changes[:backup], 0 })
	}},
	{"mended cause", "deletes are not sent", func(w *outsideWorld) {
		w.db.do(func() { w.db.narrowed = true })
		w.change(rowChange{table: "t", k: 0, deletes: true, unsent: true})
		w.settle()
		w.halt()
		w.db.narrowed = false
	}},
	{"widening", "was widened", func(w *outsideWorld) {
		w.db.do(func() { w.db.columns++ })
		w.change(rowChange{table: "t", k: 9, v: w.Int64N(largeValue), unsent: true})
	}},
	{"restored target", "", func(w *outsideWorld) {
		backup := w.target("copy")
		w.advance()
		w.db.do(func() { w.db.targets["copy"] = backup })
	}},
	{"target restored from an old backup", "has lost rows", func(w *outsideWorld) {
		backup := w.target("copy")
		for range 3 {
			w.advance()
			w.halt()
			time.Sleep(outbox.DefaultKeep)
		}
		w.db.targets["copy"] = backup
	}},
	{"dropped target", "is another table", func(w *outsideWorld) {
		w.db.do(func() { w.db.targets["counted"], w.db.targets["stream"] = newCopiedTable(), newCopiedTable() })
	}},
	{"target moved and moved back", "", func(w *outsideWorld) {
		w.halt()
		right := w.target("copy")
		w.db.targets["copy"] = newCopiedTable()
		if w.settle(); !strings.Contains(w.halt(), "undo that") {
			violated("a change is not named", "the target is another")
		}
		w.db.targets["copy"] = right
	}},
	{"restored log", "the target is ahead", func(w *outsideWorld) {
		w.halt()
		backup := w.disk.KillClone()
		w.advance()
		w.halt()
		w.openLog(backup)
	}},
	{"mended rejection", "has rejected rows", func(w *outsideWorld) {
		w.db.do(func() { w.db.strict = true })
		w.change(rowChange{table: "t", k: 8, v: largeValue + int64(len(w.db.changes))})
		w.settle()
		w.db.do(func() { w.db.strict = false })
	}},
	{"outage at the start", "", func(w *outsideWorld) {
		w.halt()
		w.db.down.Store(true)
		w.settle()
		w.db.down.Store(false)
	}},
	{"frozen worker", "", func(w *outsideWorld) { // it wakes to find the slot and the markers ahead
		w.halt()
		w.launch(w.elsewhere).awaitIdle()
		frozen := w.crew[0]
		frozen.link.hold()
		w.crew = nil
		w.launch(w.here)
		time.Sleep(time.Minute)
		w.advance()
		frozen.link.release()
		w.crew = append(w.crew, frozen)
	}},
}

// TestOutsideChanges holds law 10.
func TestOutsideChanges(t *testing.T) {
	playOutside(t, outsideEvents[:testseed.Size(3, len(outsideEvents))], testseed.Size(1, 2), func(*testing.T) *icebergtest.Server { return nil })
}

func playOutside(t *testing.T, events []outsideEvent, seeds int, startLake func(*testing.T) *icebergtest.Server) {
	for seed := range testseed.Range(seeds) {
		for i, e := range events {
			t.Run(fmt.Sprintf("%s/seed=%d", e.name, seed), func(t *testing.T) {
				t.Parallel()
				lake := startLake(t)
				v := inWorld(t, scenario{pipeline: pipeline{tasks: 1}}, func(base *world) {
					w := newOutsideWorld(base, rand.New(rand.NewPCG(seed, uint64(i))))
					w.lake = lake
					w.advance()
					w.checkTargets()
					w.undergo(e)
				})
				if v != nil {
					t.Errorf("%s; repeat with -seed %d\n%s", v.symptom, seed, v.detail)
				}
			})
		}
	}
}

// A migration had converted values without sending rows. The rebuild for an edit read them, and then applied the older
// changes of the stop over them.
func TestARebuildTakesNoChangeFromBeforeItsSnapshot(t *testing.T) {
	for seed := range testseed.Range(testseed.Size(2, 8)) {
		v := inWorld(t, scenario{pipeline: pipeline{tasks: 1}}, func(base *world) {
			w := newOutsideWorld(base, rand.New(rand.NewPCG(seed, 1)))
			w.stream = false
			w.advance()
			w.halt()
			for range 1 + w.IntN(3) {
				w.write()
				for k, v := range w.db.rows("t") {
					w.change(rowChange{table: "t", k: k, v: v + 1, unsent: true})
				}
			}
			w.widened = true
			w.obey("run with --rebuild-state t")
			w.settle()
			w.checkTables()
			w.advance()
			w.checkTables()
			w.halt()
		})
		if v != nil {
			t.Errorf("%s; repeat with -seed %d\n%s", v.symptom, seed, v.detail)
		}
	}
}

// A worker that was replaced after it had planned a rebuild would drop the slot of its successor.
func TestAReplacedWorkerRenewsNothing(t *testing.T) {
	v := inWorld(t, scenario{pipeline: pipeline{tasks: 1}}, func(base *world) {
		w := newOutsideWorld(base, rand.New(rand.NewPCG(1, 1)))
		w.machines, w.stream = w.machines[:1], false
		w.advance()
		w.halt()
		w.db.slotLost, w.policy.Rebuild = true, []string{"t"}
		w.db.freezesAt.Store(4) // it plans both tables before it joins, and again as it takes over
		frozen := w.launch(w.elsewhere)
		frozen.awaitIdle()
		if status := frozen.pipeline.Status(); status != engine.StatusRestoring {
			violated("the worker has not taken over", "it is %v", status)
		}
		w.crew = nil
		w.advance()
		frozen.link.release()
		w.crew = append(w.crew, frozen)
		w.advance()
		w.checkTables()
		if w.halt(); w.db.renewals != 2 {
			violated("a replaced worker renews", "%d renewals of two tables", w.db.renewals)
		}
	})
	if v != nil {
		t.Errorf("%s\n%s", v.symptom, v.detail)
	}
}

// Shards commit on their way to the cut at which a source is rebuilt. A hold then made the run forget --rebuild-state.
func TestHoldBeforeASuspendedSourceIsRebuilt(t *testing.T) {
	t.Parallel()
	for step := 1; step <= testseed.Size(3, 12); step++ {
		v := inWorld(t, scenario{pipeline: pipeline{tasks: 1}}, func(base *world) {
			w := newOutsideWorld(base, rand.New(rand.NewPCG(1, 1)))
			w.machines, w.stream = []*machine{w.here, w.elsewhere}, false
			w.advance()
			w.advance()
			for _, k := range w.crew {
				k.link.cut()
			}
			for _, k := range w.crew {
				k.kill()
			}
			w.crew = nil
			w.db.slotLost, w.policy.Rebuild = true, []string{"t"}
			l := w.newLink()
			l.holdAtCommit(step)
			w.launchOver(l, w.here)
			select {
			case <-l.held():
			case <-time.After(3 * sessionTimeout): // it has needed fewer commits
			}
			time.AfterFunc(2*time.Second, l.release)
			release := must(engine.Hold(w.ctx, w.newLink(), "outside", engine.PauseInfo{}))
			check(release(w.ctx))
			w.advance()
			w.checkTables()
			w.halt()
		})
		if v != nil {
			t.Errorf("at step %d: %s\n%s", step, v.symptom, v.detail)
		}
	}
}

type outsideWorld struct {
	*world
	*rand.Rand
	db       *outside
	lake     *icebergtest.Server // nil without a mirror
	disk     *vfstest.Mem        // of the log
	machines []*machine
	stream   bool
	widened  bool // the source t declares a further column
	crew     []*worker
}

func newOutsideWorld(base *world, r *rand.Rand) *outsideWorld {
	w := &outsideWorld{world: base, Rand: r, machines: []*machine{base.here, base.elsewhere}[:1+r.IntN(testseed.Size(2, 3))/2], stream: r.IntN(2) == 0,
		db: &outside{targets: map[string]copiedTable{"copy": newCopiedTable(), "counted": newCopiedTable(), "stream": newCopiedTable()}}}
	if r.IntN(3) == 0 {
		w.budget = &budget{64 << 10, 300, time.Hour}
	}
	w.openLog(vfstest.NewMem())
	return w
}

func (w *outsideWorld) openLog(disk *vfstest.Mem) {
	check(w.log.Close(w.ctx))
	w.disk, w.log = disk, must(log.Open(w.ctx, log.Options{
		DataDir: "log", FS: disk, Sync: log.SyncOS, Logger: slog.New(slog.DiscardHandler), Groups: log.GroupOptions{InitialDelay: -1},
	}))
}

var namedFlag = regexp.MustCompile(`run with (--rebuild-state|--drop-state) (\w+)`)

// undergo plays an event, and obeys what the runs say.
func (w *outsideWorld) undergo(e outsideEvent) {
	if w.IntN(2) == 0 {
		w.halt()
	}
	e.play(w)
	if w.IntN(2) == 0 {
		w.write()
	} else if w.crew != nil {
		time.Sleep(time.Minute) // until an idle writer verifies
	}
	if w.crew != nil {
		w.settle()
	}
	said := w.halt()
	if e.named == "" {
		if said += w.runAsPlanned(); namedFlag.MatchString(said) {
			violated("a change is not followed", "%s", said)
		}
		w.checkTargets()
		return
	}
	if said = w.runAsPlanned(); !strings.Contains(said, e.named) {
		violated("a change is not named", "want %q in: %s", e.named, said)
	}
	if w.stream || len(w.machines) > 1 || w.IntN(3) > 0 {
		w.obey(said)
	} else if err := engine.Rewind(w.ctx, w.optionsOn(w.elsewhere, w.newLink()), time.Time{}, engine.PauseInfo{}); err != nil {
		violated("a remedy fails", "%v", err)
	}
	if said = w.runAsPlanned(); namedFlag.MatchString(said) {
		violated("a remedy fails", "with %+v: %s", w.policy, said)
	}
	w.checkTables()
	before := fmt.Sprint(w.db.slot, w.db.targets)
	if said = w.runAsPlanned(); fmt.Sprint(w.db.slot, w.db.targets) != before || strings.Contains(said, e.named) {
		violated("a second run with the flag changes something", "with %+v: %s", w.policy, said)
	}
	w.policy = engine.StatePolicy{}
	w.advance()
	w.checkTargets()
}

// obey takes the first remedy of each message, and kills some runs with them.
func (w *outsideWorld) obey(said string) {
	w.policy.AcceptGap = strings.Contains(said, "--accept-gap")
	for _, flag := range namedFlag.FindAllStringSubmatch(said, -1) {
		if flag[1] == "--drop-state" {
			w.policy.Drop = append(w.policy.Drop, flag[2])
		} else if flag[2] != "u" { // it shares the slot of t
			w.policy.Rebuild = append(w.policy.Rebuild, flag[2])
		}
	}
	for range w.IntN(3) {
		k := w.launch(w.here)
		k.link.holdAt(1 + w.IntN(40))
		k.awaitIdle()
		k.kill()
		w.crew = nil
	}
}

// runAsPlanned runs the pipeline until it is idle, and returns what it has said.
func (w *outsideWorld) runAsPlanned() string {
	states := must(engine.PlanState(w.ctx, w.optionsOn(w.here, w.newLink())))
	w.settle()
	refused := slices.ContainsFunc(w.crew, (*worker).ended)
	said := w.halt()
	if refused != slices.ContainsFunc(states, func(s engine.OperatorState) bool { return s.Refused }) {
		violated("a plan disagrees with the run", "plan: %+v\nrun: %s", states, said)
	}
	return said
}

func (w *outsideWorld) newLink() *link { return newLink(w.log.Session(log.SessionOptions{})) }

func (w *outsideWorld) optionsOn(m *machine, l *link) engine.Options {
	file, policy := fmt.Sprintf(outsideFile, len(w.machines)), w.policy
	if w.stream {
		file = strings.ReplaceAll(file, "#", " ")
	}
	if w.widened {
		file = strings.Replace(file, "v: int64}", "v: int64, added: int64}", 1)
	}
	if w.lake != nil {
		file += fmt.Sprintf(mirrorSink, w.lake.Options())
	}
	return engine.Options{
		Graph:   w.budget.limit(must(dsl.Parse("outside.yaml", []byte(file), dsl.Catalog{Connectors: w.db.verbs(l)}))),
		Cluster: l, Worker: m.worker, FS: m.disk, StateDir: "state", State: &policy, Parallelism: 1, Logger: slog.New(slog.DiscardHandler),
	}
}

func (w *outsideWorld) launch(m *machine) *worker { return w.launchOver(w.newLink(), m) }

func (w *outsideWorld) launchOver(l *link, m *machine) *worker {
	k := &worker{machine: m, endless: true, link: l, done: make(chan struct{})}
	o := w.optionsOn(m, k.link)
	o.Logger = slog.New(slog.NewTextHandler(&k.logged, &slog.HandlerOptions{Level: slog.LevelWarn}))
	k.pipeline = must(engine.Open(o))
	w.workers, w.crew = append(w.workers, k), append(w.crew, k)
	k.start()
	return k
}

// settle starts workers unless there are some, and gives them time to catch up.
func (w *outsideWorld) settle() {
	if w.crew == nil {
		for _, m := range w.machines {
			w.launch(m)
		}
	}
	if len(w.crew) == 1 {
		w.crew[0].awaitIdle()
	} else {
		time.Sleep(3 * sessionTimeout)
	}
}

// halt stops the workers, and returns their warnings and errors.
func (w *outsideWorld) halt() (said string) {
	for _, k := range w.crew {
		k.leave()
	}
	for _, k := range w.crew {
		err := k.stop()
		if err != nil && !errors.As(err, new(*connectors.BrokenError)) {
			violated("a run fails", "%v", err)
		}
		said += fmt.Sprintln(k.logged.String(), err)
	}
	w.crew = nil
	return said
}

func (w *outsideWorld) change(c rowChange) {
	c.id = w.Uint64()
	w.db.do(func() { w.db.changes = append(w.db.changes, c) })
}

// write changes both tables, and leaves each with the key 0.
func (w *outsideWorld) write() {
	for _, table := range []string{"t", "u"} {
		for range 6 {
			w.change(rowChange{table: table, k: w.Int64N(8), v: w.Int64N(5), deletes: w.IntN(3) == 0})
		}
		w.change(rowChange{table: table, v: int64(len(w.db.changes))})
	}
}

func (w *outsideWorld) advance() {
	w.write()
	w.settle()
}

func (w *outsideWorld) target(name string) (t copiedTable) {
	w.db.do(func() { t = w.db.targets[name].clone() })
	return t
}

func (w *outsideWorld) checkTables() {
	if w.lake != nil {
		w.checkMirror()
	}
	counts := map[int64]int64{}
	for _, v := range w.db.rows("u") {
		counts[v]++
	}
	for name, want := range map[string]map[int64]int64{"copy": w.db.rows("t"), "counted": counts} {
		if got := w.target(name).rows; !maps.Equal(got, want) {
			violated("a table differs from a fresh start", "%s has %v, want %v\n%s", name, got, want, w.halt())
		}
	}
}

// checkTargets also sends a row of the stream for each key, which must find the table as it is.
func (w *outsideWorld) checkTargets() {
	if w.checkTables(); !w.stream {
		return
	}
	table, want := w.db.rows("t"), w.target("stream").rows
	for k := range int64(10) {
		n := w.Int64()
		if v, found := table[k]; found {
			want[n] = v
		}
		w.change(rowChange{table: "s", k: n, v: k})
	}
	if w.settle(); !maps.Equal(w.target("stream").rows, want) {
		violated("a stream meets another table", "got %v, want %v\n%s", w.target("stream").rows, want, w.halt())
	}
}
