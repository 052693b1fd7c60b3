package lifecycle

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// TestTemporaryState holds laws 1 and 6 for one run over bounded input without --data.
func TestTemporaryState(t *testing.T) { playSeeds(t, drawTemporary, testseed.Size(2, 40)) }

// drawTemporary keeps only the input and the budgets of another test's history.
func drawTemporary(seed uint64) scenario { return drawTemporaryWith(seed, false) }

func drawTemporaryWith(seed uint64, analytic bool) scenario {
	begin := func(d *drawer) {
		if d.drawSingle(); d.pipeline.endless || d.pipeline.tied {
			panic(undetermined("the input must end, and have one right result"))
		}
		d.relational, d.analytic = seed%4 == 1, analytic
	}
	complete := drawWith
	if seed%8 == 2 && !analytic {
		complete = drawTimes
	}
	for attempt := seed; ; attempt += 1 << 32 {
		s := complete(attempt, begin)
		s.history = slices.DeleteFunc(s.history, func(e event) bool { return count[arrive](history{e})+count[budget](history{e}) == 0 })
		if s.history = append(s.history, temporaryRun{abortEvery: []int64{0, 2, 3}[seed%3]}); s.isValid() && s.readsAllLateRows() {
			return s
		}
	}
}

// readsAllLateRows reports whether each late row has a reader. A run that keeps no log stops at any other.
func (s scenario) readsAllLateRows() bool {
	m := s.model(len(s.history))
	return !slices.ContainsFunc(s.pipeline.nodes, func(n node) bool {
		for port, r := range m[n.name].ports {
			isRead := slices.ContainsFunc(s.pipeline.sinks, func(k sink) bool { return k.from == n.name+"."+port })
			if m[n.name].late > 0 && len(r.rows) > 0 && !isRead {
				return true
			}
		}
		return false
	})
}

// temporaryRun is the only run of its history.
type temporaryRun struct{ abortEvery int64 }

func (r temporaryRun) String() string {
	return fmt.Sprintf("a worker without --data reads all input, and aborts one epoch in %d", r.abortEvery)
}

func (r temporaryRun) play(w *world) {
	w.tune = func(o *engine.Options) { o.Services, o.Cluster = r, &aborting{Cluster: o.Cluster, every: r.abortEvery} }
	w.catchUp()
	m := w.model(w.played)
	for _, s := range w.current().sinks {
		if got, want := len(s.messages(w)), len(m[w.pipeline.sink(s.name).from].rows); got != want {
			violated("a sink gets drafts", "%s has %d records for %d rows", s.name, got, want)
		}
	}
}

// Extend implements engine.Services.
func (temporaryRun) Extend(env connectors.Env) connectors.Env {
	return env.WithService(connectors.TemporaryLog{})
}

// aborting fails every so many epochs just before their commit, or none if that is 0.
type aborting struct {
	client.Cluster
	every  int64
	epochs atomic.Int64
}

// due gives up after a while, because a run with an outbox ends only with two commits in a row.
func (a *aborting) due() bool {
	n := a.epochs.Add(1)
	return a.every > 0 && n%a.every == 0 && n <= 40
}

func (a *aborting) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if _, commits := req.(*kmsg.TxnOffsetCommitRequest); commits && a.due() {
		failed := []kmsg.TxnOffsetCommitResponseTopicPartition{{ErrorCode: kerr.TransactionAbortable.Code}}
		return &kmsg.TxnOffsetCommitResponse{Topics: []kmsg.TxnOffsetCommitResponseTopic{{Partitions: failed}}}, nil
	}
	return a.Cluster.Request(ctx, req)
}
