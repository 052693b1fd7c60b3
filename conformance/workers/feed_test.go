package workers

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// tick is the time between two readings of a lane, and so the least pause that the test can see.
	// It is a second of event time.
	tick = 200 * time.Millisecond
	// A lane is a series of readings in one partition. There are enough for every shard to count some.
	lanes, readingPartitions = 12, 4
	sensors                  = 100
)

// feed writes input whose results do not depend on when a worker reads it: no reading is late, no partition
// is ever idle, and the history of the places is complete before the first reading.
type feed struct {
	tr     *trial
	client *kgo.Client
	rng    *rand.Rand
	ticks  atomic.Int64
	low    int // readings that the operator low lets through; read after stop
	stop   func()
}

func startFeed(tr *trial, seed uint64) *feed {
	tr.create(readingPartitions, "readings")
	tr.create(2, "places", "owners")
	f := &feed{tr: tr, rng: rand.New(rand.NewPCG(seed, 1)), client: tr.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))}
	for second := range 30 * sensors {
		f.write("places", second%2, `{"id":"s%d","number":%d,"at":%q}`, second%sensors, second, eventTime(second))
	}
	f.flush()

	ctx, cancel := context.WithCancel(tr.t.Context())
	var feeding sync.WaitGroup
	f.stop = func() { cancel(); feeding.Wait() }
	tr.t.Cleanup(f.stop)
	feeding.Go(func() {
		for ticker := time.Tick(tick); ctx.Err() == nil; <-ticker {
			sensor := f.rng.IntN(sensors)
			f.write("owners", sensor%2, `{"id":"s%d","owner":"o%d"}`, sensor, f.rng.IntN(20))
			f.writeReadings(int(f.ticks.Load()), func() int { return f.rng.IntN(100) })
		}
	})
	return f
}

// finish ends the input with readings a month later, which close all windows but their own.
func (f *feed) finish() {
	f.stop()
	f.writeReadings(30*24*60*60, func() int { return 50 }) // neither high nor low, so no join holds them
	f.flush()
}

func (f *feed) writeReadings(second int, nextValue func() int) {
	first := int(f.ticks.Add(1)-1) * lanes
	for lane := range lanes {
		value := nextValue()
		if value < 15 {
			f.low++
		}
		f.write("readings", lane%readingPartitions, `{"id":%d,"lane":%d,"sensor":"s%d","at":%q,"value":%d}`,
			first+lane, lane, f.rng.IntN(sensors), eventTime(second-f.rng.IntN(5)), value)
		time.Sleep(tick / (lanes + 1)) // steady input, so that faults meet held fetches
	}
}

func (f *feed) write(topic string, partition int, format string, args ...any) {
	ctx := f.tr.t.Context()
	f.client.Produce(ctx, &kgo.Record{Topic: topic, Partition: int32(partition), Value: fmt.Appendf(nil, format, args...)}, func(_ *kgo.Record, err error) {
		if err != nil && ctx.Err() == nil {
			f.tr.t.Errorf("write to %s: %v", topic, err)
		}
	})
}

func (f *feed) flush() {
	f.tr.Await("the input to be written", func() error { return f.client.Flush(f.tr.briefly()) })
}

func eventTime(second int) string {
	return time.Date(2026, 1, 1, 0, 0, second, 0, time.UTC).Format(time.RFC3339)
}
