package exchange

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/stopwatch"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// summer adds up the values of each key, and leaves negative ones. Its partials have testSchema.
type summer struct {
	scratch  *statestore.View
	keyBytes int64
	sums     map[string]int64
}

func (s *summer) Add(b *columnar.Batch) (left []int32, err error) {
	for i := range b.Selected() {
		key, value := b.Cols[0].ValueStr(int(i)), columnar.Int64s(b.Cols[1])[i]
		if value < 0 {
			left = append(left, i)
			continue
		}
		if _, known := s.sums[key]; !known {
			err = errors.Join(err, s.scratch.Charge(s.keyBytes))
		}
		s.sums[strings.Clone(key)] += value
	}
	return left, err
}

func (s *summer) Flush(emit func(*columnar.Batch) error) error {
	var rows []testRow
	for key, sum := range s.sums {
		rows = append(rows, testRow{key: key, value: sum})
	}
	clear(s.sums)
	return emit(testBatch(rows...))
}

// combineRig is the chains of one shard, which send to two shards.
type combineRig struct {
	t       *testing.T
	senders []*Sender
	off     atomic.Bool

	mu             sync.Mutex
	receiver       *Sender
	rows, partials int // received
	sums           map[string]int64
}

func newCombineRig(t *testing.T, chains int, keyBytes int64) *combineRig {
	r := &combineRig{t: t, sums: map[string]int64{}, receiver: testExchange(1, func(n *dsl.Node) {
		n.Op.Combine = &operators.Combining{Partials: testSchema, New: func(scratch *statestore.View) (operators.Combiner, error) {
			return &summer{scratch, keyBytes, map[string]int64{}}, nil
		}}
	})}
	all := NewCombiners(func(run func() error) error { return run() }, &r.off)
	for range chains {
		s := r.receiver.to.NewRemoteSender(NewOutlet(0, 2, r.receive), []int32{0, 1, 0, 1}, &stopwatch.Task{}, func(int, *columnar.Batch, []int32, []int32) error { return nil })
		s.CombineWith(all, func() error { return nil })
		r.senders = append(r.senders, s)
	}
	return r
}

// newLocalRig returns a rig whose one chain sends straight to the task, which waits for take.
func newLocalRig(t *testing.T) *combineRig {
	r := newCombineRig(t, 1, 1)
	r.receiver.CombineWith(r.senders[0].combining.Combiners, nil)
	r.senders[0] = r.receiver
	return r
}

func (r *combineRig) receive(_ int, message []byte) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	a, err := ReadArrival(message, 1)
	if err == nil {
		err = r.receiver.Receive(a, 1, 1)
	}
	r.take()
	return err
}

// take empties the task's inbox.
func (r *combineRig) take() {
	for m, ok := nextMessage(r.receiver, 0); ok; m, ok = nextMessage(r.receiver, 0) {
		b := m.Rows.Batch
		if m.Input == 0 {
			r.rows += b.Rows
		} else {
			r.partials += b.Rows
		}
		for i, value := range columnar.Int64s(b.Cols[1]) {
			r.sums[strings.Clone(b.Cols[0].ValueStr(i))] += value
		}
		m.Rows.Release()
	}
}

// push sends n rows of the value 1, with that many different keys.
func (r *combineRig) push(chain, n, keys int) {
	rows := make([]testRow, n)
	for i := range rows {
		rows[i] = testRow{key: fmt.Sprint(i % keys), value: 1}
	}
	if err := r.senders[chain].Input(0).Push(testBatch(rows...)); err != nil {
		r.t.Error(err)
	}
}

// want checks what has arrived since the last call.
func (r *combineRig) want(rows, partials int) {
	r.t.Helper()
	if r.rows != rows || r.partials != partials {
		r.t.Errorf("%d rows and %d partials have arrived, want %d and %d", r.rows, r.partials, rows, partials)
	}
	r.rows, r.partials = 0, 0
}

func (r *combineRig) barrier(chain int) {
	if err := r.senders[chain].Barrier(true); err != nil {
		r.t.Error(err)
	}
}

func TestAHotKeyTravelsOnceAnEpoch(t *testing.T) {
	r := newCombineRig(t, 3, 1)
	for range 2 {
		r.push(0, 1000, 1)
		r.push(1, 1000, 1)
		r.barrier(0)
		r.barrier(2)
		r.push(1, 1000, 1)
		r.want(0, 0)
		r.barrier(1)
		r.want(0, 1)
	}
	if r.sums["0"] != 6000 || r.receiver.to.stats.In.Load() != 6000 {
		t.Errorf("the sum is %d, and %d rows were counted", r.sums["0"], r.receiver.to.stats.In.Load())
	}
}

