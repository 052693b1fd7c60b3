package dataflow

import (
	"context"
	"hash/crc32"
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/shuffle"
	"github.com/millrace/millrace/operators/columnar"
)

// Peers connects an execution with the other shards of a distributed pipeline. A layout is one division of the pipeline into
// shards, for a range of epochs.
type Peers struct {
	Shard, Shards int
	Placement     []int32 // the shard of each state partition

	// Send adds a message to the open epoch.
	Send func(out connectors.LogWriter, shard int, message []byte) error
	// Read is shuffle.Reader.Read, from the committed position.
	Read func(ctx context.Context, epoch uint64, h shuffle.Handler) ([][]byte, shuffle.Offsets, error)

	Epoch uint64 // the execution's first epoch
	// Last is the input of the last committed epoch, or nil if that epoch belongs to another layout.
	Last *Heard

	// These are set if the layout was begun by a version of the pipeline that sends other columns; see shard_refit.go.
	Refits map[plan.Input]*plan.Refit
	Detour string // the remedy if a refit fails
}

// Heard sums up the input of an epoch: the barriers that all shards have sent in the epoch before.
type Heard struct {
	Any, All exchange.Flags   // the flags that any shard has set, and the flags that all have set
	Fronts   []exchange.Front // by hop, the least watermark of all shards; the same in every shard
	Offsets  shuffle.Offsets  // the position in the shuffle topic after that input

	tallies []exchange.Tally                // of all shards
	taken   []int64                         // the rows received, by hop
	times   map[*dsl.Node]eventtime.Summary // by source, the splits of the other shards
}

// Seen returns the least watermark of a source's splits in other shards, or MaxTime if none holds windows open.
func (h *Heard) Seen(source *dsl.Node) int64 {
	if t, known := h.times[source]; known {
		return t.Seen
	}
	return columnar.MinTime
}

// Link connects an execution with the executions of the other shards. The chains write keyed rows to outlets, and the tasks
// get, through inlets, the rows that all shards have written an epoch earlier. A hop is one such connection, from a fragment to
// a keyed operator or a sink.
//
// Operators expect an epoch to be the difference of two whole tables, and all state partitions to end it at
// one watermark. So shards do not run freely:
//
//  1. The tasks' input in epoch n is exactly what all shards have committed in epoch n-1.
//  2. The tasks have one sender for each hop. It sends the least watermark of all shards, after all rows.
//  3. That watermark never falls, although the watermarks in the barriers of a restarted shard may. It is committed, and an
//     execution begins with it.
//
// The unexported methods accept a nil receiver, which has no other shards.
type Link struct {
	*Peers
	build   *Builder
	hops    []plan.Hop
	outlets [][]*exchange.Outlet // by hop
	inlets  []*inlet             // by hop
	sent    []atomic.Int64       // the rows of the open epoch, by hop
	splits  []*splitTask
	sinks   sinkWatermarks
	tallies atomic.Pointer[[]exchange.Tally] // of the other shards
	seen    map[*dsl.Node]*atomic.Int64      // by source, the least watermark in the other shards; see joinedStreams

	// Heard delivers the input of the open epoch, once the tasks have been sent all of it.
	Heard  chan *Heard
	closed chan *Epoch // epochs whose barrier the tasks have been sent
	// heardIn is the last epoch whose input is complete, and dueIn the last that has a reason to end early.
	heardIn, dueIn atomic.Uint64
	overdueIn      atomic.Uint64 // the last epoch that another shard has committed

	// The coordinator owns these:
	open        uint64              // the number of the open epoch
	input       *Heard              // the input of the open epoch, or of the last epoch
	lastSent    lastBarrier         // its Fronts are nil before the first barrier
	newest      map[*dsl.Node]int64 // by source, an upper bound for the event times that the tasks have received; nil if unknown
	truncations []*truncation
	asOf        *inputTimes   // the times of the open epoch, or of the last epoch
	inquiry     *epochInquiry // likewise
}

// truncation is a table's truncation that a split of this shard waits for.
type truncation struct {
	*exchange.Truncation
	hop     int
	askedIn uint64 // the last epoch whose barrier has asked for it
}

