package conformance

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// The topic "history" has a row for each second from historyStart on.
const historyRows = 600

var historyStart = time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC)

func timeOfRow(id int) time.Time { return historyStart.Add(time.Duration(id) * time.Second) }

// isAborted alternates between runs of ten rows, so that the open transactions of two producers interleave.
func isAborted(id int) bool { return id/10%2 == 0 }

// history is a node whose disk no longer has the records of the topic.
type history struct {
	*rig.Node
	records []*kgo.Record
}

func TestTieredHistory(t *testing.T) {
	t.Setenv("AWS_ENDPOINT_URL", rig.StartMinIO(t).Endpoint())
	h := &history{Node: rig.StartNode(t, "--tier", "s3://"+rig.Bucket, "-c", "log.retention.check.interval.ms=200")}
	h.write(t)
	h.Kill() // so that it has nothing in memory either
	h.Start()
	h.awaitEviction(t)
	for name, test := range map[string]func(*testing.T){
		"java": h.readBy(h.java), "librdkafka": h.readBy(h.librdkafka), "kcat": h.readBy(h.kcat), "franz-go": h.readBy(h.franz),
		"query": h.query, "pipeline": h.pipeline, "share groups": h.share,
	} {
		t.Run(name, test)
	}
}

func (h *history) client(t *testing.T, opts ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(h.Brokers))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

// write writes transactions that span several objects each.
func (h *history) write(t *testing.T) {
	rig.Until(t, func() error { // the node may still be checking the store
		_, said, err := rig.Millrace(t, "topic", "create", "history", "--partitions", "1", "--brokers", h.Brokers,
			"-c", "remote.storage.enable=true", "-c", "retention.ms=-1", "-c", "local.retention.ms=1", "-c", "segment.bytes=1024")
		if err != nil {
			return errors.New(said)
		}
		return nil
	})
	h.writeRows(t)
	h.awaitEviction(t)
}

func (h *history) writeRows(t *testing.T, opts ...kgo.Opt) {
	for id := range historyRows {
		h.records = append(h.records, &kgo.Record{Topic: "history", Timestamp: timeOfRow(id), Value: fmt.Appendf(nil, `{"id":%d}`, id)})
	}
	ctx := t.Context()
	aborting, committing := h.client(t, append(opts, kgo.TransactionalID("aborting"))...), h.client(t, append(opts, kgo.TransactionalID("committing"))...)
	for records := range slices.Chunk(h.records, historyRows/2) {
		err := errors.Join(aborting.BeginTransaction(), committing.BeginTransaction())
		for runs := range slices.Chunk(records, 20) {
			err = errors.Join(err, aborting.ProduceSync(ctx, runs[:10]...).FirstErr(), committing.ProduceSync(ctx, runs[10:]...).FirstErr())
		}
		if err := errors.Join(err, aborting.EndTransaction(ctx, kgo.TryAbort), committing.EndTransaction(ctx, kgo.TryCommit)); err != nil {
			t.Fatal(err)
		}
	}
}

func (h *history) awaitEviction(t *testing.T) {
	admin := kadm.NewClient(h.client(t))
	rig.Until(t, func() error {
		starts, err := admin.ListLocalLogStartOffsets(t.Context(), "history")
		if start, _ := starts.Lookup("history", 0); start.Offset <= h.records[historyRows-1].Offset {
			return errors.Join(fmt.Errorf("the local log begins at %d", start.Offset), err)
		}
		return nil
	})
}

// readBy tests a client, which returns a line with offset and value for each record from a time on.
func (h *history) readBy(read func(t *testing.T, isolation string, fromMs int64) string) func(*testing.T) {
	return func(t *testing.T) {
		// Row 125 lies within a batch of an aborted transaction that began in an earlier object.
		for isolation, from := range map[string]int{"read_uncommitted": 0, "read_committed": 125} {
			var want strings.Builder
			for id, r := range h.records {
				if id >= from && (isolation == "read_uncommitted" || !isAborted(id)) {
					fmt.Fprintf(&want, "%d %s\n", r.Offset, r.Value)
				}
			}
			if got := read(t, isolation, timeOfRow(from).UnixMilli()); got != want.String() {
				t.Errorf("%s from row %d:\n got %q\nwant %q", isolation, from, got, &want)
			}
		}
	}
}

func (h *history) java(t *testing.T, isolation string, fromMs int64) string {
	dir, java := installJava(t)
	return h.output(t, dir, "java", append(java, "Read", "history", isolation, fmt.Sprint(fromMs))...)
}

func (h *history) librdkafka(t *testing.T, isolation string, fromMs int64) string {
	return h.output(t, installLibrdkafka(t), filepath.Join("venv", "bin", "python"), "read.py", "history", isolation, fmt.Sprint(fromMs))
}

