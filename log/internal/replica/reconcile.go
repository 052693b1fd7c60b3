package replica

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/mailbox"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/storage"
)

const (
	// openers is the number of partitions opened in parallel, which speeds up recovery's reads.
	openers = 8
	// openPause is the retry interval for partitions that lacked disk space or descriptors.
	openPause = 5 * time.Second
)

// reconciler applies metadata images to the node's replicas. One goroutine runs it, and
// alone opens and removes replicas and gives them their roles. It may skip images; its work
// is proportional to the difference from the last one applied.
type reconciler struct {
	m          *Manager
	image      *meta.Image // the last one applied
	amendments *mailbox.Mailbox[amendment]
	retries    *mailbox.Mailbox[meta.PartitionRef]
	failures   tally
}

// amendment is news about a replica that does not come from the metadata.
type amendment struct {
	ref   meta.PartitionRef
	apply func(*local)
}

// drafts holds the replicas that one pass of the reconciler changes.
type drafts map[meta.PartitionRef]*local

func newReconciler(m *Manager) *reconciler {
	return &reconciler{m: m, amendments: mailbox.New[amendment](), retries: mailbox.New[meta.PartitionRef]()}
}

// amend changes a replica in the next pass. Any goroutine may call it.
func (rc *reconciler) amend(ref meta.PartitionRef, apply func(*local)) {
	rc.amendments.Put(amendment{ref, apply})
}

// damaged gives up the replica with this log. Any goroutine may call it.
func (rc *reconciler) damaged(log *storage.Log, cause error) {
	rc.amend(meta.PartitionRef{Topic: log.ID().TopicID, Index: log.ID().Partition}, func(r *local) {
		if r.log == log && !r.lost {
			r.lost, r.err = true, cause
			r.resign(r.outOfService(cause)) // no fetch may follow the report
			rc.m.reporter.report(r, cause)
		}
	})
}

// start opens the replicas. Those that have lost records are out of the ISR and ELR when it
// returns, so the controller cannot elect them once it unfences the node.
func (rc *reconciler) start(ctx context.Context) error {
	im := rc.m.o.Meta.Image()
	found, err := rc.removeOrphans(im)
	if err != nil {
		return err
	}
	rc.reconcile(im, found)
	if lost := rc.m.reporter.lost.Take(); len(lost) > 0 {
		rc.m.reporter.reportLost(ctx, lost)
		rc.pass(nil)
		return ctx.Err()
	}
	return nil
}

func (rc *reconciler) run(ctx context.Context) {
	changed, stop := rc.m.o.Meta.Watch()
	defer stop()
	var later <-chan time.Time // nil while nothing is to be retried
	var retries []meta.PartitionRef
	for {
		rc.pass(retries)
		retries = nil
		select {
		case <-changed:
		case <-rc.amendments.Ready():
		case <-rc.retries.Ready():
			if later == nil {
				later = time.After(openPause)
			}
		case <-later:
			later, retries = nil, rc.retries.Take()
		case <-ctx.Done():
			return
		}
	}
}

// pass applies the amendments, and then an image that is at least as new as they are.
func (rc *reconciler) pass(retries []meta.PartitionRef) {
	d := drafts{}
	for _, ref := range retries {
		rc.draft(d, ref)
	}
	for _, a := range rc.amendments.Take() {
		if r := rc.draft(d, a.ref); r != nil {
			a.apply(r)
		}
	}
	rc.reconcile(rc.m.o.Meta.Image(), d)
}

// draft adds a copy of a replica to d, unless it has one, and returns that. It returns nil
// if the node has no such replica.
func (rc *reconciler) draft(d drafts, ref meta.PartitionRef) *local {
	if r := rc.m.local(ref); d[ref] == nil && r != nil {
		d[ref] = new(*r)
	}
	return d[ref]
}

// removeOrphans removes the files of deleted topics, quarantines unknown partitions and
// returns the others. It runs before any partition opens.
func (rc *reconciler) removeOrphans(im *meta.Image) (drafts, error) {
	o := &rc.m.o
	held, err := o.Disk.Partitions()
	if err != nil {
		return nil, err
	}
	found := drafts{}
	var deleted []storage.DeletedTopic
	for _, tp := range held { // sorted, so a topic's partitions are adjacent
		ref := meta.PartitionRef{Topic: tp.TopicID, Index: tp.Partition}
		switch fate := FateOf(im, rc.m.broker, ref, false); {
		case im.Partition(ref.Topic, ref.Index) != nil:
			found[ref] = &local{ref: ref, onDisk: true}
		case fate == Quarantine:
			if err := o.Disk.QuarantineLog(tp.TopicID, tp.Partition, "the metadata lists the partition neither as existing nor as deleted"); err != nil {
				return nil, err
			}
		case fate == Delete && (len(deleted) == 0 || deleted[len(deleted)-1].ID != tp.TopicID):
			o.Logger.Info("removing leftover files of a deleted topic", "topic", ref.Topic.String())
			deleted = append(deleted, storage.DeletedTopic{ID: tp.TopicID})
		}
	}
	return found, o.Disk.DeleteTopics(deleted)
}

