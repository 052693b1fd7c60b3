package operatortest

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// statePartitions of every run; keys of different partitions may share a task.
const statePartitions = 8

// stream is the rows of one split of one input.
type stream struct {
	input     int
	rows      []int   // into Case.Rows
	before    []int64 // the split's watermark before each row, and one more after all
	taken     int
	committed int
}

// trial is one run of a case: a small single-operator engine that randomly does everything
// a real engine may do.
type trial struct {
	t       testing.TB
	c       *Case
	plan    *operators.Plan
	rng     *rand.Rand // nil for the plain run
	streams []*stream
	order   []int // of class arrival: the stream of each row, in the order of the list

	fsys      *vfstest.Mem
	store     *statestore.Store
	budget    *statestore.Budget
	spills    spilling
	changelog map[int32][]change
	epoch     uint64
	instances []*instance
	out       *output
	// forwarded is what out.forwarded was at the last commit.
	forwarded int64
	given     int64 // the highest watermark that an instance has had
	encoder   columnar.KeyEncoder
	combiners [2]operators.Combiner // nil until needed
}

type change struct{ key, value []byte }

// instance is one task: an instance of the operator with its partitions' state.
type instance struct {
	op         operators.Operator
	partitions []int32
	task       *statestore.Task // nil if the operator is stateless
	awaiting   bool             // TableLoaded has not finished
}

func newTrial(t testing.TB, c Case, plan *operators.Plan, rng *rand.Rand) *trial {
	tr := &trial{t: t, c: &c, plan: plan, rng: rng, out: newOutput(t, plan),
		changelog: map[int32][]change{}, forwarded: columnar.MinTime, given: columnar.MinTime}
	tr.chooseBudget()
	tr.makeMonotonic()
	tr.split()
	tr.open(vfstest.NewMem())
	return tr
}

func runPlain(t testing.TB, c Case, plan *operators.Plan) *output {
	return newTrial(t, c, plan, nil).run()
}

// chance returns true once in n times, never in the plain run.
func (tr *trial) chance(n int) bool { return tr.rng != nil && tr.rng.IntN(n) == 0 }

// makeMonotonic makes each split's event times non-decreasing where the engine would.
func (tr *trial) makeMonotonic() {
	rows, top := slices.Clone(tr.c.Rows), map[[2]int32]int64{}
	for i, r := range rows {
		if !tr.plan.RisingTimes && !tr.changes(r.Input) {
			continue
		}
		split := [2]int32{int32(r.Input), r.Split}
		if t, ok := top[split]; ok {
			rows[i].At = max(r.At, t)
		}
		top[split] = rows[i].At
	}
	tr.c.Rows = rows
}

// changes reports whether an input is marked in Plan.Changes.
func (tr *trial) changes(input int) bool {
	return input < len(tr.plan.Changes) && tr.plan.Changes[input]
}

// split sorts the case's rows into streams.
func (tr *trial) split() {
	byID := map[[2]int32]int{}
	for r, row := range tr.c.Rows {
		id := [2]int32{int32(row.Input), row.Split}
		at, ok := byID[id]
		if !ok {
			at = len(tr.streams)
			byID[id] = at
			tr.streams = append(tr.streams, &stream{input: row.Input, before: []int64{columnar.MinTime}})
		}
		s := tr.streams[at]
		s.rows = append(s.rows, r)
		outOfOrder := tr.c.OutOfOrder
		if tr.changes(row.Input) {
			outOfOrder = 0
		}
		s.before = append(s.before, max(s.before[len(s.before)-1], row.At-outOfOrder))
		tr.order = append(tr.order, at)
	}
}

// run processes all rows, signals the end of input and returns the output.
func (tr *trial) run() *output {
	for tr.step() {
		if tr.chance(4) {
			tr.advance(tr.watermark())
		}
		switch {
		case tr.chance(8):
			tr.commit()
			tr.checkForecast()
		case tr.chance(12):
			tr.abort()
		case tr.chance(30):
			tr.crash()
		case tr.chance(15):
			tr.checkpoint()
		}
	}
	for tr.chance(2) { // the final epoch can abort too
		tr.attempt(columnar.MaxTime)
		tr.abort()
		for tr.step() {
		}
	}
	tr.advance(columnar.MaxTime)
	tr.commit()
	tr.stop()
	return tr.out
}

