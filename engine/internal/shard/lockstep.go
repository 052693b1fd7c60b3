package shard

import (
	"context"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/engine/internal/commit"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/shuffle"
)

// lockstep is what a shard needs, for one generation, to be one of several. See dataflow.Link.
//
//  1. A shard commits epoch n only after all have committed n-1, and with all that they sent it in n-1.
//  2. It commits every epoch that another has committed, since that waits for its barrier. Otherwise it can rest.
//  3. Once any shard drains, all do, also after a restart: they read no source.
//  4. An epoch in which all barriers are quiet is the last. It has sent no row and no new watermark, so the
//     next would have nothing to do.
type lockstep struct {
	shards int
	writer *shuffle.Writer
	reader *shuffle.Reader

	draining bool
	stepping bool                // some shard had steps left after the last epoch
	next     *committed.Lockstep // what the open epoch commits
	crowding int                 // the senders' share of an epoch is halved this often
	calm     int                 // epochs since crowding has changed

	heard *dataflow.Heard // the input of the open epoch; nil until it is complete
	rest  *rest           // nil unless the last epoch was empty

	reported, trimmed time.Time
}

const (
	// shardEpoch is the shortest epoch for each shard of a layout: an epoch costs a record for each pair of them.
	shardEpoch = 10 * time.Millisecond
	// reportEvery is how often a shard commits its counters. It also does before a rest.
	reportEvery = time.Second
	// trimEvery is how often it deletes what it has read.
	trimEvery = 10 * time.Second
	// After calmEpochs without a crowded shard, the senders' share doubles.
	calmEpochs, maxCrowding = 8, 8
)

// Spread reports whether the last epoch is of a layout whose shards commit in lockstep.
func (s *Shard) Spread() bool { return s.Last.Layout.Spread() }

// beginLockstep continues the exchange after the last epoch. It returns nil unless the pipeline is spread.
func (s *Shard) beginLockstep() *dataflow.Peers {
	if !s.Spread() {
		return nil
	}
	of, topic, last := s.Last.Layout, s.Plan.ExchangeTopic(), s.Last.Lockstep
	l := &lockstep{shards: of.Shards, writer: shuffle.NewWriter(topic, s.Index, of.Shards), trimmed: time.Now()}
	peers := &dataflow.Peers{Shard: s.Index, Shards: of.Shards, Placement: of.State, Epoch: s.Last.Number.Load() + 1}
	from := shuffle.Offsets(of.Exchange[2*s.Index:])
	if last != nil {
		from, l.draining, peers.Last = last.Offsets, last.Draining || s.cuts.needed, &dataflow.Heard{Fronts: last.Fronts}
	}
	l.reader, l.next = shuffle.NewReader(s.Client, topic, s.Index, of.Shards, from), &committed.Lockstep{Offsets: from}
	peers.Read, peers.Send = l.reader.Read, func(out connectors.LogWriter, shard int, message []byte) error {
		return l.writer.Send(out, s.Last.Number.Load()+1, shard, message)
	}
	s.lockstep = l
	return peers
}

// endLockstep is called once no task runs.
func (s *Shard) endLockstep() {
	if l := s.lockstep; l != nil {
		_ = l.reader.Close() // only discards records
		s.lockstep = nil
	}
}

// full reports whether the splits have sent some shard its share of an epoch. The receiver cannot shorten
// its epoch, whose input is committed.
func (l *lockstep) full(limit int64) bool {
	return l != nil && l.writer.Sent() >= max(limit/int64(l.shards)>>l.crowding, commit.MinEpochBytes)
}

// shortestEpoch is 0 unless the pipeline is spread.
func (l *lockstep) shortestEpoch() time.Duration {
	if l == nil {
		return 0
	}
	return time.Duration(l.shards) * shardEpoch
}

// runLockstep runs and commits one epoch of a shard among others. It returns ErrCut instead if the last was
// quiet in all of them. While the shard rests, it returns after epoch_max and leaves the epoch open.
func (s *Shard) runLockstep(ctx context.Context, g *dataflow.Generation) error {
	l := s.lockstep
	s.Commits.Begin()
	s.open.waited = 0
	if l.draining {
		g.StopReading()
	}
	if err := s.awaitEpochEnd(ctx, g); err != nil {
		return err
	}
	s.followPause(g)
	if l.draining = l.draining || s.cutDue(); l.draining {
		g.StopReading()
	}
	e := s.NextEpoch()
	g.BeginBarrier(e)
	heard, err := s.awaitPeers(ctx, g)
	if err != nil {
		return err
	}
	if heard.All&exchange.Quiet != 0 {
		return ErrCut
	}
	if rests, err := s.rests(g, e, heard); rests || err != nil {
		return err
	}
	l.heard = nil
	acks, err := g.EndBarrier()
	if err != nil {
		return err
	}
	acks.Elsewhere = heard.Seen
	s.released.advance(acks, l.draining || len(acks.Unfinished) > 0 || s.released.overdue())
	if err := s.Outboxes.Complete(g.Reject); err != nil {
		return err
	}
	if err := s.sendBarrier(ctx, g, heard, acks); err != nil {
		return err
	}
	if err := s.CommitIfNeeded(ctx, acks); err != nil {
		return err
	}
	s.open.sweeping = acks.Sweeping
	s.epochSucceeded(g, acks)
	l.adapt(heard.Any&exchange.Crowded != 0)
	s.trimExchange(ctx)
	g.Throttle(!l.draining && (s.Outboxes.Full() || heard.Any&exchange.Throttled != 0))
	return s.resumeTasks(e)
}

