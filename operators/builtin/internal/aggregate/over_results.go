package aggregate

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// overResults computes the calls for some partitions.
//
// Neither end of a frame ever moves back, not even from one partition to the next. So the frames can be computed as the
// sliding window of a single key in a trail (see trailing_trail.go), which each row enters and leaves once. Consecutive
// rows with the same frame share their results.
type overResults struct {
	*sortedRows
	memory *overMemory

	byFrame, byRow []*columnar.Buffer // by call; only one of the two has its results
	positional     []bool             // by call: its results are in byRow
	encoded        []table.Encoded    // by call: its results
	frameIndex     []int32            // by row: where byFrame has its results
	causes         map[int32]error    // by row: why a result has failed

	trail   trail
	entered int32 // the number of rows that have entered the trail
	all     []int32
	times   []int64
	noKeys  columnar.Keys
}

func newOverResults(p *overPlan, memory *overMemory) *overResults {
	c := p.compute
	r := &overResults{sortedRows: newSortedRows(p), memory: memory, byFrame: verb.NewBuffers(c.columns), byRow: verb.NewBuffers(c.columns),
		encoded: make([]table.Encoded, len(c.calls)), causes: map[int32]error{}, trail: newTrail(window.Trailing{Size: math.MaxInt64}, c)}
	for _, k := range c.calls {
		r.positional = append(r.positional, isPositional(k.function))
	}
	return r
}

// compute sorts the rows and computes all calls for them. It overwrites the previous results.
func (r *overResults) compute(rows *overRows) error {
	if err := r.load(rows); err != nil || len(r.order) == 0 {
		return err
	}
	clear(r.causes)
	resetAll(r.byFrame)
	resetAll(r.byRow)
	if slices.Contains(r.positional, false) {
		if err := r.aggregate(); err != nil {
			return err
		}
	}
	c := r.plan.compute
	for i := range c.calls {
		results := r.byFrame[i]
		if r.positional[i] {
			results = r.byRow[i]
			if err := r.appendPositional(&c.calls[i], results, r.memory, func(row int32, cause error) { r.fail(row, i, cause) }); err != nil {
				return err
			}
		}
		r.encoded[i].Of(&columnar.Batch{Schema: &columnar.Schema{Columns: c.columns[i : i+1]}, Cols: []arrow.Array{results.Array()}, Rows: results.Len()}, []int{0})
	}
	return nil
}

// appendOf appends the encoded results of a present entry. If one has failed it is null, and cause says why.
func (r *overResults) appendOf(dst []byte, entry int) (results []byte, cause error) {
	row := r.rowOf[entry]
	for i, positional := range r.positional {
		at := row
		if !positional {
			at = r.frameIndex[row]
		}
		dst = append(dst, r.encoded[i].Key(at)...)
	}
	return dst, r.causes[row]
}

func (r *overResults) fail(row int32, call int, cause error) {
	if r.causes[row] == nil {
		r.causes[row] = fmt.Errorf("%s: %w", r.plan.compute.columns[call].Name, cause)
	}
}

// aggregate computes the calls that are not positional, once for each frame. It sets r.byFrame and r.frameIndex.
func (r *overResults) aggregate() error {
	defer r.trail.discard()
	if err := r.beginTrail(); err != nil {
		return err
	}
	r.frameIndex = zeroed(r.frameIndex, len(r.order))
	var row int32
	var call, charged int
	failed := func(_ int, cause error) { r.fail(row, call, cause) }
	for row = range int32(len(r.order)) {
		switch frame := r.frameOf(row); {
		case row > 0 && frame == r.frameOf(row-1):
			if cause := r.causes[row-1]; cause != nil {
				r.causes[row] = cause
			}
		case frame.from == frame.to:
			for i, k := range r.plan.compute.calls {
				zeroOrNull{zero: k.plan.Counts}.Emit(nil, r.trail.slot[:], r.byFrame[i], nil)
			}
		default:
			if err := r.moveTo(frame); err != nil {
				return err
			}
			if err := r.trail.emit(r.trail.slots[0], r.byFrame, &call, failed); err != nil {
				return err
			}
			if err := r.memory.addGrowth(&charged, r.byFrame...); err != nil {
				return err
			}
		}
		r.frameIndex[row] = int32(r.byFrame[0].Len() - 1)
	}
	return nil
}

