package log

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	logclient "github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/tier"
)

const totalsPipeline = `
pipeline: totals
options: {workers: 2, state_partitions: 2}
sources:
  rows: {topic: plain, schema: {k: int64, n: int64}}
operators:
  sums: {from: rows, aggregate: {by: [k], compute: {n: sum(n)}}}
sinks:
  out: {from: sums, topic: sums, key: k}
`

// workloadTopics each get a row of every transaction in both of their partitions.
var workloadTopics = map[string]map[string]*string{
	"plain":     nil,
	"trimmed":   {"segment.bytes": new("1024")},
	"compacted": {"segment.bytes": new("1024"), "cleanup.policy": new("compact"), "delete.retention.ms": new("1")},
	"tiered":    {"segment.bytes": new("4096"), "remote.storage.enable": new("true"), "local.retention.ms": new("1")},
}

// workloadRow is a row of transaction N, or the sum of those with its key.
type workloadRow struct {
	K int64 `json:"k"`
	N int64 `json:"n"`
}

// workload writes numbered transactions, and aborts every fourth.
type workload struct {
	last         int64
	acknowledged sync.Map // the time of each commit, by its number
}

func (l *workload) run(ctx context.Context, brokers []string) {
	for ctx.Err() == nil {
		cl, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.TransactionalID("workload"), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.WithContext(ctx),
			kgo.MetadataMinAge(10*time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }))
		for err == nil {
			err = cmp.Or(l.write(ctx, cl), wait.For(ctx, time.Millisecond))
		}
		cl.Close()
	}
}

func (l *workload) write(ctx context.Context, cl *kgo.Client) error {
	l.last++
	row := workloadRow{l.last % 7, l.last}
	value, _ := json.Marshal(row)
	var records []*kgo.Record
	for topic := range workloadTopics {
		for partition := range int32(2) {
			records = append(records, &kgo.Record{Topic: topic, Partition: partition, Key: strconv.AppendInt(nil, row.K, 10), Value: value})
		}
	}
	if err := cmp.Or(cl.BeginTransaction(), cl.ProduceSync(ctx, records...).FirstErr()); err != nil {
		return err
	}
	err := cl.EndTransaction(ctx, row.N%4 != 0)
	if err == nil && row.N%4 != 0 {
		l.acknowledged.Store(row.N, time.Now())
	}
	return err
}

// check requires of a restored cluster that it has each transaction whole or not at all, has all that
// were acknowledged before the backup, and that the pipeline arrives at the sums of just those.
func (l *workload) check(t *testing.T, addr string, backup time.Time) {
	want := committedRows(t, addr, "plain", 0)
	l.acknowledged.Range(func(n, at any) bool {
		if at.(time.Time).Before(backup) && !slices.ContainsFunc(want, func(r workloadRow) bool { return r.N == n }) {
			t.Errorf("transaction %d is missing", n)
		}
		return true
	})
	for topic := range workloadTopics {
		for partition := range int32(2) {
			got := committedRows(t, addr, topic, partition)
			switch {
			case slices.ContainsFunc(got, func(r workloadRow) bool { return r.N%4 == 0 }):
				t.Errorf("%s/%d shows an aborted transaction: %v", topic, partition, got)
			case topic == "compacted" && maps.Equal(latestRows(got), latestRows(want)):
			case topic == "trimmed" && slices.Equal(got, want[max(len(want)-len(got), 0):]):
			case !slices.Equal(got, want):
				t.Errorf("%s/%d has %v, but plain/0 has %v", topic, partition, got, want)
			}
		}
	}
	// A last row for each key and partition, larger than all sums, shows the state behind the results.
	sums := map[int64]int64{}
	producer := client(t, addr, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for i := range int64(14) {
		value, _ := json.Marshal(workloadRow{i / 2, 1 << 40})
		if err := producer.ProduceSync(within(t), &kgo.Record{Topic: "plain", Partition: int32(i % 2), Value: value}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		sums[i/2] += 1 << 40
	}
	for _, r := range want {
		sums[r.K] += 2 * r.N
	}
	defer runTotals(t, addr)()
	consumer := client(t, addr, kgo.ConsumeTopics("sums"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	final := map[int64]int64{}
	for ctx := within(t); len(final) < len(sums) && ctx.Err() == nil; {
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			if row := decodeWorkloadRow(t, r); row.N >= 2<<40 {
				final[row.K] = row.N
			}
		})
	}
	if !maps.Equal(final, sums) {
		t.Errorf("the pipeline ends with %v, want %v", final, sums)
	}
}

func decodeWorkloadRow(t *testing.T, r *kgo.Record) (row workloadRow) {
	if err := json.Unmarshal(r.Value, &row); err != nil {
		t.Fatalf("%s/%d at %d: %v", r.Topic, r.Partition, r.Offset, err)
	}
	return row
}

// committedRows reads a partition to its end, which an open transaction would prevent.
func committedRows(t *testing.T, addr, topic string, partition int32) (rows []workloadRow) {
	ctx := within(t)
	cl := client(t, addr, kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {partition: kgo.NewOffset().AtStart()}}))
	defer cl.Close()
	var ends kadm.ListedOffsets
	testwait.For(t, func() (err error) {
		ends, err = kadm.NewClient(cl).ListEndOffsets(ctx, topic)
		return cmp.Or(err, ends.Error())
	})
	for next := int64(0); next < ends[topic][partition].Offset; {
		if ctx.Err() != nil {
			t.Fatalf("%s/%d cannot be read from offset %d", topic, partition, next)
		}
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			next = r.Offset + 1
			if !r.Attrs.IsControl() {
				rows = append(rows, decodeWorkloadRow(t, r))
			}
		})
	}
	return rows
}