func (b *Builder) newLink() *Link {
	peers := b.env.Peers
	if peers == nil {
		return nil
	}
	l := &Link{
		Peers: peers, build: b, hops: b.env.Plan.Hops(), seen: map[*dsl.Node]*atomic.Int64{},
		Heard: make(chan *Heard, 1), closed: make(chan *Epoch, 1), open: peers.Epoch, input: peers.Last,
	}
	if l.input == nil {
		l.input = &Heard{Fronts: slices.Repeat([]exchange.Front{{Watermark: columnar.MinTime}}, len(l.hops))}
	}
	for _, f := range b.env.Plan.Sources {
		l.seen[f.Head] = new(atomic.Int64)
	}
	l.sent = make([]atomic.Int64, len(l.hops))
	l.outlets, b.link = make([][]*exchange.Outlet, len(l.hops)), l
	return l
}

// newOutlet returns a chain's end of a hop.
func (l *Link) newOutlet(hop plan.Hop, g *gate) *exchange.Outlet {
	i, out := slices.Index(l.hops, hop), l.build.env.NewWriter(l.build.ctx)
	o := exchange.NewOutlet(i, l.Shards, func(shard int, message []byte) error {
		if err := g.pass(); err != nil {
			return err
		}
		l.sent[i].Add(exchange.Count(message))
		return l.Send(out, shard, message)
	})
	l.outlets[i] = append(l.outlets[i], o)
	return o
}

// hasReleased reports whether the tasks no longer wait for a source whose files have ended. Rows that have been appended to
// those files since must wait for the next layout, or they could reach windows that have closed.
func (l *Link) hasReleased(f *plan.Fragment) bool {
	if l == nil || !f.Head.Source.Bounded || f.Head.Source.Whole || len(f.Keyed) == 0 {
		return false
	}
	return l.input.Fronts[slices.Index(l.hops, plan.Hop{From: f, To: f.Keyed[0]})].Watermark == columnar.MaxTime
}

// seenElsewhere returns, for each given source, the watermark that represents its splits in the other shards in a
// joinedStreams.
func (l *Link) seenElsewhere(sources map[*dsl.Node]bool) (seen []*atomic.Int64) {
	for source, wanted := range sources {
		if l != nil && wanted {
			seen = append(seen, l.seen[source])
		}
	}
	return seen
}

// resume restores the tasks' input watermarks from the last committed epoch, so that the tasks finish their steps before they
// get a row. Until the other shards' barriers have arrived, no idle split advances.
func (l *Link) resume(splits []*splitTask, sinks sinkWatermarks) {
	if l == nil {
		return
	}
	l.splits, l.sinks = splits, sinks
	unknown := map[*dsl.Node]eventtime.Summary{}
	for source := range l.seen {
		unknown[source] = eventtime.Unheard
	}
	l.publishSummaries(unknown)
	for hop, in := range l.inlets {
		if in.sender == nil {
			continue
		}
		front := l.input.Fronts[hop]
		for _, t := range l.build.stages[in.sender.Node].tasks {
			t.senderReached(in.sender.Index, front.Watermark)
			if front.Loaded {
				t.senderLoaded(in.sender.Index)
			}
		}
	}
}

// publishSummaries shows this shard's splits how far the splits of the other shards have come.
func (l *Link) publishSummaries(elsewhere map[*dsl.Node]eventtime.Summary) {
	for source, t := range elsewhere {
		l.seen[source].Store(t.Seen)
	}
	l.build.time.hear(elsewhere)
}

// tally returns how many rows a node has had and failed in the other shards, so that on_error.max_rate concerns the whole
// pipeline. It returns false if their barriers have not arrived yet.
func (l *Link) tally(n *dsl.Node) (sum exchange.Tally, known bool) {
	if l == nil {
		return sum, true
	}
	all := l.tallies.Load()
	if all == nil {
		return sum, false
	}
	name := tallyName(n)
	for _, t := range *all {
		if t.Node == name {
			sum.Rows, sum.Failed = sum.Rows+t.Rows, sum.Failed+t.Failed
		}
	}
	return sum, true
}

func tallyName(n *dsl.Node) int64 { return int64(crc32.ChecksumIEEE([]byte(n.Name))) }

// complete reports whether the tasks have been sent all input of the open epoch.
func (l *Link) complete() bool { return l == nil || l.heardIn.Load() >= l.open }

// due reports whether the open epoch has had input, or another shard has committed it already.
func (l *Link) due() bool { return l != nil && l.dueIn.Load() >= l.open }

// overdue reports whether another shard has committed the open epoch.
func (l *Link) overdue() bool { return l != nil && l.overdueIn.Load() >= l.open }

// Accept stores the input that the channel Heard has delivered. The coordinator calls it before EndBarrier.
func (l *Link) Accept(input *Heard) { l.input = input }

