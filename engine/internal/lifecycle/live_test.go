package lifecycle

import (
	"cmp"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log"
)

const (
	// dueTime is enough for a take-over, a catch-up, the longest idle and the longest window.
	dueTime = 40 * time.Second
	// writerTimeout is how long a reader's clock waits for a writer whose watermark stands.
	writerTimeout = time.Minute
	// followDelay is less than the time by which an idle partition always stays behind the others.
	followDelay = 300 * time.Millisecond
	clockFormat = "04:05.000"
)

// TestLive holds law 16.
func TestLive(t *testing.T) {
	for seed := range testseed.Range(testseed.Size(12, 100)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			s := drawLive(seed)
			v := s.play(t)
			if v == nil {
				return
			}
			if *shrinking {
				_, v = shrink(s, v, func(s liveScenario) *violation { return s.play(t) })
			}
			t.Errorf("%s; repeat with -seed %d\n\n%s", v.symptom, seed, v.detail)
		})
	}
}

// A reader that got a second shard forgot which rows waited for its writer, and emitted them only after more input.
func TestRowsWaitForTheirWriterThroughARebalance(t *testing.T) {
	writer := liveFile{name: "writer", topics: []string{"in"}, partitions: 2, column: "at", idle: 10 * time.Second, waits: true, workers: 1, verb: liveCopy{"at", 0}}
	reader := liveFile{name: "reader", topics: []string{writer.output()}, partitions: 2, column: "at", idle: time.Second, waits: true, workers: 2, verb: liveSums{}}
	rows := steady{{time.Second, 0, "a"}, {time.Second, 0, "d"}}
	s := liveScenario{[]liveFile{writer, reader}, []liveStep{startWorkers{stage: 0}, startWorkers{stage: 1}, rows, expect{}}}
	if v := s.play(t); v != nil {
		t.Errorf("%s\n\n%s", v.symptom, v.detail)
	}
}

// Behind a window, a reader waits for none of its out_of_order, so its clock starts at the newest window.
func TestTheClockOfAReaderStartsAtItsWritersWatermark(t *testing.T) {
	window := func(size time.Duration) liveVerb { return liveWindow{size, size, "on_close"} }
	writer := liveFile{name: "writer", topics: []string{"in"}, partitions: 1, column: "at", workers: 1, verb: window(time.Second)}
	reader := liveFile{
		name: "reader", topics: []string{writer.output()}, partitions: 1, column: "window_start",
		outOfOrder: 5 * time.Second, idle: time.Second, workers: 1, verb: window(4 * time.Second),
	}
	rows := steady{{time.Second, 0, "a"}, {time.Second, 0, "a"}}
	s := liveScenario{[]liveFile{writer, reader}, []liveStep{startWorkers{stage: 0}, startWorkers{stage: 1}, rows, expect{clock: true}}}
	if v := s.play(t); v != nil {
		t.Errorf("%s\n\n%s", v.symptom, v.detail)
	}
}

// A liveScenario has a reader, perhaps behind a writer. No worker runs at its beginning.
type liveScenario struct {
	files []liveFile
	steps []liveStep
}

// A liveStep happens to live pipelines. Shrinking removes steps, so one that cannot happen does nothing.
type liveStep interface{ play(*liveWorld) }

// A liveWorld is a world that plays a liveScenario.
type liveWorld struct {
	*world
	stages []*stage
	rows   int       // so far
	latest time.Time // the event time of the last row
	story  []string  // for a failure's message; each line begins with its time
}

// A stage is a pipeline with its workers.
type stage struct {
	liveFile
	world    *liveWorld
	machines []*machine
	on       []*worker // by machine; nil if it runs none
	changed  time.Time // when a worker last came or went

	starts  map[string]map[int32]int64 // by output, its end at the last rewind to the beginning
	repeats int                        // the rewinds to a time since then
}

func (s liveScenario) play(t *testing.T) *violation {
	w := &liveWorld{latest: origin.Add(time.Hour)}
	v := inWorld(t, scenario{pipeline: pipeline{tasks: 1}}, func(inner *world) {
		w.world = inner
		for _, f := range s.files {
			w.addStage(f)
		}
		for _, step := range s.steps {
			w.played++
			step.play(w)
		}
		w.closeAll()
	})
	if v != nil {
		slices.SortStableFunc(w.story, func(a, b string) int { return cmp.Compare(a[:len(clockFormat)], b[:len(clockFormat)]) })
		text := ""
		for _, f := range s.files {
			text += fmt.Sprintf("%v# partitions of the input: %d\n\n", f, f.partitions)
		}
		v.detail = text + strings.Join(w.story, "\n") + "\n\n" + v.detail
	}
	return v
}

