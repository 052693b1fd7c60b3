package pipelines

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/conformance/kafka"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// copyRows is a pipeline that copies the rows of one topic to another.
func copyRows(name, from, to string) string {
	return fmt.Sprintf(`
pipeline: %s
sources:
  rows: {topic: %s, schema: {id: int64}}
sinks:
  out: {from: rows, topic: %s}
`, name, from, to)
}

func ids(from, to int) []string {
	var rows []string
	for id := from; id <= to; id++ {
		rows = append(rows, fmt.Sprintf(`{"id":%d}`, id))
	}
	return rows
}

// hasRows waits until a topic holds these rows, and fails if it holds a row twice or another one.
func (ts *topics) hasRows(name string, want []string) {
	ts.t.Helper()
	want = slices.Sorted(slices.Values(want))
	var got []string
	testwait.Until(ts.t, fmt.Sprintf("%d rows in %s", len(want), name), func() bool {
		got = ts.rows(name)
		return len(got) >= len(want)
	})
	if !slices.Equal(got, want) {
		ts.t.Fatalf("%s holds %d rows\n%s\nwant %d\n%s", name, len(got), tail(strings.Join(got, "\n")), len(want), tail(strings.Join(want, "\n")))
	}
}

// Somebody adds a partition to a topic while a pipeline reads it, and producers use it at once.
func addedPartition(t *testing.T, k *kafka.Cluster) {
	ts := topicsOf(t, k)
	ts.create("added-in", 1)
	ts.create("added-out", 1)
	p := startPipeline(t, copyRows("added", "added-in", "added-out"), "--brokers", k.Brokers())
	ts.write("added-in", 0, ids(1, 3)...)
	ts.hasRows("added-out", ids(1, 3))
	if _, err := ts.admin.UpdatePartitions(t.Context(), 3, "added-in"); err != nil {
		t.Fatal(err)
	}
	testwait.Until(t, "leader of the new partition", func() bool {
		topics, err := ts.admin.ListTopics(t.Context(), "added-in")
		return err == nil && len(topics["added-in"].Partitions) == 3 && topics["added-in"].Partitions[2].Leader >= 0
	})
	ts = topicsOf(t, k) // a producer that knows the new partitions
	ts.write("added-in", 2, ids(4, 6)...)
	ts.write("added-in", 0, ids(7, 9)...)
	ts.hasRows("added-out", ids(1, 9))
	if err := p.stop(syscall.SIGTERM); err != nil {
		t.Errorf("the pipeline ended with %v", err)
	}
}

// A topic that was deleted and created again is another topic: offsets in the old one mean nothing in it.
func recreatedTopic(t *testing.T, k *kafka.Cluster) {
	ts := topicsOf(t, k)
	ts.create("again-in", 1)
	ts.create("again-out", 1)
	p := startPipeline(t, copyRows("again", "again-in", "again-out"), "--brokers", k.Brokers())
	ts.write("again-in", 0, ids(1, 5)...)
	ts.hasRows("again-out", ids(1, 5))
	if err := p.stop(syscall.SIGTERM); err != nil {
		t.Fatalf("the pipeline ended with %v", err)
	}
	ts.remove("again-in")
	testwait.Until(t, "new topic", func() bool {
		_, err := ts.admin.CreateTopic(t.Context(), 1, -1, nil, "again-in")
		return err == nil
	})
	ts.write("again-in", 0, ids(11, 20)...)
	p.start()
	if err := p.wait(); err == nil || !strings.Contains(p.said.String(), "topic again-in was deleted and created again") {
		t.Fatalf("over another topic of the same name the pipeline ended with %v", err)
	}
	ts.hasRows("again-out", ids(1, 5))
}

// silence is a pipeline whose source has nothing new for longer than the cluster keeps offsets.
type silence struct {
	ts    *topics
	p     *pipeline
	since time.Time
}

func beginSilence(t *testing.T, k *kafka.Cluster) *silence {
	ts := topicsOf(t, k)
	ts.create("silent-in", 1)
	ts.create("silent-out", 1)
	s := &silence{ts: ts, p: startPipeline(t, copyRows("silent", "silent-in", "silent-out"), "--brokers", k.Brokers())}
	ts.write("silent-in", 0, ids(1, 5)...)
	ts.hasRows("silent-out", ids(1, 5))
	s.since = time.Now()
	return s
}

// end looks whether the pipeline continues after the silence, and after it was stopped for as long.
func (s *silence) end(t *testing.T) {
	const forgotten = 70 * time.Second // a minute, and the time to look
	time.Sleep(time.Until(s.since.Add(forgotten)))
	s.ts.write("silent-in", 0, ids(6, 7)...)
	s.ts.hasRows("silent-out", ids(1, 7))
	if err := s.p.stop(syscall.SIGTERM); err != nil {
		t.Fatalf("the pipeline ended with %v", err)
	}
	testwait.Until(t, "end of the group's offsets", func() bool {
		offsets, err := s.ts.admin.FetchOffsets(t.Context(), "silent")
		_, kept := offsets.Lookup("silent-in", 0)
		return err == nil && !kept
	})
	s.ts.write("silent-in", 0, ids(8, 9)...)
	s.p.start()
	s.ts.hasRows("silent-out", ids(1, 9))
	if err := s.p.stop(syscall.SIGTERM); err != nil {
		t.Errorf("after its offsets were forgotten the pipeline ended with %v", err)
	}
}
