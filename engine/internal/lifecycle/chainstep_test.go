package lifecycle

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log"
)

const (
	compactEvery = time.Second
	neverMs      = "999999999999"
)

// An inflow sends rows. Their event times do not depend on the clock.
type inflow struct {
	rows []record
	gap  time.Duration // before each row
}

func (f inflow) play(w *chainWorld) {
	for _, r := range f.rows {
		if w.partitions[r.source] == 0 {
			continue
		}
		time.Sleep(f.gap)
		r.split %= w.partitions[r.source]
		check(w.producer.Append(r.source, int32(r.split), time.Now().UnixMilli(), fmt.Append(nil, r.values["v"]), r.json()))
		check(w.producer.Flush(w.ctx))
		w.input = append(w.input, r)
		w.tell(time.Now(), "  %v", r)
	}
}

// A lull is a time in which nothing happens.
type lull time.Duration

func (l lull) play(*chainWorld) { time.Sleep(time.Duration(l)) }

// launch resumes a pipeline, and starts its workers that do not run.
type launch struct {
	file     int
	killedAt int // see startWorkers
}

func (l launch) play(w *chainWorld) {
	if w.paused[l.file] {
		check(engine.Resume(w.ctx, w.client.Cluster(), fileName(l.file)))
		w.paused[l.file] = false
		w.tell(time.Now(), "%s is resumed", fileName(l.file))
	}
	startWorkers{l.file, l.killedAt}.play(w.liveWorld)
}

// halt stops or kills the first workers of a pipeline.
type halt struct {
	file, workers int
	kills         bool
}

func (h halt) play(w *chainWorld) {
	s := w.stages[h.file]
	s.end(min(h.workers, s.workers), h.kills)
}

func (w *chainWorld) stopFile(file int) { w.stages[file].end(w.stages[file].workers, false) }

// pauseFile is `millrace pipeline pause`.
type pauseFile int

func (p pauseFile) play(w *chainWorld) {
	file := int(p)
	err := engine.Pause(w.ctx, w.client.Cluster(), fileName(file), engine.PauseInfo{})
	if errors.Is(err, engine.ErrUnknownPipeline) { // no worker has come that far
		return
	}
	check(err)
	w.paused[file] = true
	w.tell(time.Now(), "%s is paused", fileName(file))
}

// addPartition grows a topic. The producers of an input use the partition at once.
type addPartition string

func (a addPartition) play(w *chainWorld) {
	topic := string(a)
	if w.partitions[topic] == 0 {
		return
	}
	w.partitions[topic]++
	check(w.client.GrowTopic(w.ctx, topic, int32(w.partitions[topic])))
	w.tell(time.Now(), "%s gets a partition", topic)
}

// compactTopic stops the only reader of a topic, lets rows arrive, and compacts the topic. It spares a reader that was
// rewound, which stops if the records that it has to read again are gone.
type compactTopic struct {
	topic string
	inflow
}

func (e compactTopic) play(w *chainWorld) {
	readers := w.chain.readersOf(e.topic)
	if w.chain.isInput(e.topic) || len(readers) != 1 || !w.chain.topics[e.topic].compacted || w.rewound[readers[0]] {
		e.inflow.play(w)
		return
	}
	w.stopFile(readers[0])
	e.inflow.play(w)
	time.Sleep(inFlight)
	writer := w.chain.fileOf[e.topic]
	w.stopFile(writer) // or else a record could come and go unseen
	before := w.readTopic(e.topic)
	w.configure(e.topic, "min.compaction.lag.ms", "0")
	time.Sleep(2 * compactEvery)
	w.configure(e.topic, "min.compaction.lag.ms", neverMs)
	w.noteCompaction(e.topic, readers[0], before)
	w.stages[writer].start()
	w.stages[readers[0]].start()
}

// noteCompaction finds the records that a topic has lost.
func (w *chainWorld) noteCompaction(topic string, reader int, before []message) {
	left := w.readTopic(topic)
	if w.unread[topic] == nil {
		w.unread[topic] = bag{}
	}
	for _, m := range before {
		if slices.ContainsFunc(left, func(l message) bool { return l.partition == m.partition && l.offset == m.offset }) {
			continue
		}
		partition := client.TopicPartition{Topic: topic, Partition: m.partition}
		committed := must(w.client.FetchOffsets(w.ctx, fileName(reader), false, partition))
		shown := showChainRow(m.value)
		w.outputs[topic].remove(m, shown)
		if m.offset >= committed[partition].Offset {
			w.unread[topic][shown]++
		}
		w.tell(time.Now(), "compaction removes %s/%d@%d, of which %s has read %d: %s", topic, m.partition, m.offset, fileName(reader), committed[partition].Offset, shown)
	}
}

// rewindFile is `millrace pipeline rewind` of a pipeline that no other reads.
type rewindFile struct {
	file     int
	by       time.Duration // 0 for the beginning
	killedAt int           // the step at which a first attempt is killed; 0 if there is none
}

// notReady has the refusals of a rewind that only ask for another run first.
var notReady = []string{"has not run", "run the pipeline once more", "start those"}

func (r rewindFile) play(w *chainWorld) {
	files := w.chain.downstreamOf(r.file)
	if len(files) > 1 || !w.canRewind(files) {
		return
	}
	var to time.Time
	if r.by > 0 {
		to = time.Now().Add(-r.by)
	}
	w.checkSafety()
	w.tell(time.Now(), "%s is rewound to %s", fileName(r.file), to.UTC().Format(time.RFC3339Nano))
	if r.killedAt > 0 {
		_ = w.attemptRewind(r.file, to, r.killedAt)
	}
	err := w.attemptRewind(r.file, to, 0)
	if err != nil && w.stages[r.file].workers > 1 && strings.Contains(err.Error(), "no rewind point before that time") {
		w.tell(time.Now(), "its workers have no rewind point, so it is rewound to its beginning, as the refusal advises")
		err = w.attemptRewind(r.file, time.Time{}, 0)
	}
	if err != nil && !slices.ContainsFunc(notReady, func(reason string) bool { return strings.Contains(err.Error(), reason) }) {
		violated("a rewind fails", "%v", err)
	}
	w.noteRewind(files)
}

// canRewind reports whether some files exist, and have all their input.
func (w *chainWorld) canRewind(files []int) bool {
	return !slices.ContainsFunc(files, func(file int) bool {
		return w.stages[file].workers == 0 || slices.ContainsFunc(w.chain.sourcesOf(file), func(topic string) bool { return w.unread[topic] != nil })
	})
}

// attemptRewind runs the command, and kills it at a step unless that is 0.
func (w *chainWorld) attemptRewind(file int, to time.Time, killedAt int) error {
	o, link := w.stages[file].options(), newLink(w.log.Session(log.SessionOptions{}))
	o.Cluster, o.FS, o.StateDir = link, vfstest.NewMem(), "rewind"
	return rewindUntil(w.ctx, o, to, link, killedAt)
}

// catchUp starts and resumes all pipelines, and waits without input until the law holds.
type catchUp struct{}

func (catchUp) play(w *chainWorld) {
	for file := range w.stages {
		launch{file: file}.play(w)
	}
	w.tell(time.Now(), "results are expected")
	w.await()
}
