// Package lockstep keeps the epochs of a pipeline's shards in step, through barriers in the exchange topic.
// It decides what a shard tells its peers, and what follows from their barriers. The shard does all the waiting.
package lockstep

import (
	"context"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/engine/internal/commit"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/shuffle"
	"github.com/millrace/millrace/internal/kafka/client"
)

const (
	// shardEpoch is what each shard of a layout adds to the shortest epoch, since an epoch costs a record for each pair
	// of shards.
	shardEpoch = 10 * time.Millisecond
	// reportEvery is how often a shard commits its counters. It also commits them before it rests; see idle_epochs.go.
	reportEvery = time.Second
	// trimEvery is how often a shard deletes the records of the exchange topic that it has read.
	trimEvery = 10 * time.Second
	// The limit on what a shard sends in an epoch is halved when any shard is Crowded, at most maxHalvings times. It
	// doubles again after calmEpochs epochs without a crowded shard.
	calmEpochs, maxHalvings = 8, 8
)

// Env holds the dependencies of Peers.
type Env struct {
	Index    int // of the shard
	Plan     *plan.Plan
	Client   *client.Client
	Log      *committed.Log
	Last     *committed.Epoch
	Txn      *commit.Transaction
	Progress *monitor.Progress
	// DelaysCut reports whether a shard that has drained must still deliver rows.
	DelaysCut func() bool
	// Trim deletes what a shard has read, in the background.
	Trim func(ctx context.Context, shard int, read shuffle.Offsets)
}

// Condition is the state of a shard at the end of an epoch.
type Condition struct {
	Backlogged bool // an outbox is full
	Paused     bool
	Pausing    bool // the shard is paused, but results are still under way
	Crowded    bool // the other shards have sent this shard too much for one epoch
}

// Peers is a shard's side of the exchange with the other shards; see dataflow.Link. While it is not Active, the
// methods that each epoch calls do nothing.
//
//  1. A shard commits epoch n only after all shards have committed n-1. Its input is all that they sent it in n-1.
//  2. A shard commits every epoch that another shard has committed, since the other shard waits for its barrier.
//     Otherwise it can rest; see idle_epochs.go.
//  3. Once any shard drains, all do, also after a restart: they read no source.
//  4. An epoch in which all barriers are quiet is the layout's last. Quiet means that a draining shard has sent no row
//     and no new watermark, so the next epoch would have nothing to do.
type Peers struct {
	Env
	commit.NopParticipant
	// Heard sums up the barriers that ended the open epoch's input. The shard sets it once that input is complete.
	Heard *dataflow.Heard

	shards int
	writer *shuffle.Writer
	reader *shuffle.Reader

	draining     bool
	stepping     bool
	resumed      bool                // the open epoch is the first of an execution that continues its layout
	next         *committed.Lockstep // what the open epoch commits
	halvings     int                 // how many times the send limit is halved; see Full
	sinceAdapted int                 // epochs since halvings was last adapted
	rest         *rest               // nil unless the last epoch was empty

	reported, trimmed time.Time
}

// Start continues the exchange after the last epoch. It returns nil if the layout has only one shard.
func (p *Peers) Start(cutNeeded bool) *dataflow.Peers {
	of := p.Last.Layout
	topic := p.Plan.ExchangeTopic()
	last := p.Last.Lockstep
	if !of.Distributed() {
		return nil
	}
	peers := &dataflow.Peers{Shard: p.Index, Shards: of.Shards, Placement: of.State, Epoch: p.Last.Number.Load() + 1}
	from := shuffle.Offsets(of.Exchange[2*p.Index:])
	if last != nil {
		from = last.Offsets
		p.draining, p.resumed = last.Draining || cutNeeded, true
		peers.Last = &dataflow.Heard{Fronts: last.Fronts}
	}
	p.shards = of.Shards
	p.next = &committed.Lockstep{Offsets: from}
	p.trimmed = time.Now()
	p.reader, p.writer = shuffle.NewReader(p.Client, topic, p.Index, of.Shards, from), shuffle.NewWriter(topic, p.Index, of.Shards)
	peers.Read, peers.Send = p.reader.Read, func(out connectors.LogWriter, shard int, message []byte) error {
		return p.writer.Send(out, p.Last.Number.Load()+1, shard, message)
	}
	return peers
}

// Stop ends the exchange. No task may be running.
func (p *Peers) Stop() {
	if p.Active() {
		_ = p.reader.Close() // only discards records
		*p = Peers{Env: p.Env}
	}
}

// Active reports whether the shard runs among others.
func (p *Peers) Active() bool { return p.shards > 0 }

