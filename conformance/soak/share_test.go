package soak

import (
	"cmp"
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testkit/testwait"
)

const (
	shareGroup   = "jobs"
	shareMembers = 5 // for topics of three partitions
	lockDuration = 2 * time.Second
	// deliveryLimit is high so that unanswered fetches seldom explain a record that the group has lost.
	deliveryLimit = 10
)

// sharedTopics are a topic that keeps every record, and one with aborted and deleted records.
var sharedTopics = []string{"in", "txn"}

// shareFlags let locks and dead members expire within a short test.
var shareFlags = []string{
	"-c", "group.share.min.record.lock.duration.ms=1000",
	"-c", "group.share.min.session.timeout.ms=3000", "-c", "group.share.session.timeout.ms=3000",
	"-c", "group.share.min.heartbeat.interval.ms=500", "-c", "group.share.heartbeat.interval.ms=500",
}

// configureShareGroup must precede makeTopics: a node that knows a topic then also knows these configs.
func (a *actor) configureShareGroup(t *testing.T, cl *kgo.Client) {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: shareGroup,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.auto.offset.reset", Value: new("earliest")},
			{Name: "share.isolation.level", Value: new("read_committed")},
			{Name: "share.record.lock.duration.ms", Value: new(fmt.Sprint(lockDuration.Milliseconds()))},
			{Name: "share.delivery.count.limit", Value: new(fmt.Sprint(deliveryLimit))},
		},
	}}
	err := a.retry(nil, func() error {
		resp, err := req.RequestWith(a.ctx, cl)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
	})
	if err != nil {
		t.Fatalf("configure the share group: %v", err)
	}
}

// sharer runs one share consumer after another, until the group is drained.
func sharer(a *actor) {
	for !a.done(shareGroup) {
		a.share()
	}
}

// share is the life of one consumer. It can freeze beyond its locks, and it leaves or dies with records in hand.
func (a *actor) share() {
	alive, die := context.WithCancel(a.hurry)
	defer die()
	opts := []kgo.Opt{kgo.ShareGroup(shareGroup), kgo.ConsumeTopics(sharedTopics...), kgo.Dialer(a.tapped(alive)), kgo.WithContext(alive),
		kgo.ShareMaxRecords(10 + a.rng.Int32N(100))}
	if a.rng.IntN(3) == 0 {
		opts = append(opts, kgo.ShareMaxRecordsStrict())
	}
	cl := a.client(opts...)
	defer func() {
		defer time.AfterFunc(lockDuration, die).Stop() // a failed node can hold up its leaving
		cl.Close()
	}()
	for end := a.h.now() + time.Duration(2+a.rng.IntN(20))*time.Second; !a.done(shareGroup); {
		fetches := cl.PollFetches(within(alive, 500*time.Millisecond))
		a.gave(fetches, true, shareGroup)
		// franz-go can stay with a frozen coordinator for a long time, so an idle consumer also ends.
		if overdue := a.h.now() - end; !a.over() && (overdue > 0 && fetches.NumRecords() > 0 || overdue > lockDuration) {
			if a.rng.IntN(3) > 0 {
				die()
			}
			return
		}
		if a.rng.IntN(60) == 0 {
			a.pause(2 * lockDuration)
		}
		fetches.EachRecord(func(r *kgo.Record) { r.Ack(a.process(r)) })
		if a.rng.IntN(2) == 0 {
			_ = cl.FlushAcks(within(alive, lockDuration)) // the tap records the outcome
		}
	}
}

// process draws what becomes of a delivery. A few records always fail, and so reach the delivery limit.
func (a *actor) process(r *kgo.Record) kgo.AckStatus {
	switch n := a.rng.IntN(10); {
	case n == 0, r.Offset%200 == 7 && !a.over():
		return kgo.AckRelease
	case n == 1:
		return kgo.AckReject
	}
	return kgo.AckAccept
}

// shareWatcher records how far the share group has come.
func shareWatcher(a *actor) {
	cl := a.client()
	defer cl.Close()
	for !a.over() {
		a.shareStarts(a.ctx, cl)
		a.pause(time.Second)
	}
}

// shareStarts records and returns the first unfinished offset of each partition for which there is an answer.
func (a *actor) shareStarts(ctx context.Context, cl *kgo.Client) map[partition]int64 {
	begin := a.h.now()
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	req.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: shareGroup}}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return nil
	}
	starts := map[partition]int64{}
	for _, t := range resp.Groups[0].Topics {
		for _, p := range t.Partitions {
			if in := (partition{t.Topic, p.Partition}); p.ErrorCode == 0 {
				starts[in] = p.StartOffset
				a.h.add(begin, event{Who: a.name, Finished: &finished{in, p.StartOffset}})
			}
		}
	}
	return starts
}

// drainShares waits until the share group has finished every record.
func (a *actor) drainShares(t *testing.T, cl *kgo.Client) {
	defer a.drained.Store(shareGroup, true)
	var behind []string
	for ; a.hurry.Err() == nil; time.Sleep(100 * time.Millisecond) {
		ends, err := kadm.NewClient(cl).ListEndOffsets(a.hurry, sharedTopics...)
		starts := a.shareStarts(a.hurry, cl)
		if cmp.Or(err, ends.Error(), a.hurry.Err()) != nil {
			continue
		}
		behind = nil
		for _, p := range all(sharedTopics...) {
			if end := ends[p.Topic][p.Index].Offset; starts[p] < end {
				behind = append(behind, fmt.Sprintf("%v at %d of %d", p, starts[p], end))
			}
		}
		if behind == nil {
			return
		}
	}
	t.Errorf("the share group has not finished within %v: %q", testwait.Limit, behind)
}
