package replica

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/storage"
	"github.com/millrace/millrace/log/internal/tier"
)

// local is this node's replica of a partition. Once in Manager.replicas it is immutable:
// the reconciler changes a copy.
type local struct {
	ref   meta.PartitionRef
	topic *meta.Topic
	state *meta.Partition

	log      *storage.Log    // nil unless it is open
	tiered   *tier.Partition // nil unless the topic is tiered
	leader   *Partition      // at most one of leader and follower is set
	follower *follower
	err      error // why it is out of service

	onDisk    bool // it may have a directory
	expected  bool // missing files mean lost records
	lost      bool // its files are missing or damaged
	short     bool // its log is intact but lacks committed records
	reporting bool // the controller has yet to hear that it is lost or short
	accepted  bool // its file accept-loss has been reported
	deleting  bool // the deleter has its directory
}

// resign ends the replica's role without waiting for the disk.
func (r *local) resign(err error) {
	if r.leader != nil {
		r.leader.resign(err)
	}
	if r.follower != nil {
		r.follower.resign(r.state, err)
	}
}

// wait returns when a role that has resigned no longer writes to the log.
func (r *local) wait() {
	if r.leader != nil {
		r.leader.wait()
	}
	if r.follower != nil {
		r.follower.work.Wait()
	}
}

func (r *local) dropRole(err error) {
	r.resign(err)
	r.wait()
	r.leader, r.follower = nil, nil
}

func (r *local) notLeader() error {
	return meta.Errorf(kerr.NotLeaderForPartition, "%s/%d is led by node %d", r.topic.Name, r.ref.Index, r.state.Leader)
}

func (r *local) outOfService(cause error) error {
	return meta.Errorf(kerr.KafkaStorageError, "%s/%d is out of service: %v", r.topic.Name, r.ref.Index, cause)
}

// change brings one replica in line with an image. Changes run in parallel, and may wait for the disk.
type change struct {
	*local
	m     *Manager
	image *meta.Image
}

func (c change) run() {
	if c.deleting {
		return
	}
	assigned := c.state.HasReplica(c.m.o.NodeID)
	if !assigned {
		c.dropRole(c.notLeader())
	}
	if c.lost && c.log != nil {
		c.closeLog(c.err)
	}
	if c.reporting || !c.dispose() || !assigned || c.lost {
		return
	}
	if err := c.serve(); err != nil {
		c.fail(err)
	}
}

// dispose carries out the fate of the directory, and reports whether it can be used now.
func (c change) dispose() bool {
	if !c.onDisk {
		return true
	}
	switch FateOf(c.image, c.m.broker, c.ref, c.lost) {
	case Delete:
		*c.local = local{ref: c.ref, topic: c.topic, state: c.state, onDisk: true, deleting: true}
		c.m.deleter.replicas.Put(c.ref)
		return false
	case Quarantine:
		if err := c.m.o.Disk.QuarantineLog(c.ref.Topic, c.ref.Index, "the replica is copied again from its leader"); err != nil {
			c.m.reconciler.failures.add(err)
			c.m.reconciler.retries.Put(c.ref)
			return false
		}
		*c.local = local{ref: c.ref, topic: c.topic, state: c.state}
	}
	return true
}

// serve opens the log if necessary, and gives the replica its role.
func (c change) serve() error {
	self := c.m.o.NodeID
	if c.log == nil {
		if err := c.open(); err != nil || c.reporting {
			return err
		}
	}
	if c.short = c.short && c.state.Complete(self); c.short {
		c.setError(errLastCopyShort)
		return nil
	}
	c.err = nil
	c.tiered = c.m.tier.Partition(c.tiered, c.topic.Name, c.topic.Tier(c.ref.Index))
	switch {
	case c.state.Leader == self:
		return c.lead()
	case c.state.Leader >= 0 && c.m.transport != nil:
		return c.follow()
	}
	c.dropRole(c.notLeader())
	return nil
}