// Drain makes all shards stop reading their sources, so that they reach a cut: an epoch after which no row is between
// shards.
func (p *Peers) Drain() { p.draining = true }

// Draining reports whether any shard is known to have called Drain.
func (p *Peers) Draining() bool { return p.draining }

// Stepping reports whether some shard had results left to emit after the last epoch.
func (p *Peers) Stepping() bool { return p.stepping }

// Full reports whether this shard has sent any one shard as many bytes as it may in an epoch. The sender must apply the
// limit, since the receiver cannot shorten an epoch whose input is already committed.
func (p *Peers) Full() bool {
	return p.Active() && p.writer.Sent() >= max(p.Txn.MaxBytes()/int64(p.shards)>>p.halvings, commit.MinEpochBytes)
}

// ShortestEpoch returns how long an epoch should last at least.
func (p *Peers) ShortestEpoch() time.Duration { return time.Duration(p.shards) * shardEpoch }

// SendBarrier ends the open epoch in the exchange. changed reports whether the epoch has anything to commit.
func (p *Peers) SendBarrier(ctx context.Context, link *dataflow.Link, acks *dataflow.Acks, c Condition, changed func(*dataflow.Acks) bool) error {
	if !p.Active() {
		return nil
	}
	b, news := link.Barrier()
	heard, unfinished := p.Heard, len(acks.Unfinished) > 0
	p.draining = p.draining || heard.Any&exchange.Draining != 0
	p.stepping = heard.Any&exchange.Unfinished != 0
	throttled := c.Backlogged || c.Paused && !unfinished && !p.stepping // this also pauses a worker that cannot read the order to pause
	quiet := p.draining && !news && p.writer.Sent() == 0 && !unfinished && !acks.Waiting && !p.DelaysCut()
	if quiet && (p.Last.Lockstep == nil || !p.Last.Lockstep.Quiet) { // after the cut, no shard has all the state to repair a loss
		if err := p.Log.WatchChangelog(ctx, p.Last); err != nil {
			return err
		}
	}
	for flag, set := range map[exchange.Flags]bool{
		exchange.Unfinished: unfinished, exchange.Throttled: throttled, exchange.Crowded: c.Crowded,
		exchange.Draining: p.draining, exchange.Quiet: quiet, exchange.Recounting: p.resumed && acks.Waiting || acks.Overdue,
	} {
		if set {
			b.Flags |= flag
		}
	}
	p.rest, p.resumed = nil, false
	if !changed(acks) && (b.Flags|heard.Any)&moreEpochsFlags == 0 && !acks.Sweeping && !acks.Waiting && !c.Pausing {
		p.rest = &rest{b.Flags, heard.Any, link.UntilResultDue(acks, p.longestRest())}
	}
	p.next = &committed.Lockstep{Offsets: p.next.Offsets, Fronts: heard.Fronts, Balance: link.Balance(), Draining: p.draining, Quiet: quiet}
	if p.Last.Lockstep != nil { // otherwise this is the layout's first epoch, which has had no input
		p.next.Offsets, p.next.Balance = heard.Offsets, committed.Sum(p.Last.Lockstep.Balance, p.next.Balance)
	}
	return p.writer.EndEpoch(p.Txn.NewWriter(ctx), p.Last.Number.Load()+1, b.Append(nil))
}

// Record adds the shard's position in the exchange topic to an epoch, and at times its counters.
func (p *Peers) Record(_ context.Context, e *commit.Epoch) error {
	if !p.Active() {
		return nil
	}
	var stats []byte
	if time.Since(p.reported) >= reportEvery || p.rest != nil {
		stats, p.reported = p.Progress.Report(), time.Now()
	}
	return e.Outcome.AddShard(p.next, stats)
}

// EndEpoch follows a commit, and reports whether any shard has asked the others to stop reading.
func (p *Peers) EndEpoch(ctx context.Context) (throttled bool) {
	if !p.Active() {
		return false
	}
	heard := p.Heard.Any
	p.Heard = nil
	p.adaptSendLimit(heard&exchange.Crowded != 0)
	if time.Since(p.trimmed) >= trimEvery {
		p.trimmed = time.Now()
		p.Trim(ctx, p.Index, p.Last.Lockstep.Offsets)
	}
	return heard&exchange.Throttled != 0
}

// adaptSendLimit halves the limit that Full applies as soon as a shard is crowded, and raises it slowly.
func (p *Peers) adaptSendLimit(crowded bool) {
	switch p.sinceAdapted++; {
	case crowded:
		p.halvings, p.sinceAdapted = min(p.halvings+1, maxHalvings), 0
	case p.sinceAdapted >= calmEpochs:
		p.halvings, p.sinceAdapted = max(p.halvings-1, 0), 0
	}
}
