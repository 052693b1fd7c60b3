package commit

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
)

var errFault = errors.New("the fault of this test")

// faultyLog ends the next transaction with answer, after committing it only if commits is set.
type faultyLog struct {
	MemoryLog
	answer  error
	commits bool
	lastID  string
}

func (l *faultyLog) Commit(ctx context.Context, g client.GroupMeta, offsets map[client.TopicPartition]client.Committed) (err error) {
	if err, l.answer = l.answer, nil; err != nil && !l.commits {
		return err
	}
	for _, only := range offsets {
		l.lastID = only.Metadata
	}
	return errors.Join(err, l.MemoryLog.Commit(ctx, g, offsets))
}

// rig is a committer with a log in memory. It is also the state and a staged sink, and notes their calls.
type rig struct {
	connectors.StagedSink
	t     *testing.T
	c     *Committer
	log   faultyLog
	fails string // the sink's call that fails once
	calls []string
}

func newRig(t *testing.T, further ...Participant) *rig {
	r := &rig{t: t}
	g := &dsl.Graph{Name: "p"}
	sink := &dsl.Node{Name: "out", Kind: dsl.Sink, Sink: &connectors.SinkPlan{
		Staged: func(connectors.Env) (connectors.StagedSink, error) { return r, nil },
	}}
	sinks, err := dataflow.OpenSinks(&dsl.Graph{Nodes: []*dsl.Node{sink}}, func(*dsl.Node) connectors.Env { return connectors.Env{} })
	r.must(err)
	p := plan.New(g)
	env := Env{
		Txn: NewTransaction(p, time.Second), Last: committed.NewEpoch(p), State: r,
		Group: func() client.GroupMeta { return client.GroupMeta{} }, Progress: monitor.NewProgress(g, slog.New(slog.DiscardHandler)),
	}
	_, err = env.Last.Load(committed.NewRecorded())
	r.must(err)
	env.Txn.Log = &r.log
	r.c = New(env, append([]Participant{&Sinks{All: sinks, Last: env.Last}}, further...)...)
	return r
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) note(call string, handle []byte) error {
	if r.calls = append(r.calls, call+string(handle)); call != r.fails {
		return nil
	}
	r.fails = ""
	return errFault
}

func (r *rig) Prepare(_ context.Context, epoch uint64) ([]byte, error) {
	return fmt.Append(nil, epoch), r.note("prepare", nil)
}
func (r *rig) Commit(_ context.Context, handle []byte) error { return r.note("publish", handle) }
func (r *rig) Recover(_ context.Context, last []byte) error  { return r.note("recover", last) }
func (r *rig) Abort()                                        { r.calls = append(r.calls, "undo") }
func (r *rig) Finalize(keep bool) {
	r.calls = append(r.calls, map[bool]string{true: "keep", false: "discard"}[keep])
}

// commit writes one changelog record, and commits it.
func (r *rig) commit(kind Kind) error {
	r.must(r.c.Txn.NewWriter(r.t.Context()).Append(r.c.Txn.changelog, 0, 0, []byte("key"), []byte("value")))
	return r.c.Commit(r.t.Context(), Epoch{Kind: kind})
}

func (r *rig) resolve() {
	owned, err := r.c.Resolve(r.t.Context(), func(ctx context.Context, inDoubt bool) (string, bool) {
		if inDoubt {
			r.calls = append(r.calls, "ask")
		}
		return r.log.lastID, r.log.Abort(ctx) == nil
	})
	if r.must(err); !owned {
		r.calls = append(r.calls, "take-over")
	} else if n := r.c.Txn.Written(); n > 0 {
		r.t.Errorf("the next epoch begins with %d bytes", n)
	}
}

// expect checks the calls so far, and how many changelog records have committed.
func (r *rig) expect(calls string, records int) {
	r.t.Helper()
	found := 0
	r.must(r.log.Read(r.c.Txn.changelog, func(int32, []byte, []byte) error { found++; return nil }))
	if got := strings.Join(r.calls, " "); got != calls || found != records {
		r.t.Errorf("%q and %d records, want %q and %d", got, found, calls, records)
	}
}

