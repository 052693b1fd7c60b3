package dataflow

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators"
)

func newTestExecution(ctx context.Context) *Execution {
	ex := &Execution{build: &Builder{input: new(epochInput), env: Env{Plan: &plan.Plan{}}}, Failed: make(chan struct{})}
	ex.ctx, ex.cancel = context.WithCancelCause(ctx)
	return ex
}

// TestAFailedTaskFreesItsSenders: a sender that waits for space in the inbox of a task
// that has failed ends with the execution.
func TestAFailedTaskFreesItsSenders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ex := newTestExecution(t.Context())
		node := &dsl.Node{Inputs: [][]dsl.Edge{{{From: &dsl.Node{Schema: timesSchema}}}}, Op: &operators.Plan{Key: [][]string{{"at"}}}}
		x := exchange.New(node, 1, []int32{0}, &exchange.Budget{Limit: 1}, &monitor.Node{}, &atomic.Bool{})
		task := &task{node: node, chain: &chain{stopwatch: testClock(), reportTally: func(*monitor.Tally) {}}, inbox: x.Inboxes[0], isolation: &isolation{}, op: &relay{}, min: newMinWatermark(1), steps: newSteps(nil, nil)}
		ex.start(func(context.Context) error {
			for s := x.NewSender(testClock(), nil); ; {
				if err := s.Input(0).Push(batchAt(-1)); err != nil {
					return err
				}
			}
		})
		synctest.Wait()
		ex.start(task.run)
		<-ex.Failed
		if _, own := asNodeFailure(ex.Cause, node); !own {
			t.Errorf("the generation's cause is %v, want the operator's failure", ex.Cause)
		}
		if err := ex.Stop(); err != nil {
			t.Error(err)
		}
	})
}

// TestABarrierEndsWithTheRun: when the run is cut off from outside, nobody fails and
// nobody answers.
func TestABarrierEndsWithTheRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancelCause(t.Context())
		ex := newTestExecution(ctx)
		ex.parties = 1
		cut := errors.New("cut off")
		cancel(cut)
		if _, err := ex.Barrier(NewEpoch(1)); !errors.Is(err, cut) {
			t.Errorf("barrier: %v", err)
		}
	})
}
