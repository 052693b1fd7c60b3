package soak

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// The copies show lost or repeated output, and the totals lost or repeated changes of state.
const pipelineFile = `
pipeline: counting
options: {state_partitions: 4}
sources:
  rows:
    topic: rows
    schema: {id: int64, bucket: int64, at: timestamp}
    event_time: {field: at, out_of_order: 0s, idle: never}
operators:
  ids: {from: rows, map: {id: id}}
  days: {from: rows, aggregate: {by: [bucket], window: {tumbling: 24h, lateness: 0s}, compute: {n: count(), total: sum(id)}}}
  totals: {from: days, map: {bucket: bucket, n: n, total: total}}
sinks:
  copies: {from: ids, topic: copies}
  totals: {from: totals, topic: totals}
`

const rowPartitions, buckets = 3, 10

// pipelineAsClient kills each node in turn under a pipeline, which must not end, and then a node together
// with the pipeline.
func pipelineAsClient(tr *trial) {
	f := startFeed(tr)
	args := []string{"run", f.file, "--verbose", "--admin-listen", "none", "--data", tr.t.TempDir()}
	p := tr.Spawn("pipeline", args...)
	f.awaitCommit()
	for i, n := range append(tr.Nodes(), tr.Nodes()[0]) {
		tr.fault("kill %v", n)
		n.Kill()
		if i == len(tr.Nodes()) {
			p.Kill()
			p = tr.Spawn("pipeline", args...)
		}
		f.awaitCommit()
		n.Start()
		tr.AwaitInSync()
	}
	f.check()
	p.Stop()
}

// pipelineOnNodes runs a pipeline on one node and its standby on another, and kills each node in turn.
func pipelineOnNodes(tr *trial) {
	f := startFeed(tr)
	for _, n := range tr.Nodes()[:2] {
		n.Stop()
		n.Command = []string{"run", f.file, "--worker", fmt.Sprint(n.ID())}
		n.Start()
		tr.AwaitInSync()
		f.awaitCommit()
	}
	for _, n := range slices.Backward(tr.Nodes()) {
		tr.fault("kill %v, which runs millrace %s", n, n.Command[0])
		n.Kill()
		f.awaitCommit()
		n.Start()
		tr.AwaitInSync()
	}
	f.check()
	for _, n := range tr.Nodes()[:2] { // a pipeline needs the other nodes for its last commit
		n.Stop()
		n.Command = []string{"server"}
		n.Start()
		tr.AwaitInSync()
	}
}

// feed writes numbered rows for the pipeline.
type feed struct {
	tr    *trial
	file  string
	cl    *kgo.Client
	stop  func()
	count chan int // of rows, after stop
}

func startFeed(tr *trial) *feed {
	ctx, stop := context.WithCancel(tr.ctx)
	f := &feed{tr: tr, file: filepath.Join(tr.t.TempDir(), "counting.yaml"), cl: tr.Client(tr.patient()...), stop: stop, count: make(chan int, 1)}
	tr.must(os.WriteFile(f.file, []byte(pipelineFile), 0o644))
	for name, partitions := range map[string]int32{"rows": rowPartitions, "copies": 1, "totals": 1} {
		_, err := kadm.NewClient(f.cl).CreateTopic(ctx, partitions, -1, map[string]*string{"retention.ms": new("-1")}, name)
		tr.must(err)
	}
	tr.clients.Go(func() {
		id := 0
		for ; ctx.Err() == nil; id++ {
			f.cl.Produce(tr.hurry, row(id, 1), func(_ *kgo.Record, err error) {
				if err != nil {
					tr.failed("feed the pipeline: %v", err)
				}
			})
			time.Sleep(25 * time.Millisecond)
		}
		f.count <- id
	})
	return f
}

func row(id, day int) *kgo.Record {
	return &kgo.Record{Topic: "rows", Partition: int32(id % rowPartitions),
		Value: fmt.Appendf(nil, `{"id":%d,"bucket":%d,"at":"2026-01-%02dT12:00:00Z"}`, id, id%buckets, day)}
}

// awaitCommit waits until the pipeline has committed all rows that exist now.
func (f *feed) awaitCommit() {
	f.tr.t.Helper()
	admin := kadm.NewClient(f.cl)
	var ends kadm.ListedOffsets
	f.tr.Await("the end of the rows", func() (err error) {
		if ends, err = admin.ListEndOffsets(within(f.tr.ctx, 5*time.Second), "rows"); err != nil {
			return err
		}
		return ends.Error()
	})
	f.tr.Await("the pipeline to commit", func() error {
		offsets, err := admin.FetchOffsets(within(f.tr.ctx, 5*time.Second), "counting")
		for _, end := range ends["rows"] {
			if o, found := offsets.Lookup("rows", end.Partition); err == nil && (!found || o.At < end.Offset) {
				return fmt.Errorf("it is at %d of %d in partition %d", o.At, end.Offset, end.Partition)
			}
		}
		return err
	})
}

// check closes the window, which has been open through all faults, and compares the outputs with the rows.
func (f *feed) check() {
	f.stop()
	rows := <-f.count
	want := map[string][]string{}
	var counts, totals [buckets]int
	for id := range rows + rowPartitions {
		want["copies"] = append(want["copies"], fmt.Sprintf(`{"id":%d}`, id))
		if id >= rows {
			f.tr.produce(f.cl, row(id, 3))
			continue
		}
		counts[id%buckets]++
		totals[id%buckets] += id
	}
	for b := range buckets {
		want["totals"] = append(want["totals"], fmt.Sprintf(`{"bucket":%d,"n":%d,"total":%d}`, b, counts[b], totals[b]))
	}
	f.awaitCommit()
	for name, want := range want {
		got := f.tr.values(name)
		slices.Sort(got)
		if slices.Sort(want); !slices.Equal(got, want) {
			f.tr.t.Errorf("%s has %d rows, want %d:\n got %.500s\nwant %.500s", name, len(got), len(want), fmt.Sprint(got), fmt.Sprint(want))
		}
	}
}
