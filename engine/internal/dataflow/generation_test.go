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
	"github.com/millrace/millrace/operators"
)

func newTestGeneration(ctx context.Context) *Generation {
	g := &Generation{Failed: make(chan struct{}), build: &Builder{}}
	g.ctx, g.cancel = context.WithCancelCause(ctx)
	return g
}

// TestAFailedTaskFreesItsSenders: a sender that waits for space in the inbox of a task
// that has failed ends with the generation.
func TestAFailedTaskFreesItsSenders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newTestGeneration(t.Context())
		node := &dsl.Node{Inputs: [][]dsl.Edge{{{From: &dsl.Node{Schema: timesSchema}}}}, Op: &operators.Plan{Key: [][]string{{"at"}}}}
		x := exchange.New(node, 1, []int32{0}, &exchange.Budget{Limit: 1}, &monitor.Node{}, &atomic.Bool{})
		task := &task{node: node, chain: &chain{clock: testClock()}, inbox: x.Inboxes[0], isolation: &isolation{}, op: &forward{}, min: newMinWatermark(1), steps: newSteps(nil, nil)}
		g.start(func(context.Context) error {
			for s := x.NewSender(testClock(), nil); ; {
				if err := s.Input(0).Push(batchAt(-1)); err != nil {
					return err
				}
			}
		})
		synctest.Wait()
		g.start(task.run)
		<-g.Failed
		if _, own := asNodeFailure(g.Cause, node); !own {
			t.Errorf("the generation's cause is %v, want the operator's failure", g.Cause)
		}
		if err := g.Stop(); err != nil {
			t.Error(err)
		}
	})
}

// TestABarrierEndsWithTheRun: when the run is cut off from outside, nobody fails and
// nobody answers.
func TestABarrierEndsWithTheRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancelCause(t.Context())
		g := newTestGeneration(ctx)
		g.parties = 1
		cut := errors.New("cut off")
		cancel(cut)
		if _, err := g.Barrier(NewEpoch(1)); !errors.Is(err, cut) {
			t.Errorf("barrier: %v", err)
		}
	})
}
