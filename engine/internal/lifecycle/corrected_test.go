package lifecycle

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// showTime is enough for running pipelines to read a backlog, and less than the default of idle.
const showTime = 20 * time.Second

// TestCorrections holds law 18 for the pipelines that run. TestRefusals has the others.
func TestCorrections(t *testing.T) { playDisorder(t, drawCorrections, testseed.Size(12, 100)) }

func fileHead(name string, workers int) string {
	return fmt.Sprintf("pipeline: %s\noptions: {state_partitions: 2, workers: %d}\n", name, workers)
}

func lintText(text string) error {
	_, err := dsl.Parse("p.yaml", []byte(text), dsl.Catalog{})
	return err
}

// batchLaw is law 18: each topic holds the table that a batch over all rows gives.
type batchLaw struct {
	first  tableMaker
	topics map[string][]tableStep // the steps that lead from the first table to each topic
}

func (l batchLaw) check(w *disorderWorld) *violation {
	for _, topic := range sortedKeys(l.topics) {
		t := l.first.table(w.sent)
		for _, step := range l.topics[topic] {
			t = step.apply(t)
		}
		got, want := bag{}, bag{}
		for _, v := range t.rows {
			want[v.format(t.columns)]++
		}
		for _, v := range w.lastValues(topic) {
			got[v.format(t.columns)]++
		}
		if lacks, surplus := want.minus(got), got.minus(want); lacks != nil || surplus != nil {
			return newViolation("a table differs from a batch", "%s lacks\n%s\nand should not have\n%s", topic, lines(lacks), lines(surplus))
		}
	}
	return nil
}

func (batchLaw) finish(w *disorderWorld) { awaitLaw(showTime).play(w) }

// lastValues returns the rows of the table in a topic.
func (w *world) lastValues(topic string) map[string]values {
	last := map[string]values{}
	for _, m := range w.readTopic(topic) {
		if m.value == nil {
			delete(last, m.key)
		} else {
			last[m.key] = decodeValues(m.value)
		}
	}
	return last
}

// readAsStream starts a pipeline that adds up the records of a table's topic. It must stop before it writes a row.
type readAsStream struct{ topic string }

func (r readAsStream) play(w *disorderWorld) {
	const body = `sources:
  rows: {topic: %s, schema: {n: int64|null}}
operators:
  total: {from: rows, aggregate: {compute: {n: sum(n)}}}
sinks:
  out: {from: total, topic: naive-out}
`
	w.await(showTime)
	if len(w.readTopic(r.topic)) == 0 {
		return
	}
	w.addStage(liveFile{name: "naive", workers: 1, text: fileHead("naive", 1) + fmt.Sprintf(body, r.topic)})
	s := w.stages[len(w.stages)-1]
	w.stages = w.stages[:len(w.stages)-1]
	s.start()
	k := s.on[0]
	select {
	case <-k.done:
	case <-time.After(showTime):
		violated("a table is read as a stream", "the reader of %s runs", r.topic)
	}
	if k.err == nil || !strings.Contains(k.err.Error(), "table") || w.readTopic("naive-out") != nil {
		violated("a table is read as a stream", "the reader of %s wrote %d records, and returned: %v", r.topic, len(w.readTopic("naive-out")), k.err)
	}
}