// reconcile applies im to the replicas in d, and to those that it changes.
func (rc *reconciler) reconcile(im *meta.Image, d drafts) {
	if im.Feature(meta.FeatureVersion) >= meta.ClusterLevel {
		rc.failures.add(rc.m.o.Disk.Replicas().Enable())
	}
	for was, is := range im.TopicsSince(rc.image) {
		if is == nil {
			rc.removeTopic(d, was)
		} else {
			rc.draftTopic(d, was, is)
		}
	}
	if rc.image != nil && rc.m.transport != nil && !slices.Equal(slices.Collect(im.Brokers()), slices.Collect(rc.image.Brokers())) {
		for _, r := range rc.m.all() {
			if r.leader != nil { // it needs the registrations of its followers
				rc.draft(d, r.ref)
			}
		}
	}
	rc.countISRChanges(im, d)
	rc.runChanges(im, d)
	rc.failures.log(rc.m.o.Logger.Warn, "cannot write to the data directory; trying again later")
	rc.image = im
	rc.m.advance(im.Index())
}

// draftTopic adds the replicas that a topic's new version changes or assigns.
func (rc *reconciler) draftTopic(d drafts, was, is *meta.Topic) {
	self := rc.m.o.NodeID
	configured := was != nil && was.SameConfigs(is)
	for i, p := range is.Partitions {
		if configured && i < len(was.Partitions) && was.Partitions[i] == p && was.Tier(p.Index) == is.Tier(p.Index) {
			continue
		}
		ref := meta.PartitionRef{Topic: is.ID, Index: p.Index}
		if rc.draft(d, ref) == nil && p.HasReplica(self) {
			d[ref] = &local{ref: ref}
		}
		if rc.image == nil && p.HasReplica(self) {
			d[ref].expected = p.Opened() && (p.Complete(self) || p.Leader < 0)
		}
	}
}

// removeTopic closes a deleted topic and queues its files for deletion.
func (rc *reconciler) removeTopic(d drafts, t *meta.Topic) {
	err := deletedError(t)
	for _, p := range t.Partitions {
		if r := rc.draft(d, meta.PartitionRef{Topic: t.ID, Index: p.Index}); r != nil {
			delete(d, r.ref)
			r.dropRole(err)
			r.onDisk = false
			rc.m.store(r)
		}
	}
	rc.m.deleter.topics.Put(storage.DeletedTopic{ID: t.ID, Partitions: int32(len(t.Partitions))})
	rc.m.o.Logger.Info("topic deleted", "topic", t.Name, "id", t.ID.String())
}

func deletedError(t *meta.Topic) error {
	return meta.Errorf(kerr.UnknownTopicID, "topic %q was deleted", t.Name)
}

// runChanges changes the replicas in parallel, and publishes each as soon as it is ready.
// Open logs come first, since a new role needs no I/O.
func (rc *reconciler) runChanges(im *meta.Image, d drafts) {
	queue := make(chan *local, len(d))
	for _, open := range []bool{true, false} {
		for _, r := range d {
			if (r.log != nil) == open {
				queue <- r
			}
		}
	}
	close(queue)
	var wg sync.WaitGroup
	for range min(openers, len(d)) {
		wg.Go(func() {
			for r := range queue {
				t := im.Topic(r.ref.Topic)
				configured := r.topic != nil && r.topic.SameConfigs(t)
				r.topic, r.state = t, t.Partitions[r.ref.Index]
				if r.log != nil && !configured {
					r.log.SetConfig(LogConfig(t))
				}
				change{r, rc.m, im}.run()
				rc.m.store(r)
				rc.resignIfDeposed(rc.m.o.Meta.Image(), r)
				if r.leader != nil && !r.state.Opened() {
					rc.m.reporter.opened.Put(struct{}{})
				}
			}
		})
	}
	wg.Wait()
}

// watchLeaders ends leaderships as soon as the metadata does. It has a goroutine of its own
// and does no I/O, so that waiting requests fail even if run is waiting for the disk.
func (rc *reconciler) watchLeaders(ctx context.Context) {
	var last *meta.Image
	changed, stop := rc.m.o.Meta.Watch()
	defer stop()
	for {
		im := rc.m.o.Meta.Image()
		for was, is := range im.TopicsSince(last) {
			t := cmp.Or(is, was)
			for _, p := range t.Partitions {
				if r := rc.m.local(meta.PartitionRef{Topic: t.ID, Index: p.Index}); r != nil {
					rc.resignIfDeposed(im, r)
				}
			}
		}
		last = im
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// resignIfDeposed ends r's leadership if im, which may be older than r, shows its end.
func (rc *reconciler) resignIfDeposed(im *meta.Image, r *local) {
	if r.leader == nil {
		return
	}
	if p := im.Partition(r.ref.Topic, r.ref.Index); p != nil && p.Leader != rc.m.o.NodeID {
		r.leader.depose(p.LeaderEpoch)
	} else if p == nil && im.Removed(r.ref.Topic) {
		r.leader.resign(deletedError(r.topic))
	}
}

// countISRChanges counts and logs how im changes the ISRs of the partitions led here.
func (rc *reconciler) countISRChanges(im *meta.Image, d drafts) {
	left := map[int32]int{}
	for ref, r := range d {
		p := im.Partition(ref.Topic, ref.Index)
		if r.leader == nil || p.Leader != rc.m.o.NodeID {
			continue
		}
		rc.m.isrExpands.Add(int64(len(missingFrom(p.ISR, r.state.ISR))))
		for _, node := range missingFrom(r.state.ISR, p.ISR) {
			rc.m.isrShrinks.Add(1)
			if p.HasReplica(node) && im.Broker(node).Eligible() { // the controller logs the other causes
				left[node]++
			}
		}
	}
	for _, node := range slices.Sorted(maps.Keys(left)) {
		rc.m.o.Logger.Warn("a follower has left the ISR and returns when it has caught up: check its disk and network", "follower", node, "partitions", left[node])
	}
}
