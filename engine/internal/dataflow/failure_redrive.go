package dataflow

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/redrive"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/fileline"
	"github.com/millrace/millrace/operators/columnar"
)

// A redrive reprocesses dead letters. Each of their records, a redrive.Entry, enters the pipeline through the task of its
// split, at the start of an execution and before the task reads anything. So:
//
//  1. The split's committed watermark decides whether a record is late, as it would for the split's next row. A record does not
//     move that watermark.
//  2. Records enter even if the split has been read to its end.
//  3. A redrive adds no split and no sender, which would hold windows open.

// redriveQueue holds a split's records that are yet to enter.
type redriveQueue struct {
	source   connectors.Source
	table    bool                 // the records are a table's changes, each the newest of its key; see RefuseSuperseded
	stages   map[*dsl.Node]*stage // for the floors of the operators; see markLateDownstream
	waiting  []*redrive.Entry
	entered  []*redrive.Entry    // the records delivered since the last barrier
	decoder  connector.Redecoder // the decoder of the last record
	decoding string              // the split that decoder was made for
}

// enterNext delivers the next waiting record.
func (s *splitTask) enterNext(ctx context.Context) error {
	in := &s.redriveQueue
	e := in.waiting[0]
	if e.Route != nil {
		rd, err := s.redecode(ctx, e.Record)
		if err == nil {
			err = s.enter(ctx, e, rd)
		}
		if err != nil {
			return fmt.Errorf("source %s: reprocess %s:%d: %w", s.node.Name, e.Record.Split, e.Record.Offset, err)
		}
	}
	in.waiting[0] = nil
	in.waiting = in.waiting[1:]
	in.entered = append(in.entered, e)
	s.requestBarrier()
	return nil
}

// redecode decodes a record with the present version of the pipeline. If the source cannot do that, the record fails again.
func (s *splitTask) redecode(ctx context.Context, r *connector.FailedRecord) (*connectors.Read, error) {
	in := &s.redriveQueue
	if in.decoder == nil || in.decoding != r.Split {
		d, err := newRedecoder(ctx, s.node, in.source, connectors.Split{ID: r.Split, Partition: s.split.Partition})
		switch {
		case err != nil && codec.Halts(err):
			return nil, err
		case err != nil:
			return &connectors.Read{Errors: []connectors.DecodeError{{Offset: r.Offset, Raw: r.Value, Key: shownKey(s.node, r), Err: err}}}, nil
		}
		in.decoder, in.decoding = d, r.Split
	}
	return in.decoder.Decode(ctx, r)
}

func newRedecoder(ctx context.Context, n *dsl.Node, source connectors.Source, split connectors.Split) (connector.Redecoder, error) {
	if s, ok := source.(connector.RedecodingSource); ok {
		return s.NewRedecoder(ctx, split)
	}
	d, err := redrive.NewDecoder(n)
	switch {
	case err != nil:
		return nil, err
	case connector.NeedsHead(d):
		return nil, connector.ErrNoHead
	case n.Record != nil && len(n.Record.Want) > 0:
		return nil, fmt.Errorf("the record cannot be reprocessed, because the source %s cannot supply its %s again", n.Name, n.Record.Want[0])
	}
	return &connector.TextRedecoder{Source: n.Name, Split: split, Format: d}, nil
}

// shownKey returns the key that an error row shows for a record. It returns nil for a source with an intake, whose keys do not
// come from the sender.
func shownKey(source *dsl.Node, r *connector.FailedRecord) []byte {
	if plan.HasIntake(source) {
		return nil
	}
	return r.Key
}

// enter pushes the rows and errors of a record along its route: the part of the graph that leads to where the record has
// failed.
func (s *splitTask) enter(ctx context.Context, e *redrive.Entry, rd *connectors.Read) error {
	redriveFilter := newRedriveFilter(e)
	defer s.chain.restrictToRoute(e, redriveFilter, s.redriveQueue.table)()
	rows := int64(len(rd.Errors))
	if hasRows(rd) {
		rows += int64(rd.Batch.Rows)
	}
	s.rows += rows
	s.stats.In.Add(rows)
	if hasRows(rd) {
		if err := s.enterRows(ctx, e, rd, redriveFilter); err != nil {
			return err
		}
	}
	for _, fault := range rd.Errors {
		s.chain.fails.undecoded(s.node, connectors.Split{ID: e.Record.Split}, fault)
	}
	return s.chain.fails.flush()
}

func (s *splitTask) enterRows(ctx context.Context, e *redrive.Entry, rd *connectors.Read, redriveFilter *redriveFilter) error {
	b, err := s.timeOfEntry(ctx, rd)
	if err != nil {
		return err
	}
	if e.Record.Split == s.split.ID {
		s.timeIndex.addRedriven(b, e.Record.Offset)
	}
	if s.time.IsTable() {
		s.chain.setTableTime(s.time.Watermark(), s.time.InSnapshot())
	}
	s.markLateDownstream(e, b)
	s.chain.forwarding.begin(s.redriveQueue.decoder, s.record)
	if err := s.chain.pushRead(s.node, b); err != nil || !redriveFilter.missed() {
		return err
	}
	redriveFilter.inverted = true // counting rows twice, as the preview has warned, is better than losing a row
	e.WasRepeated(e.Route.Filtered)
	return s.chain.pushRead(s.node, b)
}