func (h *history) kcat(t *testing.T, isolation string, fromMs int64) string {
	args := []string{"-C", "-t", "history", "-e", "-m", "120", "-o", fmt.Sprint("s@", fromMs), "-f", `%o %s\n`}
	if isolation != "default" {
		args = append(args, "-X", "isolation.level="+isolation)
	}
	return kcat(t, h.Brokers, "", args...)
}

func (h *history) franz(t *testing.T, isolation string, fromMs int64) string {
	level := kgo.ReadUncommitted()
	if isolation == "read_committed" {
		level = kgo.ReadCommitted()
	}
	cl := h.client(t, kgo.ConsumeTopics("history"), kgo.FetchIsolationLevel(level), kgo.ConsumeResetOffset(kgo.NewOffset().AfterMilli(fromMs)))
	ctx, cancel := context.WithTimeout(t.Context(), testwait.Limit)
	defer cancel()
	var lines strings.Builder
	for last := int64(0); last < h.records[historyRows-1].Offset && ctx.Err() == nil; {
		for _, r := range cl.PollFetches(ctx).Records() {
			fmt.Fprintf(&lines, "%d %s\n", r.Offset, r.Value)
			last = r.Offset
		}
	}
	return lines.String()
}

func (h *history) output(t *testing.T, dir, program string, args ...string) string {
	ctx, cancel := context.WithTimeout(t.Context(), testwait.Limit)
	defer cancel()
	var problems strings.Builder
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Env, cmd.Stderr = dir, append(os.Environ(), "BROKER="+h.Brokers), &problems
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", program, err, &problems)
	}
	return string(out)
}

func (h *history) share(t *testing.T) {
	q := newQueue(t, endpoint{broker: h.Brokers, nodes: 1}, "history")
	q.records = h.records
	q.start()
	q.awaitFinished()
	q.check(isAborted)
}

// totals returns the count and the sum of the committed rows from each of the given ones on.
func totals(from ...int) string {
	n, sum := 0, 0
	for _, id := range from {
		for ; id < historyRows; id++ {
			if !isAborted(id) {
				n, sum = n+1, sum+id
			}
		}
	}
	return fmt.Sprintf(`"n":%d,"total":%d}`, n, sum)
}

// prints returns an error unless the result of a query has the wanted text.
func (h *history) prints(t *testing.T, want string, query ...string) error {
	out, said, err := rig.Millrace(t, append([]string{"query", "--brokers", h.Brokers, "-o", "json"}, query...)...)
	if err != nil || !strings.Contains(out, want) {
		return fmt.Errorf("query %q: want %s in:\n%s%s", query, want, out, said)
	}
	return nil
}

const countAndSum = "n: count(), total: sum(id)"

func (h *history) query(t *testing.T) {
	if err := errors.Join(h.prints(t, totals(0), "history", "--compute", countAndSum),
		h.prints(t, totals(135), "history", "--compute", countAndSum, "--from", timeOfRow(135).Format(time.RFC3339))); err != nil {
		t.Error(err)
	}
}

const historyPipeline = `
pipeline: recount
sources:
  rows: {topic: history, schema: {id: int64}}
operators:
  keyed: {from: rows, set: {known: id >= 0}}
  sums: {from: keyed, aggregate: {by: [known], compute: {%s}}}
sinks:
  copies: {from: rows, topic: copies}
  totals: {from: sums, topic: totals}
`

// pipeline reads the history three times: at its first start, to rebuild a changed state, and after a rewind.
func (h *history) pipeline(t *testing.T) {
	worker := h.Run(t, fmt.Sprintf(historyPipeline, "n: count()"))
	rig.Until(t, func() error { return h.prints(t, totals(0), "copies", "--compute", countAndSum) })
	if err := worker.Stop(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}

	edited := fmt.Sprintf(historyPipeline, countAndSum)
	h.Run(t, edited, "--rebuild-state", "sums")
	hasTotals := func() error { return h.prints(t, totals(0), "recount:totals") }
	rig.Until(t, hasTotals)

	rig.Must(t, "pipeline", "rewind", rig.WriteFile(t, "pipeline.yaml", edited), "--to", timeOfRow(335).Format(time.RFC3339), "--brokers", h.Brokers, "--yes")
	// No rewind point lies within the first commit, so the rewind goes back to the beginning.
	rig.Until(t, func() error { return h.prints(t, totals(0, 0), "copies", "--compute", countAndSum) })
	rig.Until(t, func() error { return h.prints(t, totals(0), "recount:copies", "--compute", countAndSum) })
	rig.Until(t, hasTotals)
}
