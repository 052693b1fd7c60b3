package typed

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
	"github.com/millrace/millrace/statestore"
)

// keyedRig runs one program after another on the same state, epoch by epoch. Rows have the columns k and value.
type keyedRig struct {
	t      *testing.T
	budget *statestore.Budget
	task   *statestore.Task
	schema *columnar.Schema
	op     operators.Operator

	encoder  columnar.KeyEncoder
	keys     columnar.Keys
	values   []int64 // of the results' last column
	failures []string
}

func newKeyedRig(t *testing.T, budget int64) *keyedRig {
	r := &keyedRig{t: t, budget: statestore.NewBudget(budget), schema: operatortest.Schema(t, "k: int64, value: int64")}
	store, err := statestore.Open(statestore.Options{FS: vfs.Memory(), Dir: "/state", Budget: r.budget, Logger: slog.New(slog.DiscardHandler),
		Identity: statestore.Identity{Pipeline: "test", Partitions: 1}})
	r.must(err)
	r.task, err = store.Task([]int32{0})
	r.must(err)
	t.Cleanup(func() { r.task.Release(); r.must(store.Close()) })
	return r
}

func (r *keyedRig) must(err error) {
	if r.t.Helper(); err != nil {
		r.t.Fatal(err)
	}
}

func (r *keyedRig) start(s *operators.Spec, expire string) error {
	r.task.Abort()
	plan := operatortest.Case{Spec: s, Schema: r.schema, Config: operatortest.Config{"by": "k", "expire": expire}}.Plan(r.t)
	op, err := plan.New()
	r.must(err)
	r.op = op
	return op.Open(&operators.Context{State: r.task.View("op")})
}

// send gives each of the first keys a row at one time, with the value 1.
func (r *keyedRig) send(keys int, at int64) {
	k, integer := make([]int64, keys), r.schema.Columns[0].Type
	for i := range k {
		k[i] = int64(i)
	}
	b := &columnar.Batch{Schema: r.schema, Rows: keys, EventTime: slices.Repeat([]int64{at}, keys), Keys: &r.keys,
		Cols: []arrow.Array{columnar.Integers(integer, k), columnar.Integers(integer, slices.Repeat([]int64{1}, keys))}}
	r.encoder.Encode(b, []int{0}, 1, &r.keys)
	r.must(r.op.Process(0, b, r))
}

// advance passes a watermark on, and returns the number of epochs that it takes.
func (r *keyedRig) advance(t int64) (epochs int) {
	r.values, r.failures = r.values[:0], nil
	for err := operators.ErrUnfinished; err != nil; epochs++ {
		if err = r.op.Watermark(t, r); !errors.Is(err, operators.ErrUnfinished) {
			r.must(err)
		}
		r.commit()
	}
	return epochs
}

func (r *keyedRig) commit() {
	r.must(r.op.(operators.EpochFlusher).FlushEpoch(r))
	r.task.Commit()
	r.must(r.task.Evict())
}

func (r *keyedRig) Emit(b *columnar.Batch) error {
	r.values = append(r.values, columnar.Int64s(b.Cols[len(b.Cols)-1])...)
	return nil
}

func (r *keyedRig) EmitTo(string, *columnar.Batch) error { return errors.New("no such port") }

func (r *keyedRig) RowError(_ *columnar.Batch, _ int32, cause error) {
	r.failures = append(r.failures, cause.Error())
}

func (r *keyedRig) expect(n int, value int64) {
	if r.t.Helper(); !slices.Equal(r.values, slices.Repeat([]int64{value}, n)) || r.failures != nil {
		r.t.Fatalf("got %v and failures %q, want %d times %d", r.values, r.failures, n, value)
	}
}

type valued struct{ Value int64 }

func TestKeyedDoesNotAllocate(t *testing.T) {
	type state struct {
		Sum  int64
		Last time.Time
	}
	r, now := newKeyedRig(t, 256<<20), int64(0)
	r.must(r.start(mustKeyed(t, func(struct{}) Process[valued, state, state] {
		return Process[valued, state, state]{
			Row: func(k *Key[state, state], row valued) error {
				k.State = state{k.State.Sum + row.Value, k.Time()}
				k.SetTimer(k.Time().Add(time.Second))
				k.Emit(k.State)
				return nil
			},
			Timer: func(k *Key[state, state]) error { k.Emit(k.State); k.ClearState(); return nil },
		}
	}), "1h"))
	const keys = 4000
	epoch := func() {
		r.send(keys, now)
		r.send(keys, now+1)
		now += 2e6
		r.advance(now)
	}
	epoch()
	if allocs := testing.AllocsPerRun(3, epoch); allocs > keys/10 || len(r.values) != 3*keys {
		t.Errorf("%v allocations for %d results", allocs, len(r.values))
	}
	if left := r.task.Stats().Keys; left != 1 {
		t.Errorf("%d keys are left, want only the record of formats", left)
	}
}