func (w *liveWorld) tell(at time.Time, format string, args ...any) {
	w.story = append(w.story, at.UTC().Format(clockFormat)+" "+fmt.Sprintf(format, args...))
}

func (w *liveWorld) addStage(f liveFile) {
	s := &stage{liveFile: f, world: w, on: make([]*worker, f.workers), starts: map[string]map[int32]int64{}}
	for i := range f.workers {
		s.machines = append(s.machines, &machine{f.name + "-" + machineName(i), vfstest.NewMem()})
	}
	for _, topic := range f.topics {
		check(w.client.CreateTopics(w.ctx, client.TopicSpec{Name: topic, Partitions: int32(f.partitions)}))
	}
	w.stages = append(w.stages, s)
}

// closeAll sends later rows to every partition, so that the results of all others are due.
func (w *liveWorld) closeAll() {
	first := w.stages[0]
	for range 2 { // the second rows close a writer's windows of the first
		w.latest = w.latest.Add(15 * time.Second)
		for i := range max(len(liveKeys), first.partitions*len(first.topics)) {
			w.send(w.next(drawnRow{time.Millisecond, i / len(first.topics) % first.partitions, liveKeys[i%len(liveKeys)]}))
		}
	}
	expect{}.play(w)
}

// A drawnRow gets its id and its time when it is played.
type drawnRow struct {
	gap       time.Duration // in event time, since the row before
	partition int
	k         string
}

func (w *liveWorld) next(r drawnRow) record {
	w.rows++
	w.latest = w.latest.Add(r.gap)
	topics := w.stages[0].topics
	return record{source: topics[w.rows%len(topics)], split: r.partition, values: values{"id": w.rows, "k": r.k, "v": w.rows * w.rows, "at": w.latest}}
}

func (w *liveWorld) send(r record) {
	check(w.producer.Append(r.source, int32(r.split), time.Now().UnixMilli(), nil, must(json.Marshal(r.values))))
	check(w.producer.Flush(w.ctx))
}

// steady rows arrive at the pace of their event times.
type steady []drawnRow

func (rows steady) play(w *liveWorld) {
	for _, r := range rows {
		time.Sleep(r.gap)
		w.send(w.next(r))
	}
}

// An inputPause is a silence, after which one partition after another delivers the rows that it has kept.
type inputPause struct {
	lasts  time.Duration
	rows   []drawnRow
	order  []int
	spread time.Duration // from the first partition to the last
}

func (p inputPause) play(w *liveWorld) {
	time.Sleep(p.lasts)
	first := w.stages[0]
	if first.hasClock() && !first.isIdleAfter(p.lasts) {
		p.spread = min(p.spread, followDelay)
	}
	var records []record
	for _, r := range p.rows {
		records = append(records, w.next(r))
	}
	for i, partition := range p.order {
		if i > 0 {
			time.Sleep(p.spread / time.Duration(len(p.order)-1))
		}
		for _, r := range records {
			if r.split == partition {
				w.send(r)
			}
		}
	}
}

// isIdleAfter reports whether the pipeline has a single source, and a silence has surely made all its partitions idle.
// With on_silence: advance, only that gives them the time of idle to resume.
func (s *stage) isIdleAfter(silence time.Duration) bool {
	watched := time.Since(s.changed) - 2*sessionTimeout
	if k := s.on[0]; s.workers == 1 && k != nil {
		if stats := k.pipeline.Stats(); stats.Status == engine.StatusRunning {
			watched = time.Since(stats.StatusSince)
		}
	}
	return len(s.topics) == 1 && min(silence, watched) > s.idle+inFlight
}

// startWorkers starts those of a stage that do not run.
type startWorkers struct {
	stage    int
	killedAt int // the step at which the first of them is killed; 0 if it is not
}

func (e startWorkers) play(w *liveWorld) {
	s := w.stages[e.stage]
	first := slices.Index(s.on, nil)
	s.start()
	if first < 0 || e.killedAt == 0 {
		return
	}
	s.on[first].link.holdAt(e.killedAt)
	select {
	case <-s.on[first].link.held():
	case <-time.After(sessionTimeout + inFlight):
	}
	s.end(first+1, true)
}

// endWorkers stops or kills the first workers of a stage.
type endWorkers struct {
	stage, workers int
	kills          bool
}

func (e endWorkers) play(w *liveWorld) { w.stages[e.stage].end(e.workers, e.kills) }