// beginTrail empties the trail, and gives it all rows as one batch. A row's position serves as its event time, by which
// first(), last() and collect() order rows.
func (r *overResults) beginTrail() error {
	n := len(r.order)
	r.all, r.entered = statekey.Iota(r.all, n), 0
	if len(r.times) < n {
		zeros := make([]int32, n+1)
		r.noKeys = columnar.Keys{Off: zeros, Partition: zeros, Data: make([]byte, 0, 16), Hash: slices.Repeat([]uint64{columnar.HashKey(nil)}, n)}
		r.times = make([]int64, n)
		for i := range r.times {
			r.times[i] = int64(i)
		}
	}
	r.trail.begin(&columnar.Batch{Rows: n, EventTime: r.times, Keys: &r.noKeys}, r.all[:n], r.arrays[:len(r.plan.compute.programs)], nil, nil)
	return r.trail.reset(r.memory.view, 0)
}

// moveTo makes a frame the window of the trail.
func (r *overResults) moveTo(frame rowSpan) error {
	if err := r.enterUpTo(frame.from); err != nil {
		return err
	}
	if frame.from > 0 {
		if err := r.trail.expire(r.trail.slots[0], int64(frame.from-1)); err != nil {
			return err
		}
	}
	return r.enterUpTo(frame.to)
}

// liftedRows is the number of rows whose partials are made together.
const liftedRows = 256

func (r *overResults) enterUpTo(end int32) error {
	if r.plan.anyOrder && len(r.trail.trackers) == 0 { // every frame has all rows of a partition, or none
		from := r.entered
		r.entered = max(from, end)
		return r.trail.enterTogether(r.all[from:r.entered])
	}
	for t := &r.trail; r.entered < end; r.entered++ {
		j := r.entered % liftedRows
		if j == 0 {
			if err := t.lift(r.all[r.entered:min(int(r.entered)+liftedRows, len(r.order))]); err != nil {
				return err
			}
		}
		for _, d := range t.distinct {
			d.Next(j, nil)
		}
		err := t.enter(t.slots[j], 0, nil, int64(r.entered), t.lifted[j])
		if err == nil && r.plan.frame.from.unit == unbounded {
			err = t.releaseLast(t.slots[j])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// maxPartitionBytes keeps the offsets of columns and keys within 31 bits.
const maxPartitionBytes = 1 << 30

var errLargePartition = errors.New("one partition of over has more than 1 GiB of rows and results; add a column to by, or drop columns before it")

// overMemory counts the rows and results of the partitions in memory against the budget.
type overMemory struct {
	view          *statestore.View
	used, charged int
}

func (m *overMemory) add(bytes int) error {
	m.used += bytes
	more := m.used - m.charged
	switch {
	case more < verb.ResultBytes:
		return nil
	case m.used > maxPartitionBytes:
		return errLargePartition
	}
	m.charged = m.used
	return m.view.Charge(int64(more))
}

// addGrowth adds the growth of the buffers since their total size was *size, and updates *size.
func (m *overMemory) addGrowth(size *int, buffers ...*columnar.Buffer) error {
	had := *size
	*size = 0
	for _, b := range buffers {
		*size += b.Bytes()
	}
	return m.add(*size - had)
}

func (m *overMemory) release() {
	_ = m.view.Charge(int64(-m.charged)) // a negative charge cannot fail
	m.used, m.charged = 0, 0
}

// explainMemory adds the remedies of over to an error of the budget.
func explainMemory(err error) error {
	if errors.Is(err, statestore.ErrMemory) {
		return fmt.Errorf("one partition of over must fit in memory; add a column to by, or drop columns before it: %w", err)
	}
	return err
}