// ticking has 100 timers after each row, a millisecond apart. Rows emit the number that they overtake, and the last timer 0.
func ticking(struct{}) Process[valued, int, int] {
	return Process[valued, int, int]{
		Row: func(k *Key[int, int], _ valued) error {
			k.Emit(k.State % 100)
			k.SetTimer(k.Time())
			return nil
		},
		Timer: func(k *Key[int, int]) error {
			if k.State++; k.State%100 > 0 {
				k.SetTimer(k.Time().Add(time.Millisecond))
			} else {
				k.Emit(0)
			}
			return nil
		},
	}
}

func TestKeyedFiresManyTimersInSteps(t *testing.T) {
	r := newKeyedRig(t, 0)
	r.must(r.start(mustKeyed(t, ticking), "never"))
	r.send(3, 0)
	r.send(3, 1e6)
	if epochs := r.advance(2e6); epochs < 30 {
		t.Errorf("600 timers took only %d epochs without memory", epochs)
	}
	r.expect(12, 0)
}

// runningTotal emits the sum of a key's values so far, which it keeps where sum says.
func runningTotal[State any](t *testing.T, sum func(*State) *int64, m Migration[State]) *operators.Spec {
	return mustKeyed(t, func(struct{}) Process[valued, State, int64] {
		return Process[valued, State, int64]{Migrate: m, Row: func(k *Key[State, int64], row valued) error {
			*sum(&k.State) += row.Value
			k.Emit(*sum(&k.State))
			return nil
		}}
	})
}

type (
	euros struct{ Euros int64 }
	cents struct{ Cents int64 }
)

func inEuros(t *testing.T) *operators.Spec {
	return runningTotal(t, func(s *euros) *int64 { return &s.Euros }, Migration[euros]{})
}

func inCents(t *testing.T, m Migration[cents]) *operators.Spec {
	return runningTotal(t, func(s *cents) *int64 { return &s.Cents }, m)
}

var toCents = From(func(old euros) cents { return cents{100 * old.Euros} })

func TestKeyedMigratesIdleKeys(t *testing.T) {
	r := newKeyedRig(t, 0)
	r.must(r.start(inEuros(t), "never"))
	r.send(20, 0)
	r.advance(1)

	r.must(r.start(inCents(t, toCents), "never"))
	r.commit()
	err := r.start(inCents(t, Migration[cents]{}), "never")
	if _, ok := errors.AsType[*statestore.LayoutError](err); !ok || !strings.Contains(err.Error(), "until `millrace pipeline status` says that the state is migrated") {
		t.Fatalf("without the migration, before it is complete: %v", err)
	}

	r.must(r.start(inCents(t, toCents), "never"))
	for range 10 {
		r.commit()
	}
	r.must(r.start(inCents(t, Migration[cents]{}), "never"))
	r.send(20, 1)
	r.advance(2)
	r.expect(20, 101)
}

func TestKeyedOutlivesAMigrationThatPanics(t *testing.T) {
	r := newKeyedRig(t, 256<<20)
	r.must(r.start(inEuros(t), "never"))
	r.send(2, 0)
	r.advance(1)
	r.must(r.start(inCents(t, From(func(euros) cents { panic("no rate") })), "never"))
	r.send(1, 1)
	if r.advance(2); len(r.failures) != 1 || !strings.HasSuffix(r.failures[0], ": no rate") {
		t.Errorf("failures: %q", r.failures)
	}
	r.must(r.start(inCents(t, toCents), "never"))
	r.send(2, 2)
	r.advance(3)
	r.expect(2, 101)
}

// The end of a file is committed if another source is unbounded, and the file can still grow.
func TestKeyedExpiresKeysAfterTheEndOfInput(t *testing.T) {
	r := newKeyedRig(t, 256<<20)
	r.must(r.start(inEuros(t), "1s"))
	r.send(20, 0)
	r.advance(columnar.MaxTime)
	r.must(r.start(inEuros(t), "1s"))
	r.send(1, 1)
	r.advance(2)
	r.expect(1, 2)
	if r.advance(2e6); r.task.Stats().Keys != 1 {
		t.Errorf("%d keys are left", r.task.Stats().Keys)
	}
}

func TestKeyedExpiresKeysThatAreOlderThanExpire(t *testing.T) {
	r := newKeyedRig(t, 256<<20)
	r.must(r.start(inEuros(t), "never"))
	r.send(20, 0)
	r.advance(1)
	r.must(r.start(inEuros(t), "1s"))
	for at, want := range []int64{41, 1} {
		if r.advance(999_999 + int64(at)); r.task.Stats().Keys != want {
			t.Errorf("%d keys, want %d", r.task.Stats().Keys, want)
		}
	}
}
