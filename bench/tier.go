package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http/httptest"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/storage/objectstore"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log"
)

// childTierEnv holds the endpoint of a child's store.
const childTierEnv = "MILLRACE_BENCH_TIER"

// historyBatch is the number of events in a batch of a scanned topic, about 64 KiB.
const historyBatch = 250

// evicting are the configs of a topic whose records leave the disk once they are uploaded.
var evicting = []string{"remote.storage.enable=true", "local.retention.ms=1"}

var tierScenarios = []scenario{
	{"tier_scan", onTier((*tiered).scans)},
	{"tier_produce", onTier((*tiered).produceCost)},
	{"tier_traffic", onTier((*tiered).traffic)},
	{"tier_memory", onTier((*tiered).memory)},
}

func init() {
	scenarios = append(scenarios, tierScenarios...)
	addTier = func(o *log.Options) {
		if endpoint := os.Getenv(childTierEnv); endpoint != "" {
			o.Tier = objectstore.NewFolder("tier", "", objectstore.Access{Endpoint: endpoint, Region: "us-east-1", Credentials: objectstore.Anonymous})
			o.RetentionInterval = 500 * time.Millisecond
		}
	}
}

// tiered is a node in a process of its own, with a slowStore in this one.
type tiered struct {
	*fixture
	child *process
	wire  *wire
	admin *kadm.Client
	store *countedStore

	endpoint string // of the store
}

func onTier(measure func(*tiered, context.Context) error) func(context.Context, *fixture) error {
	return func(ctx context.Context, b *fixture) (err error) {
		dir, err := os.MkdirTemp(b.data, "store")
		if err != nil {
			return err
		}
		counted := &countedStore{Handler: slowStore(dir)}
		store := httptest.NewServer(counted)
		defer store.Close()
		p, err := startProcess(b.data+"/tiered", childSyncEnv+"="+b.sync, childTierEnv+"="+store.URL)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, p.stop()) }()
		w, err := dialWire(p.addr)
		if err != nil {
			return err
		}
		defer w.close()
		cl, err := p.client()
		if err != nil {
			return err
		}
		defer cl.Close()
		ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
		defer cancel()
		return measure(&tiered{b, p, w, kadm.NewClient(cl), counted, store.URL}, ctx)
	}
}

// produceCost measures the node from the first write until the records have left its disk: by upload and
// eviction, or by retention.
func (b *tiered) produceCost(ctx context.Context) error {
	for i, l := range []load{clientProducing("64 KiB", 1, b.rows/4), producing("10 events", 1, 10, b.rows/400)} {
		var sides []side
		for j, configs := range [][]string{evicting, {"retention.ms=1", "segment.bytes=134217728"}} {
			t, err := b.newTopic(ctx, configs...)
			if err != nil {
				return err
			}
			run, end, err := l.begin(ctx, t)
			if err != nil {
				return err
			}
			defer end()
			s := side{name: []string{"on, ", "off, "}[j] + l.name, events: l.events, cost: nodes{b.child}.cost,
				run: func() error { return errors.Join(run(), b.awaitEmptyDisk(ctx, t)) }}
			if b.cpuProfile != "" && j == 0 {
				s.prepare = func() error { return t.command(fmt.Sprintf("profile %s.%s.%d", b.cpuProfile, b.scenario, i+1)) }
				s.check = func() error { return t.command("profiled") }
			}
			sides = append(sides, s)
		}
		if err := b.compare(sides...); err != nil {
			return err
		}
		on, _ := b.lastPair()
		b.note(1/median(on.Ratio), "the node's processor time with tiering over that without, in batches of %s", l.name)
	}
	return nil
}

// scans compares a topic in the tier, several times the size of the node's cache, with one in the page cache.
func (b *tiered) scans(ctx context.Context) error {
	events := b.rows / 2 / historyBatch * historyBatch
	cold, err1 := b.newTopic(ctx, evicting...)
	local, err2 := b.newTopic(ctx)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	if err := errors.Join(cold.fill(events), local.fill(events), b.awaitEmptyDisk(ctx, cold)); err != nil {
		return err
	}
	for _, client := range []struct {
		name string
		scan func(*target) error
	}{
		{"franz-go", func(t *target) error { return peer{addr: t.addr}.fetch(ctx, t.topic, events) }},
		{"bare", func(t *target) error { return t.scan(ctx, events, 0) }},
	} {
		reading := func(name string, t *target) side {
			return side{name: name + client.name, events: events, cost: nodes{b.child}.cost, run: func() error { return client.scan(t) }}
		}
		if err := b.compare(reading("cold, ", cold), reading("local, ", local)); err != nil {
			return err
		}
		slow, fast := b.lastPair()
		b.note(median(fast.WallNs)/median(slow.WallNs), "the rate of a cold scan over that of a local one, with the %s client", client.name)
	}
	return b.latencyDuring(ctx, cold, local, events)
}

