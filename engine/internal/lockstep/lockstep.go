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
	"github.com/millrace/millrace/log/client"
)

const (
	// shardEpoch is the shortest epoch for each shard of a layout: an epoch costs a record for each pair of them.
	shardEpoch = 10 * time.Millisecond
	// reportEvery is how often a shard commits its counters. It also does before a rest.
	reportEvery = time.Second
	// trimEvery is how often it deletes what it has read.
	trimEvery = 10 * time.Second
	// After calmEpochs without a crowded shard, the senders' share doubles.
	calmEpochs, maxHalvings = 8, 8
)

// Env is what Peers works on.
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

// Condition is how a shard stands at the end of an epoch.
type Condition struct {
	Backlogged bool // an outbox is full
	Paused     bool
	Pausing    bool // it is paused, but results are still under way
	Crowded    bool // the epoch's input was too much for it
}

// Peers is a shard's side of the exchange with the other shards; see dataflow.Link. While it is not Active, the
// methods that each epoch calls do nothing.
//
//  1. A shard commits epoch n only after all have committed n-1, and with all that they sent it in n-1.
//  2. It commits every epoch that another has committed, since that waits for its barrier. Otherwise it can rest.
//  3. Once any shard drains, all do, also after a restart: they read no source.
//  4. An epoch in which all barriers are quiet is the last. It has sent no row and no new watermark, so the
//     next would have nothing to do.
type Peers struct {
	Env
	commit.NopParticipant
	// Heard is the input of the open epoch. The shard sets it once that is complete.
	Heard *dataflow.Heard

	shards int
	writer *shuffle.Writer
	reader *shuffle.Reader

	draining     bool
	stepping     bool
	resumed      bool                // the open epoch is the first of an execution that continues its layout
	next         *committed.Lockstep // what the open epoch commits
	halvings     int                 // the senders' share of an epoch is halved this often
	sinceAdapted int                 // epochs since crowding has changed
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

// Drain makes all shards stop reading, so that they reach a cut.
func (p *Peers) Drain() { p.draining = true }

// Draining reports whether any shard is known to have called Drain.
func (p *Peers) Draining() bool { return p.draining }

// Stepping reports whether some shard had steps left after the last epoch.
func (p *Peers) Stepping() bool { return p.stepping }

// Full reports whether the splits have sent some shard its share of an epoch. The receiver cannot shorten
// its epoch, whose input is committed.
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
	throttled := c.Backlogged || c.Paused && !unfinished && !p.stepping // which also pauses a worker that cannot read the order
	quiet := p.draining && !news && p.writer.Sent() == 0 && !unfinished && !acks.Waiting && !p.DelaysCut()
	if quiet && (p.Last.Lockstep == nil || !p.Last.Lockstep.Quiet) { // after the cut, no shard has all the state to repair a loss
		if err := p.Log.WatchChangelog(ctx, p.Last); err != nil {
			return err
		}
	}
	for flag, set := range map[exchange.Flags]bool{
		exchange.Unfinished: unfinished, exchange.Throttled: throttled, exchange.Crowded: c.Crowded,
		exchange.Draining: p.draining, exchange.Quiet: quiet, exchange.Recounting: p.resumed && acks.Waiting,
	} {
		if set {
			b.Flags |= flag
		}
	}
	p.rest, p.resumed = nil, false
	if !changed(acks) && (b.Flags|heard.Any)&moreEpochsFlags == 0 && !acks.Sweeping && !acks.Waiting && !c.Pausing {
		p.rest = &rest{b.Flags, heard.Any, link.Slack(acks, p.longestRest())}
	}
	p.next = &committed.Lockstep{Offsets: p.next.Offsets, Fronts: heard.Fronts, Balance: link.Balance(), Draining: p.draining, Quiet: quiet}
	if p.Last.Lockstep != nil { // or the epoch has had no input
		p.next.Offsets, p.next.Balance = heard.Offsets, committed.Sum(p.Last.Lockstep.Balance, p.next.Balance)
	}
	return p.writer.EndEpoch(p.Txn.NewWriter(ctx), p.Last.Number.Load()+1, b.Append(nil))
}

// Record adds the shard's place in the exchange to an epoch.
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

// adaptSendLimit halves the senders' share at once, and raises it slowly.
func (p *Peers) adaptSendLimit(crowded bool) {
	switch p.sinceAdapted++; {
	case crowded:
		p.halvings, p.sinceAdapted = min(p.halvings+1, maxHalvings), 0
	case p.sinceAdapted >= calmEpochs:
		p.halvings, p.sinceAdapted = max(p.halvings-1, 0), 0
	}
}
