package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/wait"
)

const clicksYAML = `pipeline: p
sources:
  clicks:
    topic: clicks
    schema: {ad: string, kind: string, price: int64|null, at: timestamp(ms)}
    event_time: {field: at, out_of_order: 5s, idle: 30s}
operators:
  paid: {from: clicks, filter: kind == "click" and price != nil}
`

// minutesYAML is the pipeline of the README, with final results.
const minutesYAML = clicksYAML + `  per_ad_minute:
    from: paid
    aggregate: {by: [ad], window: {tumbling: 1m, lateness: 10s}, compute: {clicks: count(), spend: sum(price)}}
sinks:
  minutes: {from: per_ad_minute, topic: ad-minutes, key: ad}
  late: {from: per_ad_minute.late, topic: ad-late}
  errors: {from: errors, topic: ad-errors}
`

// trickle is a pipeline at default settings, and its steady input.
type trickle struct {
	name, yaml string
	perSecond  int
}

// trickleCost is what node and worker together spend in a second.
type trickleCost struct{ Cores, Transactions, Bytes float64 }

// trickles measures a node and a worker, each in its own process. Bytes include the input.
func trickles(ctx context.Context, b *fixture) error {
	if runtime.GOOS != "linux" {
		return nil
	}
	all := []trickle{
		{"final windows", minutesYAML, 100},
		{"final windows", minutesYAML, 10},
		{"final windows", minutesYAML, 1},
		{"a result for each event", clicksYAML + "sinks: {out: {from: paid, topic: paid}}\n", 100},
	}
	period := 15 * time.Second
	if b.quick {
		all, period = all[:1], 200*time.Millisecond
	}
	for _, t := range all {
		var theirs trickleCost
		mine, err := t.run(ctx, filepath.Join(b.data, b.unique("trickle")), b.sync, period)
		if err == nil && b.twin != nil {
			err = b.twin.swap(mine, &theirs)
		}
		if err != nil {
			return err
		}
		add := func(unit string, mine, theirs float64) {
			what := fmt.Sprintf("%s: %s, %d events/s", unit, t.name, t.perSecond)
			if theirs > 0 {
				what += fmt.Sprintf("; %.3f of %s", mine/theirs, otherBuild)
			}
			b.report.Figures = append(b.report.Figures, figure{b.scenario, what, mine})
		}
		add("% of a core", 100*mine.Cores, 100*theirs.Cores)
		add("transactions/s", mine.Transactions, theirs.Transactions)
		add("kB/s appended", mine.Bytes/1000, theirs.Bytes/1000)
	}
	return nil
}

func (t trickle) run(ctx context.Context, dir, sync string, period time.Duration) (cost trickleCost, err error) {
	node, err := startProcess(filepath.Join(dir, "node"), childSyncEnv+"="+sync)
	if err != nil {
		return cost, err
	}
	defer func() { err = errors.Join(err, node.stop()) }()
	cl, err := node.client(kgo.DefaultProduceTopic("clicks"), kgo.ProducerLinger(0), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	if err != nil {
		return cost, err
	}
	defer cl.Close()
	if _, err := kadm.NewClient(cl).CreateTopic(ctx, partitions, 1, nil, "clicks"); err != nil {
		return cost, err
	}
	if err := os.WriteFile(filepath.Join(dir, "p.yaml"), []byte(t.yaml), 0o644); err != nil {
		return cost, err
	}
	worker, err := startRun(dir, 1, "p.yaml", "--data", "worker", "--brokers", node.addr)
	if err != nil {
		return cost, err
	}
	defer func() { err = errors.Join(err, worker.stop()) }()

	var totals [2]trickleCost
	for i, lasting := range []time.Duration{period / 5, period} { // the first warms up
		if err := t.send(ctx, cl, lasting); err != nil {
			return cost, err
		}
		if totals[i], err = totalCost(ctx, kadm.NewClient(cl), node.cmd, worker.cmd); err != nil {
			return cost, err
		}
	}
	return trickleCost{
		Cores:        (totals[1].Cores - totals[0].Cores) / period.Seconds(),
		Transactions: (totals[1].Transactions - totals[0].Transactions) / period.Seconds(),
		Bytes:        (totals[1].Bytes - totals[0].Bytes) / period.Seconds(),
	}, nil
}

// send produces each event by itself.
func (t trickle) send(ctx context.Context, cl *kgo.Client, period time.Duration) error {
	began, gap := time.Now(), time.Second/time.Duration(t.perSecond)
	for i := range period / gap {
		event := fmt.Appendf(nil, `{"ad":"ad-%d","kind":"click","price":%d,"at":%d}`, i%10, i%90, time.Now().UnixMilli())
		if err := cl.ProduceSync(ctx, &kgo.Record{Value: event}).FirstErr(); err != nil {
			return err
		}
		if err := wait.For(ctx, time.Until(began.Add((i+1)*gap))); err != nil {
			return err
		}
	}
	return nil
}

// totalCost returns the sums since the start, with Cores in seconds.
func totalCost(ctx context.Context, admin *kadm.Client, processes ...*exec.Cmd) (total trickleCost, err error) {
	for _, p := range processes {
		total.Cores += processorSeconds(p.Process.Pid)
	}
	dirs, err := admin.DescribeAllLogDirs(ctx, nil)
	if err != nil {
		return total, err
	}
	dirs.Each(func(d kadm.DescribedLogDir) { total.Bytes += float64(d.Size()) })
	offsets, err := admin.FetchOffsets(ctx, "p")
	if last, committed := offsets.Lookup("p.splits", 0); committed {
		_, err = fmt.Sscanf(last.Metadata, "v1 %g", &total.Transactions) // the epoch's number
	}
	return total, err
}