func (c change) open() (err error) {
	electable := c.m.transport != nil && c.state.Complete(c.m.o.NodeID)
	if electable && !c.accepted && c.m.o.Disk.LossAccepted(c.ref.Topic, c.ref.Index) {
		// Opening removes every trace of the loss, so the controller must hear of it first.
		c.accepted = true
		c.m.reporter.report(c.local, errors.New("it has the file accept-loss and may lack committed records"))
		return nil
	}
	open := c.m.o.Disk.OpenLog
	if c.expected {
		open = c.m.o.Disk.ReopenLog
	}
	c.onDisk = true
	if c.log, err = open(c.ref.Topic, c.ref.Index, LogConfig(c.topic)); err != nil {
		return err
	}
	c.expected = true
	if err := c.checkEpoch(); err != nil || !electable {
		return err
	}
	incomplete := c.log.Replica().Incomplete()
	s := c.topic.Tier(c.ref.Index) // only committed records are uploaded
	if incomplete || s != nil && c.log.LogEnd() < s.End || c.log.Recovery().Accepted && !c.accepted {
		// The last copy may go on if the operator or the sync policy has accepted the loss.
		c.short = incomplete && c.m.o.SyncPolicy == storage.Always.String()
		c.m.reporter.report(c.local, fmt.Errorf("its log ends at offset %d and may lack committed records", c.log.LogEnd()))
	}
	return nil
}

// checkEpoch rejects a log with a leader epoch that has not begun. No checksum covers a batch's
// epoch, so recovery adopts a raised one, and ends the log after that batch. The operator may
// give that one batch up. More of them mean that the metadata is too old.
func (c change) checkEpoch() error {
	epoch, end := c.log.LeaderEpoch(), c.log.LogEnd()
	if epoch <= c.state.LeaderEpoch {
		return nil
	}
	_, from := c.log.EpochEnd(c.state.LeaderEpoch)
	damage := fmt.Errorf("%w: its log has leader epoch %d, the metadata only %d: unless another node has the partition, "+
		"stop the node and restore its data directory from a backup", storage.ErrCorrupt, epoch, c.state.LeaderEpoch)
	switch first, err := c.log.Read(from, 1, end); {
	case err != nil:
		return err
	case from < end && endOf(first) < end:
		return damage
	case c.log.Recovery().Accepted:
		c.m.o.Logger.Warn("dropping a batch with a damaged leader epoch, as the file accept-loss says", "topic", c.topic.Name, "partition", c.ref.Index, "offset", from)
		return c.log.Truncate(from)
	}
	return fmt.Errorf("%w, or create the file %s to go on without the records from offset %d", damage, c.log.Replica().AcceptFile(), from)
}

func (c change) lead() error {
	if err := c.yieldToTier(); err != nil {
		return err
	}
	// A leader can resign at any time, on word from a follower. It stays resigned for the rest
	// of its epoch, and is replaced if the new one is this node's as well.
	for state := LeaderState(c.image, c.topic, c.state); ; {
		if c.leader != nil {
			c.leader.setTier(c.topic, c.tiered)
			if err := c.leader.lead(c.topic, state); err != nil || c.leader.LeaderEpoch() == state.LeaderEpoch {
				return err
			}
		}
		c.dropRole(errNewEpoch)
		c.leader = newPartition(c.m, c.local)
	}
}

func (c change) follow() error {
	if c.follower == nil || c.follower.leader != c.state.Leader || c.follower.ended() {
		c.dropRole(c.notLeader())
		// Drop a leader epoch without records, which would reject batches of earlier ones.
		if end := c.log.LogEnd(); c.log.LeaderEpoch() != c.log.Replica().EpochBefore(end) {
			if err := c.log.Truncate(end); err != nil {
				return err
			}
		}
		c.follower = newFollower(c.m, c.local)
	}
	c.follower.tiered.Store(c.tiered)
	c.follower.follow(c.state)
	return nil
}

// fail takes the replica out of service.
func (c change) fail(err error) {
	c.closeLog(err)
	switch {
	case isTransient(err):
		c.m.reconciler.retries.Put(c.ref)
	case c.m.transport != nil && !errors.Is(err, storage.ErrFailed):
		c.lost, c.err = true, err
		c.m.reporter.report(c.local, err)
	}
	c.setError(err)
}

func (c change) setError(err error) {
	if c.err == nil {
		c.m.o.Logger.Error("partition is out of service", "topic", c.topic.Name, "partition", c.ref.Index, "error", err)
	}
	c.err = err
}

func (c change) closeLog(cause error) {
	c.dropRole(c.outOfService(cause))
	if c.log != nil {
		_ = c.log.Close() // fails only with the disk, which reports that itself
		c.log = nil
	}
}

// inSync reports whether node is in the partition's ISR.
func (r *local) inSync(node int32) bool { return slices.Contains(r.state.ISR, node) }