// step processes one batch; false if there are no more rows.
func (tr *trial) step() bool {
	s := tr.choose()
	if s == nil {
		return false
	}
	n := tr.size(s)
	rows, before := s.rows[s.taken:s.taken+n], s.before[s.taken:s.taken+n]
	s.taken += n
	if rows = tr.withoutLate(s.input, rows, before); len(rows) > 0 {
		rows = tr.combine(rows)
	}
	if len(rows) == 0 {
		return true
	}
	for _, inst := range tr.instances {
		tr.process(inst, s.input, rows)
	}
	return true
}

// choose picks the stream of the next batch.
func (tr *trial) choose() *stream {
	if tr.plan.Class == operators.Arrival || tr.rng == nil {
		taken := 0
		for _, s := range tr.streams {
			taken += s.taken
		}
		if taken == len(tr.order) {
			return nil
		}
		return tr.streams[tr.order[taken]]
	}
	var open []*stream
	for _, s := range tr.streams {
		if s.taken < len(s.rows) {
			open = append(open, s)
		}
	}
	if len(open) == 0 {
		return nil
	}
	return open[tr.rng.IntN(len(open))]
}

// size returns the size of a stream's next batch. If arrival order matters, the batch ends
// before the next row of another stream.
func (tr *trial) size(s *stream) int {
	most := len(s.rows) - s.taken
	if tr.plan.Class == operators.Arrival || tr.rng == nil {
		most = 1
		for s.taken+most < len(s.rows) && s.rows[s.taken+most] == s.rows[s.taken]+most {
			most++
		}
	}
	if tr.rng == nil {
		return most
	}
	return min(most, 1+tr.rng.IntN(1+tr.rng.IntN(40)))
}

// withoutLate decides lateness as the engine does upstream of an operator with Timing.
func (tr *trial) withoutLate(input int, rows []int, before []int64) []int {
	if tr.plan.Timing == nil || tr.c.NoEventTime || tr.changes(input) {
		return rows
	}
	var accepted []int
	for i, r := range rows {
		first := tr.plan.Timing.FirstEnd(tr.c.Rows[r].At)
		if before[i] < first+tr.plan.Timing.Lateness || first > columnar.MaxTime-tr.plan.Timing.Lateness {
			accepted = append(accepted, r)
			continue
		}
		b := newOwnedBatch(tr.t, tr.c, input, []int{r}, nil)
		tr.out.late(rowText("late", &b.Batch, 0))
	}
	return accepted
}

// process gives an instance its share of the rows.
func (tr *trial) process(inst *instance, input int, rows []int) {
	l := newOwnedBatch(tr.t, tr.c, input, rows, tr.rng)
	if tr.plan.Key != nil {
		tr.exchange(inst, tr.keyColumns(input), &l.Batch)
		if l.Len() == 0 {
			return
		}
	}
	dump := l.dump()
	tr.out.current = l
	err := inst.op.Process(input, &l.Batch, tr.out)
	tr.out.current = nil
	if err != nil {
		tr.t.Fatalf("Process: %v", err)
	}
	if l.dump() != dump {
		tr.t.Errorf("Process wrote to the batch that it was lent")
	}
	l.poison()
}

func (tr *trial) keyColumns(input int) (cols []int) {
	for _, name := range tr.plan.Key[input] {
		cols = append(cols, tr.c.schemas()[input].Index(name))
	}
	return cols
}

func (tr *trial) encodeKeys(b *columnar.Batch, cols []int) {
	b.Keys = &columnar.Keys{}
	tr.encoder.Encode(b, cols, statePartitions, b.Keys)
}

// exchange encodes the keys and selects the rows in the instance's partitions.
func (tr *trial) exchange(inst *instance, key []int, b *columnar.Batch) {
	tr.encodeKeys(b, key)
	if len(inst.partitions) == statePartitions {
		return
	}
	sel := []int32{}
	for i := range b.Selected() {
		if slices.Contains(inst.partitions, b.Keys.Partition[i]) {
			sel = append(sel, i)
		}
	}
	b.Sel = sel
}

// watermark returns the minimum watermark of all streams.
func (tr *trial) watermark() int64 {
	low := columnar.MaxTime
	for _, s := range tr.streams {
		low = min(low, s.before[s.taken])
	}
	return low
}

// tableWatermark returns the minimum over the streams that are changes of tables.
func (tr *trial) tableWatermark() int64 {
	low := columnar.MaxTime
	for _, s := range tr.streams {
		if tr.changes(s.input) {
			low = min(low, s.before[s.taken])
		}
	}
	return low
}
