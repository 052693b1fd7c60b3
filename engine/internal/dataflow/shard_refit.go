package dataflow

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators/columnar"
)

// When a new version of a distributed pipeline takes over, the shuffle topic can still hold rows with the old version's
// columns. A refit converts those rows. It computes any missing column by reading the source's records again.

// refitInputs makes an inlet's sender convert the rows that the old version has sent. That concerns the rows of at most two
// epochs, so nothing is cached from one message to the next.
func (l *Link) refitInputs(s *exchange.Sender) {
	for i, edges := range s.Node.Inputs {
		r := l.Refits[plan.Input{Node: s.Node, Index: i}]
		if r == nil {
			continue
		}
		s.Input(i).Refit(r.Sent, func(sent *columnar.Batch) (*columnar.Batch, error) {
			b := *sent
			b.Schema = edges[0].Schema()
			b.Cols = make([]arrow.Array, len(r.From))
			for c, from := range r.From {
				if from >= 0 {
					b.Cols[c] = sent.Cols[from]
				}
			}
			if len(b.Unchanged) > 0 {
				return nil, fmt.Errorf("operator %s: partial updates with other columns are between the shards; %s", s.Node.Name, l.Detour)
			}
			if err := l.addMissing(r, &b); err != nil {
				return nil, fmt.Errorf("operator %s: the rows between the shards lack the column %s, and cannot get it from their records: %w; %s",
					s.Node.Name, b.Schema.Columns[r.Missing[0]].Name, err, l.Detour)
			}
			return &b, nil
		})
	}
}

// addMissing computes the columns that were not sent from the records behind b.
func (l *Link) addMissing(r *plan.Refit, b *columnar.Batch) error {
	if r.Missing == nil {
		return nil
	}
	if b.Pos == nil || b.Pos.From != nil {
		return errors.New("their offsets are unknown")
	}
	values := make([]*columnar.Buffer, len(r.Missing))
	for i, c := range r.Missing {
		values[i] = columnar.NewBuffer(b.Schema.Columns[c].Type, b.Rows)
	}
	found := map[int64]int32{} // the row in values, by offset
	err := l.reread(r, b, func(again *columnar.Batch) error {
		for row := range again.Selected() {
			offset := again.Pos.Offset[row]
			if _, twice := found[offset]; twice {
				return fmt.Errorf("%s:%d has several rows", b.Pos.Split, offset)
			}
			found[offset] = int32(values[0].Len())
			for i, c := range r.Missing {
				values[i].AppendFrom(again.Cols[c], int(row))
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	var rows []int32
	for _, offset := range b.Pos.Offset {
		row, ok := found[offset]
		if !ok {
			return fmt.Errorf("%s:%d is gone, or no longer reaches the operator", b.Pos.Split, offset)
		}
		rows = append(rows, row)
	}
	for i, c := range r.Missing {
		ordered := columnar.NewBuffer(values[i].Type, b.Rows)
		ordered.Gather(values[i].Array(), rows)
		b.Cols[c] = ordered.Array()
	}
	return nil
}

// reread reads the source's records behind b again, runs them through the stateless operators of a refit's path, and passes the
// resulting rows to take.
func (l *Link) reread(r *plan.Refit, b *columnar.Batch, take func(*columnar.Batch) error) error {
	var failure error
	for _, e := range slices.Backward(r.Path[1:]) {
		op, err := newChained(e.From)
		if err != nil {
			return err
		}
		if err := guard(e.From, func() error { return op.Open(l.build.env.Progress.Context(e.From)) }); err != nil {
			return err
		}
		defer op.Close()
		out := pathOutput{e.Port, take, &failure}
		take = func(b *columnar.Batch) error { return guard(e.From, func() error { return op.Process(0, b, out) }) }
	}
	ctx, source := l.build.ctx, r.Path[0].From
	own, err := source.Source.New(l.build.env.Connector(source), plan.SourceColumns(source)) // a new instance, since the shard's source may have the split open
	if err != nil {
		return err
	}
	defer own.Close()
	start := binary.BigEndian.AppendUint64(nil, uint64(slices.Min(b.Pos.Offset)))
	reader, err := own.Open(ctx, connectors.Split{ID: b.Pos.Split, Partition: b.Pos.Partition}, start)
	if err != nil {
		return err
	}
	defer reader.Close()
	sent := map[int64]int{} // the row in b, by offset
	for row, offset := range b.Pos.Offset {
		sent[offset] = row
	}
	fail := func(offset int64, cause error) {
		if _, ok := sent[offset]; ok && failure == nil {
			failure = fmt.Errorf("%s:%d: %w", b.Pos.Split, offset, cause)
		}
	}
	record, last := newRecordColumns(source), slices.Max(b.Pos.Offset)
	for done := false; !done && failure == nil; {
		rd, err := reader.Read(ctx)
		if err != nil {
			return err
		}
		for _, e := range rd.Errors {
			fail(e.Offset, e.Err)
		}
		done = len(rd.Next) == len(start) && int64(binary.BigEndian.Uint64(rd.Next)) > last
		if !hasRows(rd) {
			continue
		}
		all, err := record.complete(rd, func(row int32, cause error) { fail(rd.Batch.Pos.Offset[row], cause) })
		if err != nil {
			return err
		}
		if again := selectSent(all, sent, b.EventTime); again.Len() > 0 {
			if err := take(again); err != nil {
				return err
			}
		}
	}
	return failure
}

// selectSent returns the rows of b that were sent, with the event times that they had.
func selectSent(b *columnar.Batch, sent map[int64]int, times []int64) *columnar.Batch {
	again := *b
	again.Sel = []int32{}
	again.EventTime = make([]int64, b.Rows)
	for row := range b.Selected() {
		was, ok := sent[b.Pos.Offset[row]]
		if ok {
			again.Sel = append(again.Sel, row)
		}
		if ok && times != nil {
			again.EventTime[row] = times[was]
		}
	}
	return &again
}

// pathOutput is an operators.Output that passes on the rows of one port. It drops the rows of other ports, whose readers got
// them when the records were first read.
type pathOutput struct {
	port    string
	take    func(*columnar.Batch) error
	failure *error // receives the first error of a row
}

func (o pathOutput) Emit(b *columnar.Batch) error { return o.EmitTo(plan.MainPort, b) }

func (o pathOutput) EmitTo(port string, b *columnar.Batch) error {
	if port != o.port || b.Len() == 0 {
		return nil
	}
	return downstream(o.take(b))
}

func (o pathOutput) RowError(_ *columnar.Batch, _ int32, cause error) {
	*o.failure = cmp.Or(*o.failure, cause)
}
