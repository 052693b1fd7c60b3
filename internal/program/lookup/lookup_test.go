package lookup

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/connectors"
	contract "github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/permanent"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/operatortest"
	"github.com/millrace/millrace/operators/spec"
)

type config = operatortest.Config

// rig is a lookup of the column id that adds the column name. Its tests run in virtual time.
type rig struct {
	*testing.T
	test  operatortest.Case
	plan  *operators.Plan
	ctx   context.Context
	epoch time.Time
	calls atomic.Int64
}

func newRig(t *testing.T, c config, service func(ctx context.Context, id int64) (string, error)) *rig {
	r := &rig{T: t, ctx: t.Context(), epoch: time.Now()}
	answer := operatortest.Schema(t, "name: string")
	request := func(args []arrow.Array, row int) (Call, error) {
		id := args[0].(*array.Int64).Value(row)
		return func(ctx context.Context) (Answer, error) {
			r.calls.Add(1)
			name, err := service(ctx, id)
			column := columnar.NewBuffer(answer.Columns[0].Type, 1)
			column.AppendString(name)
			return NewAnswer([]*columnar.Buffer{column}), err
		}, nil
	}
	verb := &operators.Spec{Name: "test", Fields: Fields, Tables: true, Plan: func(in operators.PlanInput) (*operators.Plan, error) {
		p, err := Compile(spec.Value{}, "id + 0 * idiv(1, id + 1)", in.Inputs[0]) // fails on -1
		if err != nil {
			return nil, err
		}
		return Plan(in, Service{Args: []Arg{{p, true}}, Answer: answer, Connect: func(string, int) (Client, error) { return Client{Request: request}, nil }})
	}}
	r.test = operatortest.Case{Spec: verb, Config: c, Schema: operatortest.Schema(t, "id: int64|null")}
	r.plan = r.test.Plan(t)
	return r
}

// output records what an instance emits.
type output struct {
	operators.Output
	rows, failed []string
	batches      int
}

func (o *output) Emit(b *columnar.Batch) error {
	o.batches++
	for i := range b.Selected() {
		o.rows = append(o.rows, fmt.Sprintf("%s %.20s", b.Cols[0].ValueStr(int(i)), b.Cols[1].ValueStr(int(i))))
	}
	return nil
}

func (o *output) RowError(b *columnar.Batch, row int32, cause error) {
	o.failed = append(o.failed, fmt.Sprint(b.Cols[0].ValueStr(int(row)), " ", cause))
}

func (r *rig) open() operators.Operator {
	op, _ := r.plan.New()
	op.(contract.Caller).Connect(r.ctx, contract.CallEnv{EpochBegan: func() time.Time { return r.epoch }})
	if err := op.Open(&operators.Context{}); err != nil {
		r.Error(err)
	}
	return op
}

func (r *rig) batch(ids ...int64) *columnar.Batch {
	column := columnar.NewBuffer(r.test.Schema.Columns[0].Type, len(ids))
	for _, id := range ids {
		column.AppendInt64(id)
	}
	return &columnar.Batch{Schema: r.test.Schema, Cols: []arrow.Array{column.Array()}, Rows: len(ids)}
}

// process gives one batch to a new instance.
func (r *rig) process(ids ...int64) (*output, error) {
	op, out := r.open(), &output{}
	defer op.Close()
	return out, op.Process(0, r.batch(ids...), out)
}

// want processes a batch that must succeed, and checks how many calls there have been in all.
func (r *rig) want(calls int64, ids ...int64) *output {
	r.Helper()
	out, err := r.process(ids...)
	if err != nil || r.calls.Load() != calls {
		r.Fatalf("%d calls, want %d; error: %v", r.calls.Load(), calls, err)
	}
	return out
}

func upTo(n int64) (ids []int64) {
	for id := range n {
		ids = append(ids, id)
	}
	return ids
}

func named(_ context.Context, id int64) (string, error) { return fmt.Sprint("n", id), nil }

var errDown = errors.New("it is down")

