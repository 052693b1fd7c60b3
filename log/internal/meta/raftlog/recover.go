package raftlog

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/quorum"
)

// skippedTerms takes a recovered log past every term that the lost nodes may have reached.
const skippedTerms = 1 << 16

// RecoveryPlan describes the recovery of a quorum from one node's log.
type RecoveryPlan struct {
	ClusterID string
	NodeID    int32
	// Term and Index are those of the node's last entry. The best survivor has the highest
	// Term, and then the highest Index.
	Term, Index uint64
	// Uncommitted counts the entries that are not known to be committed. They are kept.
	Uncommitted int
	Topics      int
	// Kept are the other nodes that remain members. Lost are barred for good.
	Kept, Lost []int32
	// Behind and Gone list partitions as "topic/3". Only replicas that are out of sync survive
	// of the former, and none of the latter.
	Behind, Gone []string
}

// RecoverOptions configures Recover.
type RecoverOptions struct {
	// Dir on FS holds the log, and Directory is the id of its data directory.
	FS        vfs.FS
	Dir       string
	Directory meta.ID
	// Keep lists the other surviving nodes.
	Keep []int32
	// DryRun returns the plan and writes nothing.
	DryRun bool
}

// Recover makes a stopped node the only voter of a quorum whose majority is lost, in one atomic
// write. The kept nodes become learners and receive its metadata when they start. All others
// are fenced, and the Recovery record makes every member refuse them.
func Recover(o RecoverOptions) (RecoveryPlan, error) {
	found, err := inspect(o.FS, o.Dir)
	if err == nil {
		err = found.err()
	}
	if err != nil {
		return RecoveryPlan{}, err
	}
	if found.empty() {
		return RecoveryPlan{}, fmt.Errorf("%s holds no metadata: recover from another node", o.Dir)
	}
	plan, conf, err := planRecovery(found.write, found.report.Image, o)
	if err != nil || o.DryRun {
		return plan, err
	}
	im, err := found.report.Image.Recovered(plan.NodeID, plan.Lost)
	if err != nil {
		return plan, err
	}
	log, err := Open(o.FS, o.Dir, true, slog.New(slog.DiscardHandler))
	if err != nil {
		return plan, err
	}
	index, term := im.Index(), found.write.HardState.GetTerm()+skippedTerms
	return plan, errors.Join(log.Save(quorum.Write{
		HardState: &raftpb.HardState{Term: &term, Vote: new(uint64), Commit: &index},
		Snapshot:  &raftpb.Snapshot{Data: meta.EncodeImage(im), Metadata: &raftpb.SnapshotMetadata{Index: &index, Term: &term, ConfState: conf}},
		Sync:      true,
	}), log.Close())
}

// planRecovery returns the plan and the new members, for a log and the image of all its entries.
func planRecovery(log quorum.Write, im *meta.Image, o RecoverOptions) (RecoveryPlan, *raftpb.ConfState, error) {
	plan := RecoveryPlan{ClusterID: im.ClusterID().String(), Term: log.Snapshot.GetMetadata().GetTerm(), Index: im.Index(),
		Uncommitted: int(im.Index() - log.HardState.GetCommit()), Topics: im.TopicCount()}
	if n := len(log.Entries); n > 0 {
		plan.Term = log.Entries[n-1].GetTerm()
	}
	if plan.NodeID, _ = im.Identify(o.Directory.RaftID()); im.Node(plan.NodeID) == nil {
		return plan, nil, errors.New("this node is not a member of a cluster of several nodes: there is no quorum to recover")
	}
	for _, id := range o.Keep {
		if im.Node(id) == nil || im.Roster().Lost(id) {
			return plan, nil, fmt.Errorf("cannot keep node %d: it is not a member in the metadata of node %d", id, plan.NodeID)
		}
	}
	conf := &raftpb.ConfState{Voters: []uint64{o.Directory.RaftID()}}
	for n := range im.Nodes() {
		switch {
		case n.NodeID == plan.NodeID:
		case slices.Contains(o.Keep, n.NodeID):
			plan.Kept, conf.Learners = append(plan.Kept, n.NodeID), append(conf.Learners, n.Directory.RaftID())
		default:
			plan.Lost = append(plan.Lost, n.NodeID)
		}
	}
	old, survivors := log.Snapshot.GetMetadata().GetConfState(), slices.Concat(conf.Voters, conf.Learners)
	if hasMajority(survivors, old.GetVoters()) && hasMajority(survivors, old.GetVotersOutgoing()) {
		return plan, nil, errors.New(`the surviving nodes still have a majority: start them, and remove the others with "millrace cluster retire --dead"`)
	}
	plan.findLosses(im)
	return plan, conf, nil
}

// hasMajority reports whether most voters are present. An empty set needs none.
func hasMajority(present, voters []uint64) bool {
	absent := slices.DeleteFunc(slices.Clone(voters), func(id uint64) bool { return slices.Contains(present, id) })
	return len(absent) == 0 || 2*len(absent) < len(voters)
}

func (plan *RecoveryPlan) findLosses(im *meta.Image) {
	survivors := append([]int32{plan.NodeID}, plan.Kept...)
	for t := range im.Topics() {
		for _, p := range t.Partitions {
			name := fmt.Sprintf("%s/%d", t.Name, p.Index)
			switch {
			case !slices.ContainsFunc(survivors, p.HasReplica):
				plan.Gone = append(plan.Gone, name)
			case !slices.ContainsFunc(survivors, p.Complete):
				plan.Behind = append(plan.Behind, name)
			}
		}
	}
}
