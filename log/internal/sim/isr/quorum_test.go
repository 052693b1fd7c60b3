package isr

import (
	"log/slog"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/log/internal/core"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/sim"
)

// quorum is the metadata log and the host of its controller. A crash stands for an election:
// the uncommitted proposals are lost, and a new controller starts without sessions.
type quorum struct {
	*sim.Node
	c          *cluster
	images     []*meta.Image // by index
	controller *sim.Proc
	commitAt   time.Duration // of the latest proposal
}

func newQuorum(c *cluster) *quorum {
	q := &quorum{c: c, images: []*meta.Image{meta.NewImage()}}
	q.Node = c.Node(0, q.elect)
	// The internal topics get no partitions: 32 idle ones would only slow the histories down.
	q.commit([]meta.Record{
		&meta.Cluster{ID: meta.NewID(c.Rand)},
		&meta.Feature{Name: meta.FeatureVersion, Level: meta.ClusterLevel},
		&meta.TopicRecord{ID: meta.NewID(c.Rand), Name: topicname.ConsumerOffsets, Internal: true},
		&meta.TopicRecord{ID: meta.NewID(c.Rand), Name: topicname.TransactionState, Internal: true},
	})
	return q
}

func (q *quorum) latest() *meta.Image { return q.images[len(q.images)-1] }

func (q *quorum) elect(n *sim.Node) {
	q.controller = n.Run(meta.NewController(meta.ControllerOptions{Source: q.c.Rand, Clustered: true, Timing: q.c.timing}), q)
	q.controller.Input(meta.Lead{Generation: uint32(n.Life()), Image: q.latest()})
}

func (q *quorum) commit(records []meta.Record) {
	im, err := q.latest().Apply(uint64(len(q.images)), records)
	if err != nil {
		q.c.Fail("commit: %w", err)
		return
	}
	q.images = append(q.images, im)
	for _, r := range records {
		if p, ok := r.(*meta.Partition); ok {
			q.c.Logf("index %d: partition %d epoch %d: leader %d in epoch %d, replicas %v, ISR %v, ELR %v, target %v",
				im.Index(), p.Index, p.Epoch, p.Leader, p.LeaderEpoch, p.Nodes(), p.ISR, p.ELR, p.Target)
		}
	}
	q.c.oracle.metadataChanged(im)
	for _, b := range q.c.brokers {
		q.push(b)
	}
}

// push sends a broker the metadata that it lacks.
func (q *quorum) push(b *broker) {
	if im := q.latest(); b.image != im {
		q.c.send(q.Node, b.Node, func() { b.apply(im) })
	}
}

// ask submits a request. answered may be nil; it gets the image that includes the outcome.
func (q *quorum) ask(body meta.RequestBody, answered func(response any, im *meta.Image)) {
	if !q.Up() {
		return
	}
	q.controller.Call(func(id uint64) core.Input { return meta.Request{ID: id, Body: body} }, func(response any, err error) {
		if _, refused := response.(*meta.Error); answered != nil && err == nil && !refused {
			answered(response, q.latest())
		}
	})
}

func (q *quorum) Propose(p core.Propose, done func(core.Done)) {
	q.commitAt = max(q.commitAt, q.c.Now()+q.c.Between(0, q.c.latency))
	q.After(q.commitAt-q.c.Now(), func() {
		records, err := meta.DecodeRecords(slices.Concat(p.Records...))
		if err != nil {
			q.c.Fail("decode a proposal: %w", err)
		}
		q.commit(records)
		done(core.Done{Token: p.Token, BaseOffset: int64(q.latest().Index())})
	})
}

// Send probes a node. Only a running machine refuses connections.
func (q *quorum) Send(s core.Send, answer func(core.Input)) {
	probe := s.Message.(meta.Probe)
	if b := q.c.broker(probe.NodeID); !b.Up() && !b.poweredOff {
		q.c.send(b.Node, q.Node, func() { answer(meta.Refused{Probe: probe}) })
	}
}

func (q *quorum) Do(duty any) {
	if n, ok := duty.(meta.Notice); ok && n.Level == slog.LevelError && slices.Contains(n.Args, "error") {
		q.c.Fail("%v", n)
	}
}

func (q *quorum) Append(core.Append, func(core.Done)) { panic("the controller appends nothing") }
func (q *quorum) Reset(error)                         { panic("the controller appends nothing") }
