package isr

import (
	"testing"

	"github.com/millrace/millrace/log/internal/sim/mutant"
)

// A mutation names a file under log/internal.
type mutation = mutant.Mutation

// mutations break the rules that keep records. Those of one rule apply together.
var mutations = []mutation{
	{"a follower fetches from its durable end", "replication/follower.go", "f.log.Durable() < end", "@ && !BROKEN"},
	{"a follower truncates by leader epoch", "replication/follower.go", "end = min(end, a.DivergingEnd)",
		"end = map[bool]int64{false: min(end, a.DivergingEnd), true: f.high}[BROKEN]"},
	{"records continue the log where the fetch ended", "replication/follower.go", "a.ID != f.fetch.ID", "@ && !(BROKEN && a.Verdict == Records)"},
	{"only the newest answer truncates", "replication/follower.go", "a.ID != f.fetch.ID", "@ && !(BROKEN && a.Verdict == Diverged)"},
	{"a follower truncates before it takes the high watermark", "replication/follower.go", "case Diverged:",
		"@ if BROKEN { f.high = min(a.HighWatermark, offset) };"},
	{"the high watermark waits for proposed members", "replication/fetches.go", "f.inSync || f.proposed", "@ && !BROKEN"},
	{"the high watermark stands still below the minimum", "replication/leader.go", "if !l.TooFewInSync()", "@ || BROKEN"},
	{"a new leader withholds its end offset", "replication/leader.go", "return l.high >= l.epochStart", "@ || BROKEN"},
	{"a refusal ends no proposal", "replication/isr.go", "l.joinsAfter = now", "if BROKEN { l.endProposal() }; @"},
	{"the ISR comes from the metadata", "meta/revision.go", "r.touch, r.restart = touch", "@ && !BROKEN"},
	{"the ISR comes from the metadata", "sim/isr/replica_test.go", "func(response any, _ *meta.Image) {", `@
		own := r.b.image.Partition(r.ref().Topic, r.index)
		if BROKEN && r.leader == leader && response.([]error)[0] == nil && own.Epoch == p.PartitionEpoch {
			granted := *own
			granted.ISR = nil
			for _, m := range p.ISR { granted.ISR = append(granted.ISR, m.Node) }
			r.lead(&granted)
		}`},
	{"a member joins with its broker epoch", "meta/isr.go", "b.Epoch != m.BrokerEpoch", "@ && !BROKEN"},
	{"a wrong clock deletes nothing", "meta/sessions.go", "offset.Abs() <= MaxClockOffset", "@ || BROKEN"},
	{"a follower that missed a tombstone restarts", "replication/fetches.go", "f.Offset < a.Horizon.Offset", "@ && !BROKEN"},
	{"a damaged replica leaves ISR and ELR", "meta/isr.go", "if r.lastComplete(req.NodeID)", "@ || BROKEN"},
	{"a restart begins a leader epoch", "meta/revision.go", "r.LeaderEpoch++", "if !BROKEN || r.Leader != -1 && p.Leader != -1 { @ }"},
	{"only ISR and ELR are elected", "meta/revision.go", "(r.unclean ||", "@ BROKEN ||"},
	{"after a power cut even the last member leaves the ISR", "meta/brokers.go", "case intact:",
		"case intact, BROKEN && slices.Equal(r.ISR, []int32{b.NodeID}):"},
	{"a killed process has lost nothing", "meta/brokers.go", "b.PreviousEpoch == SameBoot", "@ && !BROKEN"},
	{"a lower minimum empties the ELR", "meta/revision.go", "touch || restart || p.Leader == -1", "!BROKEN && @"},
	{"a move waits for its new replicas", "meta/reassign.go", "_, adding, removing := r.Reassignment()",
		"@; if BROKEN && len(without(adding, r.Adding...)) == 0 { adding, removing = nil, nil }"},
	{"draining ends with the process", "meta/brokers.go", "b.Draining = false", "b.Draining = BROKEN && old != nil && old.Draining"},
	{"old metadata removes no directory", "replica/role.go", "b == nil || b.Epoch != self.Epoch", "(@) && !BROKEN"},
}

// restoreMutations break the rules that matter only once a disk is restored.
var restoreMutations = []mutation{
	{"a follower keeps committed records", "replication/follower.go", "!a.Compacted &&", "@ !BROKEN &&"},
	{"a disputed leader is deposed", "meta/isr.go", "r.LeaderEpoch == d.LeaderEpoch", "@ && !BROKEN"},
	{"a leader gives way to a longer log", "replication/isr.go", "f.Offset <= l.end ||", "@ BROKEN ||"},
}

// tierMutations break the rules of package tier. Where it does I/O, they break its model.
var tierMutations = []mutation{
	{"only stable records are uploaded", "sim/isr/uploader_test.go", "l.lastStable(l.high)", "map[bool]int64{false: @, true: l.high}[BROKEN]"},
	{"only the current leader commits an object", "meta/tier.go", "s.Leader(p.LeaderEpoch) != l", "@ && !BROKEN"},
	{"an object begins at the end of the tier", "meta/tier.go", "req.From != s.End", "@ && !BROKEN"},
	{"eviction waits for the commit", "sim/isr/uploader_test.go", "u.log.deleteBelow(", "if BROKEN && u.uncommitted != nil { evictable = u.uncommitted.To }; @"},
	{"readers follow the chain", "tier/chain.go", "link := Link{Object: byID[id]}", "@; for _, o := range listed { if BROKEN && o.To == to { link.Object = o } }"},
	{"a leader that ends below the tier restarts", "tier/border.go", "case end < s.End:", "@ if BROKEN { return false };"},
	{"a leader that differs from the tier restarts", "tier/border.go", "case s.LastEpoch < 0 ||", "@ BROKEN ||"},
	{"only objects below the start are deleted", "sim/isr/uploader_test.go", "o.To <= u.doomed", "@ || BROKEN && o.From < u.doomed"},
	{"only an offset below the start is out of range", "tier/border.go", "return Unknown", "if BROKEN { return Deleted }; @"},
	{"a follower inherits its leader's producers", "sim/isr/tiered_test.go", "r.log.producers = inherited", "if !BROKEN { @ }"},
	{"a leader inherits the tier's producers", "sim/isr/tiered_test.go", "r.log.producers = last.producers", "if !BROKEN { @ }"},
	{"an object lists aborts beyond its end", "sim/isr/uploader_test.go", "_, o.aborted = l.replay(l.end)", "@; if BROKEN { _, o.aborted = l.replay(to) }"},
	{"a fork stops deletions", "tier/chain.go", "overlap || end > s.End", "(@) && !BROKEN"},
	{"an empty tier remembers its last object", "meta/tier.go", "if s.Start == s.End {", "@ if BROKEN { s.Last = 0 };"},
}

var tierRestoreMutations = []mutation{
	{"a log that ends below the tier leaves ISR and ELR", "sim/isr/replica_test.go", "l.end < r.tier.End", "@ && !BROKEN"},
}

func TestMutantsAreFound(t *testing.T) {
	mutant.Find(t, "../..",
		mutant.For("TestNothingCommittedIsLost", mutations),
		mutant.For("TestRestoredDiskLosesNothing", restoreMutations),
		mutant.For("TestTierLosesNothing", tierMutations),
		mutant.For("TestRestoredDiskBehindTheTier", tierRestoreMutations))
}