func TestEachKindAgainstEachFailure(t *testing.T) {
	for name, c := range map[string]struct {
		log              faultyLog
		sink             string
		calls, stateOnly string
		epoch            int // the log's last
	}{
		"the log refuses": {
			log:   faultyLog{answer: errFault},
			calls: "prepare undo recover", stateOnly: "prepare undo recover",
		},
		"in doubt, and aborted": {
			log:   faultyLog{answer: inDoubtError{errFault}},
			calls: "prepare ask undo recover", stateOnly: "prepare undo recover",
		},
		"in doubt, and committed": {
			log: faultyLog{answer: inDoubtError{errFault}, commits: true}, epoch: 1,
			calls: "prepare ask keep publish1", stateOnly: "prepare take-over",
		},
		"the sink cannot prepare": {
			sink:  "prepare",
			calls: "prepare undo recover", stateOnly: "prepare undo recover",
		},
		"the sink cannot publish": {
			sink: "publish", epoch: 1,
			calls: "prepare publish1 keep undo recover1", stateOnly: "prepare publish1 undo recover1",
		},
	} {
		for kind, calls := range []string{Tasks: c.calls, SinksOnly: c.calls, StateOnly: c.stateOnly} {
			t.Run(fmt.Sprint(name, "/kind=", kind), func(t *testing.T) {
				r := newRig(t)
				r.log, r.fails = c.log, c.sink
				if err := r.commit(Kind(kind)); !errors.Is(err, errFault) {
					t.Fatalf("Commit returned %v", err)
				}
				r.resolve()
				if r.expect(calls, c.epoch); strings.HasSuffix(calls, "take-over") {
					return
				}
				r.must(r.commit(Kind(kind)))
				r.expect(fmt.Sprint(calls, " prepare publish", c.epoch+1), c.epoch+1)
			})
		}
	}
}

func TestAnAnnouncedEpochKeepsNoLaterChanges(t *testing.T) {
	r := newRig(t)
	r.must(r.commit(Tasks))
	r.c.Announce(dataflow.NewEpoch(1))
	r.must(r.commit(SinksOnly))
	r.resolve()
	r.expect("prepare publish1 prepare publish2 undo recover2", 2)
}

func TestDeliveriesDoNotAnnounceTheTasksEpoch(t *testing.T) {
	r := newRig(t)
	r.must(r.commit(Tasks))
	r.must(r.commit(SinksOnly))
	r.resolve()
	r.expect("prepare publish1 prepare publish2 keep undo recover2", 2)
}

func TestATentativeEpochKeepsNoState(t *testing.T) {
	r := newRig(t)
	r.c.Tentative, r.log = true, faultyLog{answer: inDoubtError{errFault}, commits: true}
	_ = r.commit(Tasks)
	r.resolve()
	r.expect("prepare ask discard publish1", 1)
}

// A successor continues with the same epoch numbers.
func TestASuccessorsCommitResolvesNoDoubt(t *testing.T) {
	r, successor := newRig(t), newRig(t)
	successor.c.Attempt++
	r.must(successor.commit(Tasks))
	r.log = faultyLog{answer: inDoubtError{errFault}, lastID: successor.log.lastID}
	_ = r.commit(Tasks)
	r.resolve()
	r.expect("prepare ask take-over", 0)
}

// waiting is due until it has heard of a commit.
type waiting struct {
	NopParticipant
	heard bool
}

func (w *waiting) Due() bool { return !w.heard }

func (w *waiting) Committed(context.Context, *Epoch) error {
	w.heard = true
	return nil
}

func TestAParticipantHearsOfACommitAlthoughASinkFails(t *testing.T) {
	r := newRig(t, &waiting{})
	if r.fails = "publish"; !r.c.HasChanges(&dataflow.Acks{}) {
		t.Error("an empty epoch would not commit for the participant")
	}
	if err := r.commit(Tasks); err == nil || r.c.Due() {
		t.Errorf("Commit returned %v, and Due %t", err, r.c.Due())
	}
}

func TestLargeStateTakesSeveralEpochs(t *testing.T) {
	r := newRig(t)
	r.c.Txn.limits = newEpochLimits(time.Second, 2000)
	put := r.c.StateWriter(t.Context())
	for range 3 {
		r.must(put(0, []byte("key"), make([]byte, 1000)))
	}
	r.must(r.c.CommitState(t.Context()))
	r.expect("prepare publish1 prepare publish2", 3)
}
