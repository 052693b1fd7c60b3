package overview

import (
	"reflect"
	"testing"
	"time"

	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/engine/internal/membership"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/offsetmeta"
	"github.com/millrace/millrace/internal/kafka/client"
)

var now = time.Unix(1000, 0)

func ago(seconds int) time.Time { return now.Add(-time.Duration(seconds) * time.Second) }

// threeShards has a worker with two shards, one with one, and two that stand by.
func threeShards(shards ...shardFacts) *facts {
	return &facts{
		now: now, shards: shards,
		layout: &layout.Layout{Shards: 3, State: []int32{0, 0, 1, 2}, Input: map[string][]int32{"in": {0, 1, 1}}},
		inputs: map[client.TopicPartition]input{
			{Topic: "in"}: {10, 9e6, 10, 10, time.Time{}}, {Topic: "in", Partition: 1}: {4, 7e6, 10, 15, ago(2)},
			{Topic: "in", Partition: 2}: {10, offsetmeta.NoWatermark, 10, 11, ago(1)},
			{Topic: "p.intake.web"}:     {1, 8e6, 1, 3, time.Time{}},
		},
		workers: []membership.Worker{
			{Name: "a", Assigned: []int{0, 2}}, {Name: "b", Assigned: []int{1}, Follow: []int32{2}},
			{Name: "c", Assigned: []int{3}, Follow: []int32{1}}, {Name: "d", Follow: []int32{0, 2}, Why: "enough"},
		},
	}
}

func TestShares(t *testing.T) {
	behind := shardFacts{epoch: 7, committed: ago(1), draining: true, rows: 20}
	got := threeShards(shardFacts{epoch: 8, committed: now}, behind, shardFacts{epoch: 8, committed: now}).overview()
	want := Overview{
		Status: monitor.StatusRunning, Epoch: 7, LastCommit: ago(1), Watermark: time.Unix(7, 0).UTC(), Offsets: 25,
		Lag: monitor.Lag{Known: true, Rows: 8, Time: 2 * time.Second},
		Shards: []Shard{
			{"a", []string{"c", "d"}, 2, 2, 8, now, false, 0, monitor.Lag{Known: true, Rows: 2}, time.Unix(8, 0).UTC()},
			{"b", []string{"d"}, 1, 2, 7, ago(1), true, 20, monitor.Lag{Known: true, Rows: 6, Time: 2 * time.Second}, time.Unix(7, 0).UTC()},
			{"a", nil, 1, 0, 8, now, false, 0, monitor.Lag{Known: true}, time.Time{}},
		},
		Workers: []Worker{
			{Name: "a", Shards: []int{0, 2}}, {Name: "b", Shards: []int{1}},
			{Name: "c", Shards: []int{}, Why: "it gets a shard in the next layout"}, {Name: "d", Why: "enough"},
		},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

func TestWhomTheOthersWaitFor(t *testing.T) {
	at := func(epoch uint64, secondsAgo int) shardFacts {
		return shardFacts{epoch: epoch, committed: ago(secondsAgo)}
	}
	quiet := shardFacts{epoch: 8, committed: ago(4), quiet: true}
	for name, c := range map[string]struct {
		shards  []shardFacts
		awaited []int
		waited  time.Duration
	}{
		"level":             {shards: []shardFacts{at(8, 9), at(8, 9), at(8, 9)}},
		"just behind":       {shards: []shardFacts{at(9, 1), at(8, 9), at(9, 0)}},
		"frozen":            {[]shardFacts{at(9, 5), at(8, 9), at(9, 4)}, []int{1}, 5 * time.Second},
		"two frozen":        {[]shardFacts{at(8, 9), at(8, 9), at(9, 3)}, []int{0, 1}, 3 * time.Second},
		"a cut":             {[]shardFacts{quiet, quiet, quiet}, []int{0}, 4 * time.Second},
		"one is not at cut": {shards: []shardFacts{quiet, at(8, 4), quiet}},
	} {
		f := threeShards(c.shards...)
		if o := f.overview(); !reflect.DeepEqual(o.Awaited, c.awaited) || o.Waited != c.waited {
			t.Errorf("%s: they have waited %v for %v", name, o.Waited, o.Awaited)
		}
		f.workers = f.workers[1:]
		if o := f.overview(); o.Status != monitor.StatusStarting {
			t.Errorf("%s, with a worker gone: %s", name, o.Status)
		}
		f.workers = nil
		if o := f.overview(); o.Status != monitor.StatusStopped || o.Awaited != nil {
			t.Errorf("%s, without workers: %s, and they wait for %v", name, o.Status, o.Awaited)
		}
	}
}
