package dataflow

import (
	"context"
	"fmt"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/stopwatch"
	"github.com/millrace/millrace/operators/columnar"
)

// inlet is the receiving end of a hop in this shard. A hop leads from a fragment to a keyed operator or to a sink in shard 0.
// In other shards the inlet of such a sink is empty.
type inlet struct {
	sender *exchange.Sender // to the tasks of a keyed operator

	sink    *sinkInput
	decoder *exchange.Decoder // of the sink's rows
}

// openInlets builds the receiving ends of all hops.
func (l *Link) openInlets() error {
	if l == nil {
		return nil
	}
	watch, sinks := &stopwatch.Task{}, map[*dsl.Node]*inlet{}
	watch.Timer(&stopwatch.Account{}) // no node is charged with the time
	for _, hop := range l.hops {
		in, n := &inlet{}, hop.To
		switch {
		case plan.Keyed(n):
			st := l.build.stages[n]
			in.sender = st.exchange.NewSender(watch, nil)
			st.registerSender(n, in.sender.Index, hop.From)
			l.refitInputs(in.sender)
		case sinks[n] != nil:
			in = sinks[n]
		case l.Shard == 0:
			var err error
			if in.sink, err = l.build.loneSink(n); err != nil {
				return err
			}
			in.decoder, sinks[n] = exchange.NewDecoder(n.Inputs[0][0].Schema()), in
		}
		l.inlets = append(l.inlets, in)
	}
	return nil
}

// loneSink builds a sink in a chain of its own, with the handlers of its failed rows.
func (b *Builder) loneSink(n *dsl.Node) (*sinkInput, error) {
	g := &gate{ctx: b.ctx}
	c, err := b.chain(b.env.Plan.ErrorFragment(n), g)
	if err != nil {
		return nil, fmt.Errorf("sink %s: %w", n.Name, err)
	}
	c.watermarkGauge.Set(columnar.MaxTime) // this chain holds no watermark back
	return b.sink(c, n, g)
}

// receiver is the goroutine that reads what all shards have sent to this shard through the shuffle topic, and passes it to the
// inlets.
type receiver struct {
	*Link
	ctx    context.Context
	epoch  uint64           // the epoch whose messages it reads
	fronts []exchange.Front // by hop, the watermarks that the tasks have been sent
	taken  []int64          // the epoch's rows, by hop
	paused bool             // it holds the pause, because some shard has steps left
}

// run reads one epoch after the other, until ctx ends or all shards have sent exchange.Quiet in the same epoch, which ends the
// layout.
func (l *Link) run(ctx context.Context) error {
	r := &receiver{Link: l, ctx: ctx, epoch: l.Epoch - 1, fronts: l.input.Fronts}
	if l.Last == nil { // the first epoch of a layout has no input
		r.publish(&Heard{Fronts: r.fronts})
		l.dueIn.Store(l.Epoch)
		r.epoch++
	}
	for ; ; r.epoch++ {
		r.taken = make([]int64, len(l.hops))
		barriers, offsets, err := l.Read(ctx, r.epoch, r)
		if err != nil {
			return err
		}
		heard, err := r.mergeBarriers(barriers)
		if err != nil {
			return err
		}
		heard.Offsets, heard.taken = offsets, r.taken
		r.publish(heard)
		if heard.All&exchange.Quiet != 0 {
			return nil // later messages belong to another layout
		}
	}
}

func (r *receiver) publish(h *Heard) {
	r.Heard <- h
	r.heardIn.Store(r.epoch + 1)
	r.build.env.Wakeup.Notify()
}

// Begin implements shuffle.Handler. Another shard has committed the epoch, and waits for this shard. So Begin asks the
// coordinator to end the epoch, and holds that shard's rows back until the epoch has committed here too.
func (r *receiver) Begin(epoch uint64) error {
	if epoch < r.Epoch {
		return nil
	}
	r.overdueIn.Store(epoch)
	r.dueIn.Store(epoch)
	r.build.env.Wakeup.Notify()
	select {
	case e := <-r.closed:
		return e.wait(r.ctx)
	case <-r.ctx.Done():
		return context.Cause(r.ctx)
	}
}

