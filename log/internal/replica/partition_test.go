package replica

import (
	"context"
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/storage"
	"github.com/twmb/franz-go/pkg/kerr"
)

// TestNothingUnsyncedIsShown holds every sync back: no reader sees the record, no
// append that wants more than its order is acknowledged.
func TestNothingUnsyncedIsShown(t *testing.T) {
	disk := vfstest.NewMem()
	p := startNode(t, disk).newTopic(t, "a")
	mustAppend(t, p, batch("synced"))
	release := make(chan struct{})
	syncing := make(chan struct{}, 100)
	disk.Inject(func(op vfstest.Op, name string) error {
		if op == vfstest.OpSyncData && strings.Contains(name, "topics") {
			syncing <- struct{}{}
			<-release
		}
		return nil
	})
	if _, err := p.Append(t.Context(), batch("none"), AppendOptions{Acks: AcksNone, LeaderEpoch: -1}); err != nil {
		t.Fatal(err)
	}
	one, err := p.Start(t.Context(), batch("leader"), AppendOptions{Acks: AcksLeader, LeaderEpoch: -1})
	if err != nil {
		t.Fatal(err)
	}
	all, err := p.Start(t.Context(), batch("all"), allAcks)
	if err != nil {
		t.Fatal(err)
	}
	<-syncing
	if got := values(t, p, 0, ReadUncommitted); len(got) != 1 || p.HighWatermark() != 1 || p.LogEnd() != 4 {
		t.Errorf("shown %q, high watermark %d, log end %d", got, p.HighWatermark(), p.LogEnd())
	}
	for _, a := range []*Pending{one, all} {
		select {
		case <-a.resolved:
			t.Errorf("%+v was acknowledged", a.Result())
		default:
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := one.Wait(ctx); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	close(release)
	if r, err := all.Wait(testwait.Context(t)); err != nil || r.BaseOffset != 3 {
		t.Errorf("%+v, %v", r, err)
	}
	if got := values(t, p, 0, ReadUncommitted); len(got) != 4 {
		t.Errorf("shown %q", got)
	}
}

// TestDeletedTopicEndsWhatWaits deletes a topic under a waiting fetch, a waiting
// append and an open queue.
func TestDeletedTopicEndsWhatWaits(t *testing.T) {
	disk := vfstest.NewMem()
	n := startNode(t, disk)
	p := n.newTopic(t, "a")
	release := make(chan struct{})
	disk.Inject(func(op vfstest.Op, name string) error {
		if op == vfstest.OpSyncData && strings.Contains(name, "topics") {
			<-release
		}
		return nil
	})
	a, err := p.Start(t.Context(), batch("x"), allAcks)
	if err != nil {
		t.Fatal(err)
	}
	woken := make(chan struct{})
	p.Watch(5, ReadCommitted, func() { close(woken) })
	waited := make(chan error, 1)
	go func() { waited <- p.WaitCommitted(context.Background(), 5) }()
	deleted := make(chan error, 1)
	go func() { deleted <- n.deleteTopic("a") }()
	<-woken
	if _, err := a.Wait(testwait.Context(t)); !errors.Is(err, kerr.UnknownTopicID) {
		t.Errorf("the append: %v", err)
	}
	if err := <-waited; !errors.Is(err, kerr.UnknownTopicID) {
		t.Errorf("the wait: %v", err)
	}
	close(release)
	if err := <-deleted; err != nil {
		t.Error(err)
	}
	queued := make(chan error, 1)
	p.Enqueue(batch("x"), allAcks, func(_ Result, err error) { queued <- err })
	if err := <-queued; !errors.Is(err, kerr.UnknownTopicID) {
		t.Errorf("the queue: %v", err)
	}
	if _, err := p.Append(t.Context(), batch("x"), allAcks); !errors.Is(err, kerr.UnknownTopicID) {
		t.Errorf("an append: %v", err)
	}
	if _, err := p.Fetch(0, 100, ReadUncommitted, true); err == nil {
		t.Error("a fetch of a deleted topic")
	}
	if _, err := n.manager.PartitionByName("a", 0); !errors.Is(err, kerr.UnknownTopicOrPartition) {
		t.Errorf("by name: %v", err)
	}
}

// TestFailedSyncAcknowledgesNothing lets a sync fail: a caller that waits is told, or waits
// on, but never hears that it is durable, and readers do not see it.
func TestFailedSyncAcknowledgesNothing(t *testing.T) {
	disk := vfstest.NewMem()
	n, err := openNode(disk, 0)
	if err != nil {
		t.Fatal(err)
	}
	p := n.newTopic(t, "a")
	disk.Inject(func(op vfstest.Op, name string) error {
		if op == vfstest.OpSyncData && strings.Contains(name, "topics") {
			return syscall.EIO
		}
		return nil
	})
	a, err := p.Start(t.Context(), batch("x"), allAcks)
	if err != nil {
		t.Fatal(err)
	}
	if err := p.log.WaitDurable(testwait.Context(t), 1); err == nil {
		t.Fatal("durable after a failed sync")
	}
	if p.HighWatermark() != 0 {
		t.Error("shown after a failed sync")
	}
	disk.Inject(nil)
	n.close()
	if _, err := a.Wait(testwait.Context(t)); err == nil {
		t.Error("acknowledged after a failed sync")
	}
}

// TestMinInSyncAboveReplicas asks for more replicas in sync than the partition has. Producers
// with acks=1 got their acknowledgement, and no reader ever saw a record.
func TestMinInSyncAboveReplicas(t *testing.T) {
	ctx, disk := t.Context(), vfstest.NewMem()
	n, err := openNode(disk, storage.Always)
	if err != nil {
		t.Fatal(err)
	}
	created := n.newTopic(t, "created", meta.ConfigValue{Key: "min.insync.replicas", Value: "2"})
	changed := n.newTopic(t, "changed")
	set := meta.ConfigChange{Op: meta.ConfigSet, Key: "min.insync.replicas", Value: "3"}
	rs, err := n.meta.AlterConfigs(ctx, meta.AlterConfigs{Topics: []meta.ConfigChanges{
		{Topic: meta.TopicRef{Name: "changed"}, Changes: []meta.ConfigChange{set}}}})
	if err == nil {
		err = rs[0].Err
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := n.manager.Sync(ctx, n.meta.Image().Index()); err != nil {
		t.Fatal(err)
	}
	for _, p := range []*Partition{created, changed} {
		mustAppend(t, p, batch("a", "b"))
		if got := values(t, p, 0, ReadCommitted); len(got) != 2 {
			t.Errorf("%s: readers see %q", p.Topic(), got)
		}
	}
	if err := n.close(); err != nil {
		t.Fatal(err)
	}
	n = startNode(t, disk)
	for _, name := range []string{"created", "changed"} {
		p, err := n.manager.Partition(n.meta.Image().TopicByName(name).ID, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := values(t, p, 0, ReadCommitted); len(got) != 2 {
			t.Errorf("%s: readers see %q after a restart", name, got)
		}
	}
}
