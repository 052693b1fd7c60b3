package lifecycle

import (
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/query/outputs"
)

// A chainOutput is what the checks remember of a topic that a pipeline writes.
type chainOutput struct {
	// starts has the topic's ends after the last rewind. The rows from there on must be right, and come once.
	starts  map[int32]int64
	earlier bag // the rows before starts
	// compacted has the rows from starts on that compaction has removed.
	compacted bag
}

func (o *chainOutput) remove(m message, shown string) {
	if m.offset >= o.starts[m.partition] {
		o.compacted[shown]++
	}
}

// showChainRow formats the value of a record as the model does a row of a stream.
func showChainRow(value []byte) string {
	v := decodeValues(value)
	v["at"] = must(time.Parse(time.RFC3339, v["at"].(string))).Format(time.RFC3339Nano)
	return relation{columns: chainColumns}.show(v)
}

// written returns the rows of a stream's topic since the last rewind.
func (w *chainWorld) written(topic string) bag {
	got := maps.Clone(w.outputs[topic].compacted)
	for _, m := range w.readTopicFrom(topic, w.outputs[topic].starts) {
		if m.value != nil {
			got[showChainRow(m.value)]++
		}
	}
	return got
}

// noteRewind lets some pipelines write their rows again.
func (w *chainWorld) noteRewind(files []int) {
	ports := w.chain.model(w.input, w.partitions, w.unread)
	for _, file := range files {
		w.rewound[file] = true
		for _, topic := range w.chain.sinksOf(file) {
			if ports[topic].table {
				continue
			}
			o, starts := w.outputs[topic], map[int32]int64{}
			for partition, end := range w.offsets(topic, client.LastStable) {
				starts[partition.Partition] = end
			}
			for shown, n := range w.written(topic) {
				o.earlier[shown] += n
			}
			o.starts, o.compacted = starts, bag{}
		}
	}
}

// await waits until every topic has the rows that are due.
func (w *chainWorld) await() { w.awaitCheck(w.checkSafety) }

// awaitCheck waits until a check finds no violation.
func (w *chainWorld) awaitCheck(find func() *violation) {
	for began := time.Now(); ; time.Sleep(glance + time.Since(began)/4) {
		v := find()
		if v == nil {
			return
		}
		if time.Since(began) > dueTime {
			w.fail(v)
		}
	}
}

// checkSafety ends the scenario at a violation that waiting cannot mend. It returns the first other one, or nil.
func (w *chainWorld) checkSafety() (first *violation) {
	for _, s := range w.stages {
		s.checkWorkers()
	}
	for at, late := range w.lateRows() {
		if late > w.excused[at] {
			w.fail(newViolation("a row is late", "%s has dropped %d rows at %s", at.worker.machine.worker, late-w.excused[at], at.node))
		}
	}
	ports := w.chain.model(w.input, w.partitions, w.unread)
	for _, n := range w.chain.nodes {
		if w.outputs[n.name] == nil {
			continue
		}
		if v := w.checkOutput(n.name, ports[n.name]); first == nil {
			first = v
		}
	}
	return first
}

// A workersNode is a node in one process.
type workersNode struct {
	worker *worker
	node   string
}

// lateRows returns what the workers have counted.
func (w *chainWorld) lateRows() map[workersNode]int64 {
	late := map[workersNode]int64{}
	for _, k := range w.workers {
		for _, n := range k.pipeline.Stats().Nodes {
			late[workersNode{k, n.Name}] = n.Late
		}
	}
	return late
}

// excuseLateRows forgives the rows that a bad deploy has made late.
func (w *chainWorld) excuseLateRows() { w.excused = w.lateRows() }

// checkOutput is checkSafety for one topic.
func (w *chainWorld) checkOutput(topic string, p chainPort) *violation {
	got := bag{}
	if p.table {
		for _, v := range (sink{name: topic, connector: "topic", target: topic}).rows(w.world, p.relation) {
			if w.chain.hasVersions(topic) {
				v["at"] = must(time.Parse(time.RFC3339, v["at"].(string))).Format(time.RFC3339Nano)
			}
			got[p.show(v)]++
		}
		if lacks := p.bagOf(p.due).minus(got); lacks != nil {
			return newViolation("a table is wrong", "%s lacks\n%s\nand has\n%s", topic, lines(lacks), lines(got.minus(nil)))
		}
		return nil
	}
	got = w.written(topic)
	if surplus := got.minus(p.bagOf(p.rows)); surplus != nil {
		w.fail(newViolation("a result is wrong", "%s should not have\n%s\nand lacks\n%s", topic, lines(surplus), lines(p.bagOf(p.rows).minus(got))))
	}
	for shown, n := range w.outputs[topic].earlier {
		got[shown] += n
	}
	if lacks := p.bagOf(p.due).minus(got); lacks != nil {
		return newViolation("a result that is due does not come", "at the watermark %s, %s lacks\n%s", timestamp(p.watermark), topic, lines(lacks))
	}
	return nil
}

// checkQueries checks the records that the exact marks of rewinds leave to queries. They have nothing of a bad deploy.
// It returns a violation for rows that are missing, since a topic whose outdated records satisfy await may still get them.
func (w *chainWorld) checkQueries() (first *violation) {
	ports := w.chain.model(w.input, w.partitions, w.unread)
	for file := range w.rewound {
		for _, s := range must(outputs.Read(w.ctx, w.client.Cluster(), fileName(file))).Sinks {
			p := ports[s.Topic]
			if p.table || w.unread[s.Topic] != nil || slices.ContainsFunc(s.Rewinds, func(m outputs.Mark) bool { return m.Inexact }) {
				continue
			}
			got := bag{}
			for _, m := range w.readTopic(s.Topic) {
				if !slices.ContainsFunc(s.Rewinds, m.isOutdatedBy) {
					got[showChainRow(m.value)]++
				}
			}
			lacks, surplus := p.bagOf(p.due).minus(got), got.minus(p.bagOf(p.rows))
			v := newViolation("a query after a rewind is wrong", "with the marks %s, %s lacks\n%s\nand should not have\n%s",
				must(json.Marshal(s.Rewinds)), s.Topic, lines(lacks), lines(surplus))
			switch {
			case surplus != nil:
				w.fail(v)
			case lacks != nil && first == nil:
				first = v
			}
		}
	}
	return first
}

func (m message) isOutdatedBy(mark outputs.Mark) bool {
	switch partition := int(m.partition); {
	case partition >= len(mark.Offsets) || m.offset >= mark.Offsets[partition]:
		return false
	case mark.Starts != nil:
		return partition >= len(mark.Starts) || m.offset >= mark.Starts[partition]
	}
	return mark.From == nil || must(time.Parse(time.RFC3339, decodeValues(m.value)[mark.Column].(string))).UnixMicro() >= *mark.From
}

// fail adds the records of all pipelines to the story, and ends the scenario.
func (w *chainWorld) fail(v *violation) {
	for _, topic := range sortedKeys(w.outputs) {
		for _, m := range w.readTopic(topic) {
			w.tell(m.written, "    %s/%d@%d %s", topic, m.partition, m.offset, m.value)
		}
	}
	panic(v)
}
