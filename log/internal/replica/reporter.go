package replica

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/mailbox"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/host"
	"github.com/millrace/millrace/log/internal/replication"
)

const (
	// markPause is how long newly opened partitions are collected for one request.
	markPause = 100 * time.Millisecond
	// reportPause is the wait after a request that the controller did not answer.
	reportPause = 250 * time.Millisecond
	// proposalTimeout bounds a request for ISR changes. Leaders repeat their proposals.
	proposalTimeout = 10 * time.Second
)

// reporter sends the node's requests about partitions to the controller. Each kind has one
// request under way, and the next carries everything that came up meanwhile.
type reporter struct {
	m         *Manager
	proposals *mailbox.Mailbox[proposal]
	lost      *mailbox.Mailbox[meta.PartitionRef]
	opened    *mailbox.Mailbox[struct{}]
	disputes  *mailbox.Mailbox[meta.Dispute]
	losses    tally // the causes for lost
	disputed  tally // and for disputes
}

type proposal struct {
	replication.Proposal
	from *Partition
}

func newReporter(m *Manager) *reporter {
	return &reporter{m: m, proposals: mailbox.New[proposal](), lost: mailbox.New[meta.PartitionRef](), opened: mailbox.New[struct{}](),
		disputes: mailbox.New[meta.Dispute]()}
}

func (r *reporter) start(ctx context.Context) {
	r.m.work.Go(func() { consume(ctx, r.proposals, r.propose) })
	r.m.work.Go(func() { consume(ctx, r.lost, r.reportLost) })
	r.m.work.Go(func() { consume(ctx, r.disputes, r.reportDisputes) })
	r.m.work.Go(func() {
		for r.opened.Wait(ctx.Done()) != nil && wait.For(ctx, markPause) == nil {
			for r.markOpened(ctx) != nil && wait.For(ctx, reportPause) == nil {
			}
		}
	})
}

func consume[T any](ctx context.Context, box *mailbox.Mailbox[T], handle func(context.Context, []T)) {
	for ctx.Err() == nil {
		handle(ctx, box.Wait(ctx.Done()))
	}
}

// propose sends each partition's newest proposal.
func (r *reporter) propose(ctx context.Context, queued []proposal) {
	if len(queued) == 0 {
		return
	}
	req := meta.AlterPartitions{NodeID: r.m.o.NodeID, BrokerEpoch: r.m.broker.Epoch}
	var sent []proposal
	seen := map[meta.PartitionRef]bool{}
	for _, p := range slices.Backward(queued) {
		if ref := (meta.PartitionRef{Topic: p.from.topic, Index: p.from.index}); !seen[ref] {
			seen[ref] = true
			sent, req.Changes = append(sent, p), append(req.Changes, ISRChange(ref, p.Proposal))
		}
	}
	ctx, cancel := context.WithTimeout(ctx, proposalTimeout)
	defer cancel()
	refusals, err := host.Ask[[]error](ctx, r.m.o.Meta, req)
	if err != nil || len(refusals) != len(sent) {
		r.m.failedISRUpdates.Add(int64(len(sent)))
		return
	}
	for i, p := range sent {
		if refusals[i] != nil {
			r.m.failedISRUpdates.Add(1)
			p.from.step(func(l *replication.Leader) { l.ProposalRefused(r.m.now(), p.Proposal) })
		}
	}
}

// report queues a replica that has lost records. It gets no role until the controller knows.
func (r *reporter) report(l *local, cause error) {
	l.reporting = true
	r.losses.add(fmt.Errorf("%s/%d: %w", l.topic.Name, l.ref.Index, cause))
	r.lost.Put(l.ref)
}

// reportLost takes replicas out of the ISR and ELR. It keeps trying until ctx ends.
func (r *reporter) reportLost(ctx context.Context, refs []meta.PartitionRef) {
	r.losses.log(r.m.o.Logger.Error, "replicas on this node are damaged: check the disk. Each is copied again if another node has the partition")
	req := meta.ReportLostReplicas{NodeID: r.m.o.NodeID, BrokerEpoch: r.m.broker.Epoch, Partitions: slices.Clone(refs)}
	for first := true; len(refs) > 0; first = false {
		_, err := host.Ask[any](ctx, r.m.o.Meta, req)
		if err == nil {
			break
		}
		if wait.For(ctx, reportPause) != nil {
			return
		}
		if first {
			r.m.o.Logger.Warn("cannot report damaged replicas to the controller; still trying", "partitions", len(refs), "error", err)
		}
	}
	for _, ref := range refs {
		r.m.reconciler.amend(ref, func(r *local) { r.reporting = false })
	}
}

// dispute queues a leader that lacks committed records.
func (r *reporter) dispute(d meta.Dispute, cause error) {
	r.disputed.add(cause)
	r.disputes.Put(d)
}

// reportDisputes has leaders deposed. It tries once: a follower repeats its dispute for as long
// as that leader answers.
func (r *reporter) reportDisputes(ctx context.Context, disputes []meta.Dispute) {
	if len(disputes) == 0 {
		return
	}
	r.disputed.log(r.m.o.Logger.Error, "a leader lacks committed records, probably because its node runs on an old copy of its data directory. "+
		`This node keeps them and has that leader deposed. If a partition is left without one, keep them by stopping all nodes and running "millrace cluster recover" on this one, `+
		`which loses what was written since the copy started. "millrace cluster elect --unclean" can keep those writes instead, and then deletes the records kept here. `+
		`See "An old copy has served" in docs/guide/cluster.md`)
	ctx, cancel := context.WithTimeout(ctx, proposalTimeout)
	defer cancel()
	if _, err := host.Ask[any](ctx, r.m.o.Meta, meta.DisputeLeaders{NodeID: r.m.o.NodeID, BrokerEpoch: r.m.broker.Epoch, Disputes: slices.Clone(disputes)}); err != nil {
		r.m.o.Logger.Warn("cannot report those leaders to the controller; still trying", "error", err)
	}
}

// markOpened records in the metadata which partitions now have files on their leader. If
// the node crashes first, it treats such a partition as new should its files be missing.
func (r *reporter) markOpened(ctx context.Context) error {
	req := meta.MarkOpened{NodeID: r.m.o.NodeID, BrokerEpoch: r.m.broker.Epoch}
	for _, l := range r.m.all() {
		if l.leader != nil && !l.state.Opened() {
			req.Partitions = append(req.Partitions, l.ref)
		}
	}
	if len(req.Partitions) == 0 || r.m.o.Disk.Err() != nil {
		return nil
	}
	_, err := host.Ask[any](ctx, r.m.o.Meta, req)
	return err
}