func latestRows(rows []workloadRow) map[int64]int64 {
	latest := map[int64]int64{}
	for _, r := range rows {
		latest[r.K] = r.N
	}
	return latest
}

// runTotals starts two workers without local state, and waits until each runs a shard.
func runTotals(t *testing.T, brokers ...string) (stop func()) {
	a, b := openTotals(t, "a", brokers), openTotals(t, "b", brokers)
	stop = inBackground(t, func(ctx context.Context) {
		var workers sync.WaitGroup
		for _, p := range []*engine.Pipeline{a, b} {
			workers.Go(func() {
				if err := errors.Join(p.Run(ctx), p.Close()); ctx.Err() == nil {
					t.Errorf("the pipeline has ended: %v", err)
				}
			})
		}
		workers.Wait()
	})
	testwait.Until(t, "two shards", func() bool { return len(a.Role().Shards) == 1 && len(b.Role().Shards) == 1 })
	return stop
}

func openTotals(t *testing.T, worker string, brokers []string) *engine.Pipeline {
	graph, err := dsl.Parse("totals", []byte(totalsPipeline), dsl.Catalog{})
	if err != nil {
		t.Fatal(err)
	}
	conn, err := logclient.Connect(within(t), logclient.ConnectOptions{Seeds: brokers})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	p, err := engine.Open(engine.Options{Graph: graph, Cluster: conn.Cluster(), Worker: worker, StateDir: "state", FS: vfstest.NewMem(),
		Epoch: 50 * time.Millisecond, Logger: discard()})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestRestoreEveryBackupOfABusyCluster(t *testing.T) {
	testseed.Long(t)
	t.Parallel()
	store := newMemStore()
	tiered := func(o *Options) { o.Tier, o.RetentionInterval = store, 500*time.Millisecond }
	c := newCluster(t, 3, spreadLeaders, tiered, func(o *Options) { o.CompactionInterval = 100 * time.Millisecond })
	adm := c.admin()
	for topic, configs := range workloadTopics {
		testwait.For(t, func() error { // a new cluster first checks its tier
			_, err := adm.CreateTopic(within(t), 2, 3, configs, topic)
			return err
		})
	}
	var l workload
	brokers := c.addrs()
	stops := []func(){runTotals(t, brokers...), inBackground(t, func(ctx context.Context) { l.run(ctx, brokers) })}
	c.leader("sums", 0)
	c.client(kgo.ConsumeTopics("sums"), kgo.FetchIsolationLevel(kgo.ReadCommitted())).PollFetches(within(t))
	if err := setBackupConfig(within(t), c.node(1), meta.BackupInterval, 1000); err != nil {
		t.Fatal(err)
	}
	trimAndBackUp := func() {
		ends, _ := adm.ListEndOffsets(within(t), "trimmed")
		var half kadm.Offsets
		ends.Each(func(o kadm.ListedOffset) { half.AddOffset(o.Topic, o.Partition, max(o.Offset/2, 0), -1) })
		_, _ = adm.DeleteRecords(within(t), half) // it fails during a fail-over
		now := time.Now().UnixMilli()
		c.await("a backup", func() bool { return c.image().Backup().TimeMs > now })
	}
	for i, halt := range []func(...int32){c.kill, c.crash, c.stop} {
		trimAndBackUp()
		trimAndBackUp()
		victim := c.leader("compacted", 0)
		if i == 0 {
			victim = c.controller()
		}
		halt(victim)
		trimAndBackUp()
		c.start(victim)
		c.awaitInSync()
	}
	for _, stop := range stops {
		stop()
	}
	names, err := tier.OpenBackups(store, c.image().ClusterID()).List(within(t))
	if err != nil || len(names) < 9 {
		t.Fatalf("backups %v: %v", names, err)
	}
	c.killAll()

	for _, name := range names {
		copied := store.snapshot()
		t.Run(fmt.Sprint("backup ", name.Number), func(t *testing.T) {
			t.Parallel()
			disk := vfstest.NewMem()
			if _, err := Restore(within(t), RestoreOptions{fs: disk, DataDir: "data", Tier: copied, At: name.Time()}); err != nil {
				t.Fatal(err)
			}
			l.check(t, serve(t, openNode(t, disk, func(o *Options) { o.Tier = copied })), name.Time())
		})
	}
	t.Run("on three nodes", func(t *testing.T) {
		t.Parallel()
		grown := &testCluster{t: t, rng: seeded(t), change: []func(*Options){tiered}, machines: map[int32]*machine{}}
		t.Cleanup(grown.killAll)
		grown.machines[1] = grown.newMachine()
		plan, err := Restore(within(t), RestoreOptions{fs: grown.disk(1), DataDir: "data", Tier: store, At: names[len(names)/2].Time()})
		if err != nil {
			t.Fatal(err)
		}
		grown.start(1)
		grown.add()
		grown.add()
		grown.awaitFormed()
		grown.awaitPartitions("three replicas", func(_ *meta.Topic, p *meta.Partition) bool { return len(p.ISR) == 3 && p.Target == nil })
		grown.stop(1)
		l.check(t, grown.addr(2), plan.Time)
	})
}