// latencyDuring measures how long a write of one event takes, without a scan and during each, in turns.
func (b *tiered) latencyDuring(ctx context.Context, cold, local *target, events int) error {
	const perSecond = 500
	t, err := b.newTopic(ctx, "remote.storage.enable=true")
	if err != nil {
		return err
	}
	req, tick := t.produce(upTo(1), 1), time.Tick(time.Second/perSecond)
	scans := []struct {
		name   string
		of     *target
		period time.Duration
		took   []time.Duration
	}{
		{name: "no scan"},
		{name: "cold scan at 100 MiB/s", of: cold, period: 10 * time.Millisecond},
		{name: "cold scan", of: cold}, // with its client and the store, it keeps two processors busy
		{name: "local scan", of: local},
	}
	for range b.pairs {
		for i, s := range scans {
			stop := keepScanning(ctx, s.of, events, s.period)
			for n := 0; n < b.rows/4000 && err == nil; n++ {
				<-tick
				began := time.Now()
				_, err = t.wire.ask(req)
				scans[i].took = append(scans[i].took, time.Since(began))
			}
			if err := errors.Join(err, stop()); err != nil {
				return err
			}
		}
	}
	alone := b.addLatency(scans[0].name, scans[0].took, perSecond)
	for _, s := range scans[1:] {
		b.note(float64(b.addLatency(s.name, s.took, perSecond))/float64(alone), "p99 of produce during a %s over that without", s.name)
	}
	return nil
}

// keepScanning scans t, unless it is nil, again and again.
func keepScanning(ctx context.Context, t *target, events int, period time.Duration) (stop func() error) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() {
		var err error
		for t != nil && err == nil {
			err = t.scan(ctx, events, period)
		}
		ended <- err
	}()
	return func() error {
		cancel()
		if err := <-ended; err != context.Canceled {
			return err
		}
		return nil
	}
}

// memory measures the node after a scan of its whole history. The objects are small, so that there are many.
func (b *tiered) memory(ctx context.Context) error {
	t, err := b.newTopic(ctx, append(evicting, "segment.bytes=16777216")...)
	if err != nil {
		return err
	}
	unit, written := b.rows/10/historyBatch*historyBatch, 0
	for _, events := range []int{unit, 10 * unit} {
		if err := t.fill(events - written); err != nil {
			return err
		}
		if err := errors.Join(b.awaitEmptyDisk(ctx, t), t.scan(ctx, events, 0)); err != nil {
			return err
		}
		use, err := t.ask("needs")
		if err != nil {
			return err
		}
		b.note(float64(use.HeapBytes)/(1<<20), "MiB of heap with %d events in the tier", events)
		b.note(float64(use.RSSBytes)/(1<<20), "MiB resident with %d events in the tier", events)
		written = events
	}
	return nil
}

// newTopic creates a topic with one partition. It waits for the node's first check of the store.
func (b *tiered) newTopic(ctx context.Context, configs ...string) (*target, error) {
	return b.newWideTopic(ctx, 1, configs...)
}

func (b *tiered) newWideTopic(ctx context.Context, partitions int, configs ...string) (*target, error) {
	t := &target{b.child, b.wire, b.unique("tier")}
	for {
		if err := t.create(partitions, configs...); !errors.Is(err, kerr.InvalidConfig) || wait.For(ctx, time.Second) != nil {
			return t, err
		}
	}
}

func (b *tiered) awaitEmptyDisk(ctx context.Context, t *target) error {
	ends, err := b.admin.ListEndOffsets(ctx, t.topic)
	for err = errors.Join(err, ends.Error()); err == nil; err = wait.For(ctx, 100*time.Millisecond) {
		starts, err := b.admin.ListLocalLogStartOffsets(ctx, t.topic)
		if err != nil || maps.EqualFunc(starts[t.topic], ends[t.topic], func(start, end kadm.ListedOffset) bool { return start.Offset == end.Offset }) {
			return err
		}
	}
	return fmt.Errorf("wait for the records to leave the disk: %w", err)
}

// lastPair returns the results of the latest comparison.
func (b *tiered) lastPair() (subject, base *result) {
	all := b.report.Results
	return all[len(all)-2], all[len(all)-1]
}

func (b *tiered) note(value float64, format string, args ...any) {
	b.report.Figures = append(b.report.Figures, figure{b.scenario, fmt.Sprintf(format, args...), value})
}

// fill appends a multiple of historyBatch events.
func (t *target) fill(events int) error {
	return t.wire.repeat(t.produce(upTo(1), historyBatch), events/historyBatch, 5)
}

// scan is the bare client: it fetches the first events, 1 MiB at a time, and decodes only the headers of batches.
// A period other than 0 is the time from one fetch to the next.
func (t *target) scan(ctx context.Context, events int, period time.Duration) error {
	w, err := dialWire(t.addr)
	if err != nil {
		return err
	}
	defer w.close()
	tick := time.Tick(period)
	for next := int64(0); next < int64(events) && ctx.Err() == nil; {
		if period > 0 {
			<-tick
		}
		resp, err := w.ask(t.fetch([]int64{next}, 1<<20, 500))
		if err != nil {
			return err
		}
		for rest := resp.(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches; len(rest) > 0; {
			h, err := record.ParseHeader(rest)
			if err != nil || h.BaseOffset != next || h.Size() > len(rest) {
				return errors.Join(fmt.Errorf("no whole batch at offset %d", next), err)
			}
			next, rest = h.LastOffset()+1, rest[h.Size():]
		}
	}
	return ctx.Err()
}