func (s *stage) options() engine.Options {
	return engine.Options{
		Graph: must(dsl.Parse("p.yaml", []byte(s.String()), dsl.Catalog{})), Dir: s.world.dir,
		Parallelism: 1 + len(s.world.workers)%2, SessionTimeout: sessionTimeout, Logger: slog.New(slog.DiscardHandler),
	}
}

func (s *stage) start() {
	for i, k := range s.on {
		if k == nil {
			s.on[i] = s.world.openWorker(s.machines[i], s.options())
			s.on[i].start()
			s.note(i, "starts")
		}
	}
}

func (s *stage) end(workers int, kills bool) {
	s.checkWorkers()
	for i, k := range s.on[:workers] {
		switch {
		case k == nil:
		case kills:
			s.note(i, "is killed")
			k.link.cut()
			k.cancel()
			k.link.release()
			// It takes half a minute to give up, and has its disk until then.
			s.on[i], s.machines[i] = nil, &machine{k.machine.worker, vfstest.NewMem()}
		default:
			s.note(i, "is stopped")
			k.leave()
		}
	}
	for i, k := range s.on[:workers] {
		if k == nil {
			continue
		}
		if err := k.stop(); err != nil {
			violated("a run fails", "worker %s returned: %v", k.machine.worker, err)
		}
		s.on[i] = nil
	}
}

func (s *stage) note(machine int, what string) {
	s.changed = time.Now()
	s.world.tell(s.changed, "%s %s", s.machines[machine].worker, what)
}

func (s *stage) checkWorkers() {
	for _, k := range s.on {
		if k != nil && k.ended() {
			violated("a run fails", "worker %s returned: %v", k.machine.worker, k.err)
		}
	}
}

// rewindReader stops the last stage, rewinds it and starts it again.
type rewindReader struct {
	by time.Duration // 0 for the beginning
}

func (r rewindReader) play(w *liveWorld) {
	expect{}.play(w)
	s := w.stages[len(w.stages)-1]
	if len(s.audit().got) == 0 {
		return // it may have committed nothing
	}
	s.end(s.workers, false)
	var to time.Time
	if r.by > 0 {
		to = time.Now().Add(-r.by)
	}
	o := s.options()
	link := newLink(w.log.Session(log.SessionOptions{}))
	o.Cluster = link
	o.FS, o.StateDir = vfstest.NewMem(), "rewind"
	w.tell(time.Now(), "%s is rewound to %s", s.name, to.UTC().Format(time.RFC3339Nano))
	if err := rewindUntil(w.ctx, o, to, link, 0); err != nil {
		violated("a rewind fails", "%v", err)
	}
	s.repeats++
	if to.IsZero() {
		s.forgetOutputs()
	}
	s.start()
}

func (s *stage) forgetOutputs() {
	s.repeats = 0
	for _, topic := range []string{s.output(), s.lateOutput()} {
		s.starts[topic] = map[int32]int64{}
		for tp, end := range s.world.offsets(topic, client.HighWatermark) {
			s.starts[topic][tp.Partition] = end
		}
	}
}

// expect starts all workers, and waits without input until the law holds.
type expect struct {
	clock bool // it also waits for the results that only the clock closes
}

func (e expect) play(w *liveWorld) {
	for _, s := range w.stages {
		s.start()
	}
	w.tell(time.Now(), "results are expected; also the clock's: %t", e.clock)
	end := origin.AddDate(1, 0, 0)
	held := end // how far the writer lets the reader go
	for i, s := range w.stages {
		least := s.await(dueTime, func(a audit) time.Time {
			return slices.MinFunc([]time.Time{a.leastWatermark(), held.Add(-s.outOfOrder)}, time.Time.Compare)
		})
		if e.clock && s.hasClock() {
			s.await(dueTime+time.Duration(2*i)*writerTimeout, func(audit) time.Time { return end }) // rows that follow the start of one timeout wait for the next
		}
		switch verb := s.verb.(type) {
		case liveCopy:
			held = least.Add(verb.shift)
		case liveWindow:
			held = least.Add(-verb.size)
		}
	}
}

// await waits until the law holds at a watermark, and returns that.
func (s *stage) await(limit time.Duration, watermark func(audit) time.Time) time.Time {
	for began := time.Now(); ; time.Sleep(glance + time.Since(began)/8) {
		s.checkWorkers()
		a := s.audit()
		v := a.check(watermark(a))
		if v == nil {
			return watermark(a)
		}
		if time.Since(began) > limit {
			for _, each := range s.world.stages {
				each.audit().tell()
			}
			panic(v)
		}
	}
}
