package log

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/replica"
	"github.com/millrace/millrace/log/internal/sim/mutant"
	"github.com/millrace/millrace/log/internal/tier"
)

// The steps of a backup, as the controller sends them.
const (
	pinStep tier.BackupStep = iota + 2
	pauseStep
	resumeStep
	finishStep
)

// backupStep acts as a controller.
func (n *tierNode) backupStep(step tier.BackupStep, ranges map[meta.PartitionRef]tier.LogRange) tier.BackupResponse {
	return n.replicas.ServeBackup(n.t.Context(), tier.BackupRequest{Step: step, Number: 1, Ranges: ranges})
}

// cutBackup runs the steps up to the end of the pause, and returns the last one.
func (n *tierNode) cutBackup() (finish func() (*tier.Manifest, *tier.BackupFault)) {
	n.pass(5) // until the node may write
	n.backupStep(pinStep, nil)
	ranges := n.backupStep(pauseStep, nil).Ranges
	n.equal("the fault of the pause", n.backupStep(resumeStep, nil).Fault == nil, true)
	return func() (*tier.Manifest, *tier.BackupFault) {
		resp := n.backupStep(finishStep, ranges)
		return &tier.Manifest{BackupName: tier.BackupName{Number: 1}, Image: n.meta.Image(), Chains: resp.Chains}, resp.Fault
	}
}

func TestBackupRulePause(t *testing.T) {
	onTierNode(t, "", func(n *tierNode) {
		n.backupStep(pinStep, nil)
		n.backupStep(pauseStep, nil)
		n.must(n.create("new", ""))
		opened, err := n.replicas.PartitionByName("new", 0)
		n.must(err)
		var clients sync.WaitGroup
		defer clients.Wait()
		var queued atomic.Bool
		clients.Go(func() { n.write(1) })
		clients.Go(func() { appendTo(n.t, opened, valueBatch("k", 1)) })
		n.leader().Enqueue(valueBatch("k", 1), replica.AppendOptions{Origin: replica.FromCoordinator, LeaderEpoch: -1}, func(_ replica.Result, err error) { queued.Store(err == nil) })
		synctest.Wait()
		n.equal("appends in the pause", n.leader().LogEnd()+opened.LogEnd(), 0)

		n.pass(1) // the controller has gone away
		n.equal("appends after it", []any{n.leader().LogEnd() + opened.LogEnd(), queued.Load()}, "[3 true]")
		n.equal("a late resume fails", n.backupStep(resumeStep, nil).Fault != nil, true)
		n.trim(1) // the pin ends too
	})
}

// A value from after the cut must not remove the one that the backup needs.
func TestBackupRulePinHoldsCompaction(t *testing.T) {
	onTierNode(t, eagerCompaction, func(n *tierNode) {
		n.put("k", 1)
		finish := n.cutBackup()
		n.put("k", 2)
		n.pass(1)
		n.put("rolls the segment", 1)
		n.pass(5)
		m, _ := finish()
		n.hasValues(m, map[string]int{"k": 1})
		n.pass(5)
		n.reads(0, []int64{1, 2}, nil)
	})
}

func TestBackupRulePinHoldsRetention(t *testing.T) {
	onTierNode(t, "", func(n *tierNode) {
		n.write(2)
		finish := n.cutBackup()
		n.must(n.alter("retention.ms=1"))
		n.pass(5)
		m, _ := finish()
		n.hasOffsets(m, 0, 2)
		n.pass(2)
		n.equal("the log start", n.leader().LogStart(), 2)
	})
}

// elect begins a leader epoch of the topic "a".
func (n *tierNode) elect(unclean bool) {
	p := *n.meta.Image().TopicByName("a").Partitions[0]
	p.Epoch++
	p.LeaderEpoch++
	if unclean {
		p.UncleanEpoch = p.LeaderEpoch
	}
	n.must(n.meta.Propose(n.t.Context(), &p))
	n.must(n.replicas.Sync(n.t.Context(), n.meta.Image().Index()))
}

// In a later epoch, the offsets of the cut may belong to other records.
func TestBackupRuleFinishesInTheEpochOfTheCut(t *testing.T) {
	onTierNode(t, "", func(n *tierNode) {
		n.write(2)
		finish := n.cutBackup()
		n.store.duringUpload(func() { n.elect(false) })
		_, fault := finish()
		n.equal("the attempt fails", fault != nil, true)
	})
}

func TestBackupRuleUncleanElection(t *testing.T) {
	onTierNode(t, "", func(n *tierNode) {
		n.write(2)
		n.takeBackup()
		n.elect(false)
		n.takeBackup()
		n.equal("chains after a clean election", len(n.store.chainObjects()), 1)
		n.elect(true)
		n.takeBackup()
		n.equal("chains after an unclean one", len(n.store.chainObjects()), 2)
	})
}

// The chain has a value whose tombstone has come and gone: since the last backup, or in a small
// object that the next would replace.
func TestBackupRuleHorizon(t *testing.T) {
	for _, tombstoneInChain := range []bool{false, true} {
		onTierNode(t, eagerCompaction+" min.compaction.lag.ms=5000", func(n *tierNode) {
			n.put("deleted", 1)
			n.put("x", largeValue)
			n.put("y", largeValue)
			n.takeBackup()
			n.put("deleted", 0)
			if tombstoneInChain {
				n.takeBackup()
			}
			for range 4 {
				n.put("z", 1)
				time.Sleep(10 * time.Second)
			}
			n.reads(0, []int64{1, 2, 7}, nil)
			n.hasValues(n.takeBackup(), map[string]int{"x": largeValue, "y": largeValue, "z": 1})
		})
	}
}

func TestMutantsAreFound(t *testing.T) {
	mutant.Find(t, "internal", mutant.Examples("TestBackupRule", []mutant.Mutation{
		{Rule: "appends wait in the pause", File: "replica/append.go", Original: "resumed == nil", Replacement: "BROKEN || @"},
		{Rule: "a pause that has ended fails the attempt", File: "tier/backupnode.go", Original: "return context.Cause(paused)", Replacement: "if BROKEN { return nil }; @"},
		{Rule: "a pin holds compaction", File: "storage/compactor.go", Original: "return l.swapping.unlock, nil", Replacement: "if BROKEN { l.swapping.unlock(); return func() {}, nil }; @"},
		{Rule: "a pin holds the log start", File: "replica/backup.go", Original: "if !p.deleting.Acquire(ctx) {", Replacement: "if BROKEN { return unpinSegments, nil }; @"},
		{Rule: "a chain is finished in the epoch of the cut", File: "tier/backupchain.go", Original: "s.Leader.Leads(s.LeaderEpoch)", Replacement: "BROKEN || @"},
		{Rule: "an unclean election restarts a chain", File: "tier/backupchain.go", Original: "w.UncleanEpoch > c.LeaderEpoch", Replacement: "!BROKEN && @"},
		{Rule: "the horizon restarts a chain", File: "tier/backupchain.go", Original: "offset >= h.Offset", Replacement: "BROKEN || @"},
		{Rule: "the horizon keeps a small object", File: "tier/backupchain.go", Original: "w.continues(c.Start, c.LastFrom)", Replacement: "BROKEN || @"},
	}), mutant.Examples("TestRestoreRule", []mutant.Mutation{
		{Rule: "a restore follows the coordinator's decision", File: "restore/partitions.go", Original: "committing[producer.ProducerID]", Replacement: "!BROKEN && @"},
		{Rule: "a restore forgets transactional IDs", File: "restore/partitions.go", Original: "t.Name == topicname.TransactionState", Replacement: "!BROKEN && @"},
	}))
}