// awaitPeers waits until every shard has committed the last epoch, and the tasks have been sent its rows.
func (s *Shard) awaitPeers(ctx context.Context, g *dataflow.Generation) (*dataflow.Heard, error) {
	began := time.Now()
	defer func() { s.open.waited = time.Since(began) }()
	if s.stopped(ctx) {
		return nil, ErrStopped
	}
	if l := s.lockstep; l.heard != nil { // it has rested
		if s.outlived() {
			return nil, ErrCut
		}
		return l.heard, s.Stores.Err()
	}
	look := time.NewTicker(outlivedEvery)
	defer look.Stop()
	for {
		select {
		case heard := <-g.Link.Heard:
			g.Link.Accept(heard)
			s.lockstep.heard = heard
			return heard, nil
		case <-look.C:
			if s.outlived() {
				return nil, ErrCut
			}
		case <-s.stop:
			return nil, ErrStopped
		case <-g.Failed:
			return nil, g.Cause
		case <-s.Stores.Broken():
			return nil, s.Stores.Err()
		case <-s.tenure.Lost:
			return nil, memberLost{s.tenure.Err}
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// sendBarrier ends the epoch in the exchange.
func (s *Shard) sendBarrier(ctx context.Context, g *dataflow.Generation, heard *dataflow.Heard, acks *dataflow.Acks) error {
	l := s.lockstep
	b, news := g.Link.Barrier()
	l.draining = l.draining || heard.Any&exchange.Draining != 0
	unfinished := len(acks.Unfinished) > 0
	l.stepping = heard.Any&exchange.Unfinished != 0
	throttled := s.Outboxes.Full() || s.pause.on && !unfinished && !l.stepping // which also pauses a worker that cannot read the order
	quiet := l.draining && !news && l.writer.Sent() == 0 && !unfinished && !s.deliversFirst()
	if quiet && (s.Last.Lockstep == nil || !s.Last.Lockstep.Quiet) { // after the cut, no shard has all the state to repair a loss
		if err := s.Log.WatchChangelog(ctx, s.Last); err != nil {
			return err
		}
	}
	for flag, set := range map[exchange.Flags]bool{
		exchange.Unfinished: unfinished, exchange.Throttled: throttled, exchange.Crowded: s.crowded(),
		exchange.Draining: l.draining, exchange.Quiet: quiet,
	} {
		if set {
			b.Flags |= flag
		}
	}
	l.rest = s.restAfter(g, acks, b.Flags, heard.Any)
	l.next = &committed.Lockstep{Offsets: l.next.Offsets, Fronts: heard.Fronts, Balance: g.Link.Balance(), Draining: l.draining, Quiet: quiet}
	if s.Last.Lockstep != nil { // or the epoch has had no input
		l.next.Offsets, l.next.Balance = heard.Offsets, committed.Sum(s.Last.Lockstep.Balance, l.next.Balance)
	}
	return l.writer.EndEpoch(s.txn.NewWriter(ctx), s.Last.Number.Load()+1, b.Append(nil))
}

// crowded reports whether the open epoch's input has overdrawn the memory, or taken half the time that it may.
func (s *Shard) crowded() bool {
	used, limit := s.State.Memory()
	return used > limit+limit/4 || time.Since(s.Commits.Began())-s.open.waited > s.txn.Timeout()/2
}

// adapt halves the senders' share at once, and raises it slowly.
func (l *lockstep) adapt(crowded bool) {
	switch l.calm++; {
	case crowded:
		l.crowding, l.calm = min(l.crowding+1, maxCrowding), 0
	case l.calm >= calmEpochs:
		l.crowding, l.calm = max(l.crowding-1, 0), 0
	}
}

// recordLockstep adds the shard's place in the exchange to an epoch.
func (s *Shard) recordLockstep(o *committed.Outcome) error {
	l := s.lockstep
	if l == nil {
		return nil
	}
	var stats []byte
	if time.Since(l.reported) >= reportEvery || l.rest != nil {
		stats, l.reported = s.Progress.Report(), time.Now()
	}
	return o.AddShard(l.next, stats)
}

// trimExchange deletes, now and then, what the last committed epoch has read.
func (s *Shard) trimExchange(ctx context.Context) {
	if l := s.lockstep; time.Since(l.trimmed) >= trimEvery {
		l.trimmed = time.Now()
		s.trim(ctx, s.Index, s.Last.Lockstep.Offsets)
	}
}

// trim deletes what a shard has read, without delaying any epoch.
func (s *Shard) trim(ctx context.Context, shard int, read shuffle.Offsets) {
	needs := s.Rights.spreadNeeds(0)
	go func() {
		if err := shuffle.Trim(ctx, s.Client, s.Plan.ExchangeTopic(), shard, read); err != nil && ctx.Err() == nil {
			s.Logger.Warn("could not delete the exchange records that were read; they take disk space until that succeeds", "error", s.Rights.explain(ctx, needs, err))
		}
	}()
}