func TestContract(t *testing.T) {
	for notFound, want := range map[string][]string{
		keep:     {"2 null @0", "null null @0"},
		drop:     nil,
		toErrors: {"errors: 2 @0: no user 2: the lookup found nothing", "errors: null @0: the lookup found nothing"},
	} {
		c := newRig(t, config{"not_found": notFound}, func(ctx context.Context, id int64) (string, error) {
			switch id {
			case 2:
				return "", fmt.Errorf("no user 2: %w", ErrNotFound)
			case 3:
				return "", permanent.Mark(errors.New("refused"))
			case 4:
				panic("oops")
			case 6:
				return "", (*Busy)(nil)
			}
			return named(ctx, id)
		}).test
		for _, id := range []any{1, 2, 3, nil, 4, -1, 5, 1, 6} {
			c.Rows = append(c.Rows, operatortest.Row{Values: []any{id}})
		}
		c.Want = append(want, "1 n1 @0", "1 n1 @0", "5 n5 @0", "errors: 3 @0: refused")
		varying := regexp.MustCompile(`^errors: (-1 |4 @0: panic at lookup_test.go:\d+: oops$|6 @0: panic at .*nil pointer dereference$)`)
		c.Want = append(c.Want, slices.DeleteFunc(operatortest.Run(t, c), func(line string) bool { return !varying.MatchString(line) })...)
		operatortest.Test(t, c)
	}
}

// Several instances get random rows, and the service is slow and fails at random. The model is a loop.
func TestRowsKeepTheirOrder(t *testing.T) {
	seed := testseed.Get(t)
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		rng, running, most, answered := rand.New(rand.NewPCG(seed, 0)), 0, 0, map[int64]int{}
		r := newRig(t, config{"concurrency": 5, "retry_for": "30s"}, func(ctx context.Context, id int64) (string, error) {
			mu.Lock()
			running++
			most = max(most, running)
			delay, fails := time.Duration(1+rng.IntN(100))*time.Millisecond, rng.IntN(10) == 0
			mu.Unlock()
			time.Sleep(delay)
			mu.Lock()
			defer mu.Unlock()
			if running--; fails {
				return "", errDown
			}
			answered[id]++
			return named(ctx, id)
		})
		var instances sync.WaitGroup
		for i := range uint64(3) {
			instances.Go(func() {
				rng := rand.New(rand.NewPCG(seed, i+1))
				for range 4 {
					ids, want := make([]int64, rng.IntN(200)), []string(nil)
					for j := range ids {
						ids[j] = rng.Int64N(400)
						want = append(want, fmt.Sprintf("%d n%[1]d", ids[j]))
					}
					if out, err := r.process(ids...); err != nil || !slices.Equal(out.rows, want) {
						t.Errorf("got %q, %v\nwant %q", out.rows, err, want)
					}
				}
			})
		}
		instances.Wait()
		for id, n := range answered {
			if n > 1 {
				t.Errorf("%d was answered %d times", id, n)
			}
		}
		if most != 5 {
			t.Errorf("at most %d calls ran at once", most)
		}
	})
}

func TestAnswersExpireBetweenEpochs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, config{"cache_for": "1m"}, named)
		r.want(2, 1, 2, 1)
		time.Sleep(time.Hour)
		r.want(2, 1, 2) // a repetition of the epoch
		r.epoch = r.epoch.Add(time.Minute)
		r.want(2, 1)
		r.epoch = r.epoch.Add(time.Second)
		r.want(3, 1)
	})
}

func TestCacheDropsTheLeastRecentlyUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, config{"cache_size": 5 * entryBytes / 2}, named)
		for i, calls := range []int64{1, 2, 2, 3, 3, 4} {
			r.want(calls, []int64{1, 2, 1, 3, 1, 2}[i])
		}
	})
}

func TestLargeAnswersLeaveInParts(t *testing.T) {
	r := newRig(t, nil, func(context.Context, int64) (string, error) { return strings.Repeat("x", emitBytes/3), nil })
	if out := r.want(7, upTo(7)...); out.batches != 3 || len(out.rows) != 7 || out.rows[6] != "6 "+strings.Repeat("x", 20) {
		t.Errorf("%d batches of %q", out.batches, out.rows)
	}
}

func TestOutageLosesNoRowAndKeepsAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		down := true
		r := newRig(t, nil, func(ctx context.Context, id int64) (string, error) {
			if down && id == 2 {
				return "", errDown
			}
			return named(ctx, id)
		})
		out, err := r.process(1, 2, 3)
		if !errors.Is(err, connectors.ErrTransient) || err.Error() != errDown.Error() || len(out.failed) > 0 {
			t.Fatalf("%v; failed: %q", err, out.failed)
		}
		if took := time.Since(r.epoch); took < 8*time.Second || took > 10*time.Second || r.calls.Load() > 20 {
			t.Errorf("gave up after %v and %d calls", took, r.calls.Load())
		}
		down = false
		if out := r.want(r.calls.Load()+1, 1, 2, 3); len(out.rows) != 3 {
			t.Errorf("got %q", out.rows)
		}
	})
}