// timeOfEntry returns the rows of a record with all their columns and event times. It does not move the split's watermark.
func (s *splitTask) timeOfEntry(ctx context.Context, rd *connectors.Read) (*columnar.Batch, error) {
	b, err := s.record.complete(rd, func(row int32, cause error) { s.chain.fails.row(s.node, rd.Batch, row, cause) })
	if err != nil || s.assigner == nil {
		return b, err
	}
	open, stamper := s.assigner.open, s.assigner.stamper
	s.assigner.open = nil    // no rows follow the record, so max_ahead cannot read ahead
	s.assigner.stamper = nil // by its recorded time of arrival the record would be late
	b, err = s.assigner.assign(ctx, b, rd, s.time.Scratch(), s.chain.fails)
	s.assigner.open, s.assigner.stamper = open, stamper
	if err != nil {
		return nil, err
	}
	for i := range b.Before {
		b.Before[i] = s.time.Watermark()
	}
	return b, nil
}

// markLateDownstream marks the entry as late if a row of b will be late at an operator that another task feeds, by the split's
// watermark or by that operator's floor. This must be predicted, because the rows may get there only after the entry's outcome
// has been committed.
func (s *splitTask) markLateDownstream(e *redrive.Entry, b *columnar.Batch) {
	if len(e.Route.Distant) == 0 || b.Before == nil {
		return
	}
	for i := range b.Selected() {
		times := e.Route.TimesAt(s.node, b.EventTime[i])
		for _, n := range e.Route.Distant {
			t, arrives := times[n]
			if n.DecidesLate && exchange.IsLate(n.Op.Timing, b.EventTime[i], b.Before[i]) || arrives && s.redriveQueue.stages[n].exchange.IsFinal(t) {
				e.WasLate(n)
			}
		}
	}
}

// restrictToRoute makes the chain pass rows only along an entry's route, until the returned function is called. newest is set
// if the rows are the newest changes of their keys. Otherwise the rows keep their own event times, so that they replace no
// later row of a table.
func (c *chain) restrictToRoute(e *redrive.Entry, redriveFilter *redriveFilter, newest bool) (restore func()) {
	all := map[*port][]consumer{}
	for key, p := range c.ports {
		all[p], p.outs = p.outs, nil
		for i, to := range p.readers {
			out := all[p][i]
			switch {
			case !e.Route.Takes(key, to):
			case redriveFilter != nil && to == e.Route.Filtered && key.Name != plan.ErrorsPort:
				p.outs = append(p.outs, redriveFilter.before(out))
			default:
				p.outs = append(p.outs, out)
			}
		}
	}
	keepTimes := func(keep bool) {
		for _, s := range c.exchanges {
			s.KeepsTimes = keep
		}
	}
	keepTimes(!newest)
	c.fails.entering = e
	return func() {
		for p, outs := range all {
			p.outs = outs
		}
		keepTimes(false)
		c.fails.entering = nil
	}
}

// RedriveIndex finds an entry by the position of a row that has passed an exchange. It is safe for concurrent use.
type RedriveIndex struct {
	byPosition atomic.Pointer[map[entryPosition]*redrive.Entry]
}

type entryPosition struct {
	source, split string
	offset        int64
}

// NewRedriveIndex returns an index of entries, whichever shard delivers them.
func NewRedriveIndex(entries []*redrive.Entry) *RedriveIndex {
	x, all := &RedriveIndex{}, map[entryPosition]*redrive.Entry{}
	for _, e := range entries {
		if e.Route != nil {
			all[entryPosition{e.Source.Name, e.Record.Split, e.Record.Offset}] = e
		}
	}
	x.byPosition.Store(&all)
	return x
}

// Clear releases the entries, once their rows have been processed.
func (x *RedriveIndex) Clear() { x.byPosition.Store(nil) }

// entryOf returns the entry behind row i of p, or nil for an ordinary row.
func (s *failureSink) entryOf(p *columnar.Positions, i int32) *redrive.Entry {
	switch {
	case p == nil || p.From != nil:
		return nil
	case s.entered == nil:
		return s.entering
	}
	if all := s.entered.byPosition.Load(); all != nil {
		return (*all)[entryPosition{p.Source, p.Split, fileline.Line(p.Offset[i])}]
	}
	return nil
}

// failedAgain records the failure of a redriven row, and returns the policy for it. That policy never stops the pipeline, since
// each restart would redrive the row and stop again.
func (s *failureSink) failedAgain(e *redrive.Entry, node *dsl.Node, cause error) dsl.Policy {
	s.stats(node).RedriveErrors.Add(1)
	why := node.Name + ": " + s.hide(cause.Error())
	if node.OnError.Action == dsl.Drop || s.routes[node] == nil {
		e.HasFailed(why + " (no new dead letter, by its on_error)")
		return dsl.Policy{Action: dsl.Drop}
	}
	e.HasFailed(why)
	return dsl.Policy{Action: dsl.Route}
}