// Take implements shuffle.Handler.
func (r *receiver) Take(offset int64, message []byte) error {
	r.dueIn.Store(r.epoch + 1)
	a, err := exchange.ReadArrival(message, len(r.hops))
	if err != nil {
		return fmt.Errorf("the shuffle topic, offset %d: %w", offset, err)
	}
	r.taken[a.Hop] += exchange.Count(message)
	switch in := r.inlets[a.Hop]; {
	case in.sender != nil:
		return in.sender.Receive(a, r.epoch, offset+1)
	case in.sink != nil:
		return in.write(a)
	}
	return fmt.Errorf("the shuffle topic, offset %d: it has rows for sink %s, which only shard 0 has", offset, r.hops[a.Hop].To.Name)
}

func (in *inlet) write(a exchange.Arrival) error {
	b, err := a.Rows(in.decoder)
	if err != nil {
		return fmt.Errorf("sink %s: rows from another shard: %w", in.sink.node.Name, err)
	}
	in.sink.gate.stopwatch.Set(stopwatch.Busy)
	defer in.sink.gate.stopwatch.Set(stopwatch.Idle)
	if err := in.sink.Push(b); err != nil {
		return err
	}
	in.sink.spans.Barrier()
	return in.sink.fails.flush()
}

// mergeBarriers sums up the barriers that all shards have sent in an epoch, and passes their watermarks, truncations and flags
// to the tasks and the splits.
func (r *receiver) mergeBarriers(barriers [][]byte) (*Heard, error) {
	sources := r.build.env.Plan.Sources
	var tallies []exchange.Tally
	var others []exchange.Barrier
	h := &Heard{All: ^exchange.Flags(0), Fronts: slices.Repeat([]exchange.Front{exchange.Complete}, len(r.hops)), times: map[*dsl.Node]eventtime.Summary{}}
	for _, f := range sources {
		h.times[f.Head] = eventtime.NoSplits
	}
	for shard, encoded := range barriers {
		b, err := exchange.ReadBarrier(encoded, len(r.hops), len(sources))
		if err != nil {
			return nil, fmt.Errorf("the shuffle topic, epoch %d of shard %d: %w", r.epoch, shard, err)
		}
		h.Any, h.All = h.Any|b.Flags, h.All&b.Flags
		h.tallies = append(h.tallies, b.Tallies...)
		others = append(others, b)
		for hop, front := range b.Fronts {
			h.Fronts[hop] = h.Fronts[hop].Behind(front)
		}
		for i, times := range b.Times {
			source := sources[i].Head
			if shard != r.Shard {
				h.times[source] = h.times[source].With(times)
			}
		}
		if shard != r.Shard {
			tallies = append(tallies, b.Tallies...)
		}
		if err := r.truncate(b.Truncations); err != nil {
			return nil, err
		}
	}
	r.publishSummaries(h.times)
	r.sinks.hear(others)
	r.tallies.Store(&tallies)
	unfinished := h.Any&exchange.Unfinished != 0
	r.build.pause.change(r.paused, unfinished)
	r.paused = unfinished
	return h, r.advance(h.Fronts)
}

func (r *receiver) truncate(all []exchange.TruncatedHop) error {
	for _, t := range all {
		r.dueIn.Store(r.epoch + 1)
		if s := r.inlets[t.Hop].sender; s != nil {
			if err := s.Truncate(exchange.NewTruncation(t.At, t.Step)); err != nil {
				return err
			}
		}
	}
	return nil
}

// advance sends each hop's watermark to the tasks. A watermark that has fallen, as after a shard's restart, is first raised to
// its last value.
func (r *receiver) advance(fronts []exchange.Front) error {
	for hop, in := range r.inlets {
		if fronts[hop] = fronts[hop].Ahead(r.fronts[hop]); in.sender == nil || fronts[hop] == r.fronts[hop] {
			continue
		}
		r.dueIn.Store(r.epoch + 1)
		if err := in.sender.Watermark(fronts[hop].Watermark); err != nil {
			return err
		}
	}
	r.fronts = fronts
	return nil
}