func TestRowsOfAnOutageFailWithinTheEpoch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		down := true
		r := newRig(t, config{"on_outage": toErrors}, func(ctx context.Context, id int64) (string, error) {
			if down {
				<-ctx.Done()
				return "", permanent.Mark(ctx.Err())
			}
			return named(ctx, id)
		})
		out, err := r.process(upTo(1024)...)
		if took := time.Since(r.epoch); err != nil || len(out.failed) != 1024 || took > slowBatch || !strings.Contains(out.failed[1023], "no answer within 5s") {
			t.Fatalf("after %v, %d rows have failed: %v", took, len(out.failed), err)
		}
		down = false
		time.Sleep(downPause)
		if out := r.want(r.calls.Load()+100, upTo(100)...); len(out.rows) != 100 {
			t.Errorf("failed: %q", out.failed)
		}
	})
}

func TestBusyServiceIsLeftAlone(t *testing.T) {
	for pause, calls := range map[time.Duration]int64{3 * time.Second: 3, time.Minute: 1} {
		synctest.Test(t, func(t *testing.T) {
			var r *rig
			r = newRig(t, config{"concurrency": 1}, func(ctx context.Context, id int64) (string, error) {
				if time.Since(r.epoch) < pause {
					return "", &Busy{errDown, pause}
				}
				return named(ctx, id)
			})
			for range 2 {
				if _, err := r.process(1, 2); (err != nil) != (pause == time.Minute) || r.calls.Load() != calls {
					t.Fatalf("pause of %v: %d calls, %v", pause, r.calls.Load(), err)
				}
			}
			time.Sleep(pause)
			r.want(3, 1, 2)
		})
	}
}

func TestSetupErrorIsNotRetried(t *testing.T) {
	setup := &connectors.SetupError{Problem: "wrong", Fix: "mend it"}
	r := newRig(t, config{"on_outage": toErrors}, func(context.Context, int64) (string, error) { return "", setup })
	if _, err := r.process(1); err != setup || r.calls.Load() != 1 {
		t.Errorf("%v after %d calls", err, r.calls.Load())
	}
}

func TestEndOfContextEndsTheCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, config{"timeout": "5m"}, func(ctx context.Context, _ int64) (string, error) {
			return "", permanent.Mark(wait.For(ctx, time.Minute))
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		r.ctx = ctx
		if _, err := r.process(upTo(100)...); !errors.Is(err, connectors.ErrTransient) || time.Since(r.epoch) != time.Second {
			t.Fatalf("%v after %v", err, time.Since(r.epoch))
		}
		r.ctx = t.Context()
		if out := r.want(r.calls.Load()+2, 0, 99); len(out.rows) != 2 {
			t.Errorf("the cache has kept %q", out.failed)
		}
	})
}

func TestFunctionsThatIgnoreTheirContextAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		r := newRig(t, config{"concurrency": 4, "on_outage": toErrors}, func(ctx context.Context, id int64) (string, error) {
			<-release
			return named(ctx, id)
		})
		if out, err := r.process(upTo(50)...); err != nil || len(out.failed) != 50 || r.calls.Load() > 8 || !strings.Contains(out.failed[0], "have not returned") {
			t.Fatalf("%d calls, %v, %q", r.calls.Load(), err, out.failed)
		}
		close(release)
		time.Sleep(downPause)
		r.want(r.calls.Load()+1, 1)
	})
}

func TestCachedRowsAllocateNothing(t *testing.T) {
	r := newRig(t, nil, named)
	op, b := r.open(), r.batch(upTo(1000)...)
	defer op.Close()
	if allocs := testing.AllocsPerRun(5, func() { _ = op.Process(0, b, discard{}) }); allocs > 30 || r.calls.Load() != 1000 {
		t.Errorf("%v allocations per batch, and %d calls", allocs, r.calls.Load())
	}
}

type discard struct{ operators.Output }

func (discard) Emit(*columnar.Batch) error { return nil }

func TestPlanRefuses(t *testing.T) {
	c := newRig(t, nil, named).test
	c.Schema = operatortest.Schema(t, "id: int64, name: string")
	if _, err := c.TryPlan(); !strings.Contains(fmt.Sprint(err), `column "name" appears twice; set prefix`) {
		t.Errorf("a taken name: %v", err)
	}
	if c.Config = (config{"prefix": "user_"}); c.Plan(t).Output.Index("user_name") != 2 {
		t.Errorf("the output is %s", c.Plan(t).Output)
	}
	c.Table = &operators.Table{}
	if _, err := c.TryPlan(); !strings.Contains(fmt.Sprint(err), "a lookup takes only streams") {
		t.Errorf("a table: %v", err)
	}
}