func TestCombiningRestsWhereItDoesNotHalveTheRows(t *testing.T) {
	r := newCombineRig(t, 1, 1)
	epoch := func(keys, rows, partials int) {
		t.Helper()
		r.push(0, 100, keys)
		r.barrier(0)
		r.want(rows, partials)
	}
	epoch(50, 0, 50)
	epoch(51, 0, 51)
	for range betweenShards.bypass {
		epoch(1, 100, 0)
	}
	epoch(1, 0, 1)
	r.off.Store(true)
	epoch(1, 100, 0)
	r.off.Store(false)
	epoch(1, 0, 1)
}

func TestALargeCombinerIsFlushedEarly(t *testing.T) {
	r := newCombineRig(t, 1, combinerBytes/10+1)
	r.push(0, 100, 9)
	r.want(0, 0)
	r.push(0, 100, 10)
	r.want(0, 10)
	r.push(0, 100, 9)
	r.want(0, 0)
	r.barrier(0)
	r.want(0, 9)
}

func TestRowsThatNeedTheirIdentityAreNotCombined(t *testing.T) {
	r := newCombineRig(t, 1, 1)
	s := r.senders[0]
	must(t, s.Watermark(5000))
	b := testBatch(slices.Concat(
		[]testRow{{"failing", -1, 5000}, {"traced", 1, 5000}, {"behind", 1, 4999}, {"unselected", 1, 0}}, slices.Repeat([]testRow{{"plain", 1, 5000}}, 10))...)
	b.Traces = &columnar.Traces{}
	b.Traces.Add(1, []byte("context"))
	must(t, s.Input(0).Push(b.Select([]int32{0, 1, 2, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13})))
	r.want(3, 0)

	b = testBatch(testRow{"late", 1, 0}, testRow{"plain", 1, 5100})
	b.Before = []int64{5200, 5200}
	must(t, s.Input(0).Push(b))
	r.barrier(0)
	r.want(0, 1)
	if want := map[string]int64{"failing": -1, "traced": 1, "behind": 1, "plain": 11}; !maps.Equal(r.sums, want) {
		t.Errorf("the sums are %v, want %v", r.sums, want)
	}
}

func TestChainsLoseNoRowOfSharedCombiners(t *testing.T) {
	const chains, batches = 8, 5
	r := newCombineRig(t, chains, 1)
	for epoch := int64(1); epoch <= 50; epoch++ {
		var running sync.WaitGroup
		for chain := range chains {
			running.Go(func() {
				for range batches {
					r.push(chain, 20, 2)
				}
				r.barrier(chain)
			})
		}
		running.Wait()
		if want := epoch * chains * batches * 10; r.sums["0"] != want || r.sums["1"] != want {
			t.Fatalf("after epoch %d the sums are %v, want %d each", epoch, r.sums, want)
		}
	}
}

func TestAWindowedTableGetsTheNewestRowItself(t *testing.T) {
	r := newCombineRig(t, 1, 1)
	r.receiver.Node.Table = &operators.Table{}
	must(t, r.senders[0].Input(0).Push(testBatch(testRow{"a", 1, 10}, testRow{"a", 2, 3000}, testRow{"a", 4, 20})))
	if r.want(1, 0); r.sums["a"] != 2 {
		t.Errorf("the row with the value %d has arrived", r.sums["a"])
	}
}

func TestWithinAShardABatchIsCombinedWhereItPays(t *testing.T) {
	behind := func(r *combineRig) { r.push(0, 1, 1) }
	for name, c := range map[string]struct {
		before                  func(*combineRig)
		n, keys, rows, partials int
	}{
		"the task is behind": {behind, 800, 3, 1, 3},
		"the task keeps up":  {func(*combineRig) {}, 800, 3, 800, 0},
		"many keys":          {behind, 800, 200, 801, 0},
		"few rows":           {behind, 50, 1, 51, 0},
		"after a failure":    {func(r *combineRig) { behind(r); r.off.Store(true) }, 800, 3, 801, 0},
		"all combiners are in use": {func(r *combineRig) {
			behind(r)
			r.receiver.combining.slots = nil
		}, 800, 3, 801, 0},
		"after a large partial": {func(r *combineRig) {
			behind(r)
			rows := slices.Repeat([]testRow{{key: strings.Repeat("k", 20*partialBytes)}}, 100)
			must(r.t, r.receiver.Input(0).Push(testBatch(rows...)))
		}, 800, 3, 801, 1},
	} {
		t.Run(name, func(t *testing.T) {
			r := newLocalRig(t)
			c.before(r)
			r.push(0, c.n, c.keys)
			r.take() // without a barrier
			r.want(c.rows, c.partials)
		})
	}
}