// passBarrier sends the epoch's barrier to the tasks, and then to the receiver.
func (l *Link) passBarrier(e *Epoch) {
	if l == nil {
		return
	}
	e.heard = l.input.Any
	l.asOf = e.input
	l.asOf.hear(l.hops, l.input.tallies)
	l.inquiry = e.inquiry
	l.inquiry.hear(l.hops, l.input.tallies)
	for hop, in := range l.inlets {
		if in.sender != nil {
			_ = in.sender.Barrier(l.input.Fronts[hop].Loaded) // fails only with the execution
		}
	}
	l.closed <- e
}

// Barrier returns the barrier that this shard sends to all shards after EndBarrier, and whether it has anything new for their
// tasks. The caller adds its own flags.
func (l *Link) Barrier() (b exchange.Barrier, news bool) {
	b = l.currentBarrier()
	b.Tallies = slices.Concat(b.Tallies, l.asOf.tallies(l.hops), l.inquiry.tallies(l.hops))
	for hop, outlets := range l.outlets {
		for _, o := range outlets {
			if o.Truncation != nil {
				l.truncations = append(l.truncations, &truncation{Truncation: o.Truncation, hop: hop})
			}
		}
	}
	for _, n := range l.build.env.Plan.Graph.Nodes {
		stats := l.build.env.Progress.Node(n)
		if n.OnError.MaxRate > 0 {
			b.Tallies = append(b.Tallies, exchange.Tally{Node: tallyName(n), Rows: stats.In.Load(), Failed: stats.Errors.Load() - stats.RedriveErrors.Load()})
		}
	}
	b.Truncations = l.askForTruncations()
	news = l.lastSent.Fronts == nil || !slices.Equal(b.Fronts, l.lastSent.Fronts) || len(b.Truncations) > 0
	l.recordBarrier(&b)
	l.open++
	return b, news
}

// currentBarrier returns a barrier with the watermarks that the chains had when they last passed a barrier.
func (l *Link) currentBarrier() (b exchange.Barrier) {
	b.Fronts = slices.Repeat([]exchange.Front{exchange.Complete}, len(l.hops))
	for hop, outlets := range l.outlets {
		if l.hops[hop].To.Kind == dsl.Sink {
			continue
		}
		for _, o := range outlets {
			b.Fronts[hop] = b.Fronts[hop].Behind(o.Front)
		}
	}
	b.SinkWatermarks = l.sinks.ofShard()
	times := l.summarizeSplits()
	for _, f := range l.build.env.Plan.Sources {
		b.Times = append(b.Times, times[f.Head])
	}
	return b
}

// summarizeSplits returns, by source, what the other shards must know of this shard's splits.
func (l *Link) summarizeSplits() map[*dsl.Node]eventtime.Summary {
	sources := l.build.time.lock()
	defer l.build.time.unlock()
	all := map[*dsl.Node]eventtime.Summary{}
	for source := range l.seen {
		all[source] = sources.SummarizeRequest(source.Name)
	}
	add := func(s *splitTask, p *eventtime.Progress) {
		sum := sources.Summarize(p)
		sum.Seen = s.time.seen.Load()
		all[s.node] = all[s.node].With(sum)
	}
	for _, s := range l.splits {
		add(s, s.time.Progress())
		if s.shared != nil {
			add(s, s.shared.progress)
		}
	}
	return all
}

// Balance returns, by hop, the rows that the epoch has sent minus the rows that it has received. It is called once, after
// EndBarrier.
func (l *Link) Balance() []int64 {
	balance := make([]int64, len(l.hops))
	for hop := range balance {
		balance[hop] = l.sent[hop].Swap(0)
	}
	for hop, rows := range l.input.taken {
		balance[hop] -= rows
	}
	return balance
}

// askForTruncations returns the truncations that the open epoch's barrier asks for. The shards truncate in the next epoch, and
// this shard learns in the epoch after that whether all have finished. If not, it asks again, because a shard that restarts
// forgets what its steps were for.
func (l *Link) askForTruncations() (asked []exchange.TruncatedHop) {
	l.truncations = slices.DeleteFunc(l.truncations, func(t *truncation) bool {
		switch {
		case t.askedIn == l.open-1:
		case t.askedIn != 0 && l.input.Any&exchange.Unfinished == 0:
			t.Finish()
			return true
		default:
			t.askedIn, asked = l.open, append(asked, exchange.TruncatedHop{Hop: t.hop, At: t.TimeFor(l.hops[t.hop].To), Step: t.Step})
		}
		return false
	})
	return asked
}
