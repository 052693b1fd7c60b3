package share

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

var testSettings = Settings{LockDuration: 30 * time.Second, DeliveryLimit: 5, MaxLocks: 2000}

// fixture is a Manager, and also its Store of one state and its endless Log.
type fixture struct {
	*Manager
	t        *testing.T
	epoch    atomic.Int32
	down     atomic.Bool
	tierDown atomic.Bool
	resigned chan struct{}

	storeMu sync.Mutex
	stored  State
}

func onFixture(t *testing.T, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{t: t, resigned: make(chan struct{})}
		f.Manager = NewManager(f, slog.New(slog.DiscardHandler))
		defer f.Close()
		test(f)
	})
}

func (*fixture) Topic() string               { return "jobs" }
func (f *fixture) LeaderEpoch() int32        { return f.epoch.Load() }
func (*fixture) LogStart() int64             { return 0 }
func (f *fixture) Resigned() <-chan struct{} { return f.resigned }
func (*fixture) EpochEnd(epoch int32) int64  { return 100 * int64(epoch+2) }

// Initial looks back in a log that grows by a record a second.
func (f *fixture) Initial(_ context.Context, s Settings, asked time.Time) (int64, error) {
	switch {
	case s.Lookback == 0:
		return 50, nil
	case f.tierDown.Load():
		return 0, errNoAnswer
	}
	return 50 + int64((asked.Sub(f.started)-s.Lookback)/time.Second), nil
}

func (f *fixture) Load(_ context.Context, _ Key, epoch int32) (State, error) {
	return f.update(func(s State) (State, error) { return s.Claim(epoch) })
}

func (f *fixture) Save(_ context.Context, _ Key, next State) error {
	_, err := f.update(func(s State) (State, error) { return next, s.Accept(next) })
	return err
}

func (f *fixture) update(rule func(State) (State, error)) (State, error) {
	if f.down.Load() {
		return State{}, errNoAnswer
	}
	f.storeMu.Lock()
	defer f.storeMu.Unlock()
	s, err := rule(f.stored)
	if err == nil {
		f.stored = s
	}
	return s, err
}

func (f *fixture) is(err, want error) {
	if f.t.Helper(); !errors.Is(err, want) {
		f.t.Fatalf("got %v, want %v", err, want)
	}
}

func (f *fixture) equal(got any, want string) {
	if f.t.Helper(); fmt.Sprint(got) != want {
		f.t.Fatalf("got %v, want %s", got, want)
	}
}

func (f *fixture) join(id string) *Session {
	var inProcess context.Context
	s, err := f.Open(inProcess, Member{ID: id})
	f.is(err, nil)
	_, err = s.Update([]Ref{{}}, nil)
	f.is(err, nil)
	return s
}

// fetch returns the acquired runs, or an error.
func (f *fixture) fetch(s *Session, records int64) any {
	h, err := s.Handle(Ref{}, f, testSettings)
	f.is(err, nil)
	check, _ := h.Check()
	if err := f.await(check); err != nil {
		return err
	}
	got, err := h.Acquire(f.t.Context(), testSettings, &Budget{Records: records}, func(s Span) (Stretch, error) { return Stretch{s, []Span{s}}, nil })
	f.is(err, nil)
	return got
}

func (f *fixture) accept(s *Session, offset int64) error {
	c, err := s.Acknowledge(Ref{}, testSettings, []Ack{{offset, offset, []int8{Accept}}})
	if err != nil {
		return err
	}
	return f.await(c)
}

func (f *fixture) await(c Commit) error {
	ctx, cancel := context.WithTimeout(f.t.Context(), 5*time.Second)
	defer cancel()
	return c.Wait(ctx)
}

func TestLocksOutlastTheCoordinator(t *testing.T) {
	onFixture(t, func(f *fixture) {
		s := f.join("a")
		f.equal(f.fetch(s, 3), "[{0 2 1}]")
		f.down.Store(true)
		f.is(f.accept(s, 0), context.DeadlineExceeded)
		f.equal(f.fetch(f.join("b"), 1), context.DeadlineExceeded.Error())
		f.down.Store(false)
		f.is(f.accept(s, 1), nil)
		time.Sleep(2 * maxIdle)
		f.equal([]int{f.Stats().Sessions, f.Stats().States}, "[0 0]")
		f.equal(f.fetch(f.join("a"), 1), "[{2 2 2}]")
	})
}

func TestLeaderChanges(t *testing.T) {
	onFixture(t, func(f *fixture) {
		s := f.join("a")
		f.equal(f.fetch(s, 2), "[{0 1 1}]")
		f.epoch.Store(1) // the same leader keeps its locks
		f.equal(f.fetch(s, 1), "[{2 2 1}]")
		f.is(f.accept(s, 0), nil)

		_, _ = f.Load(f.t.Context(), Key{}, 2)
		f.is(f.accept(s, 1), ErrFenced)
		f.equal(f.fetch(s, 1), ErrFenced.Error())
		f.epoch.Store(3)
		f.equal(f.fetch(s, 1), "[{1 1 1}]")

		_, _ = f.Load(f.t.Context(), Key{}, 4) // a leader of which this node never hears
		f.epoch.Store(5)
		f.equal(f.fetch(s, 1), ErrFenced.Error())
		f.equal(f.fetch(s, 1), "[{1 1 1}]")
		close(f.resigned)
		synctest.Wait()
		f.is(f.accept(s, 1), ErrFenced)
		f.equal(f.Stats().States, "0")
	})
}

func TestLoadedPositions(t *testing.T) {
	for want, stored := range map[string]State{
		"[{50 52 1}]": {Next: Unset},
		"[{0 2 1}]":   {Next: FromStart},
		// An unclean election has ended epoch 0 at offset 200.
		"[{199 199 2} {200 201 1}]": {Next: 250, Runs: []Run{{199, 210, 1}}},
	} {
		onFixture(t, func(f *fixture) {
			f.stored = stored
			f.epoch.Store(1)
			f.equal(f.fetch(f.join("a"), 3), want)
		})
	}
}

func TestLookbackOutlastsTheTierAndTheMember(t *testing.T) {
	onFixture(t, func(f *fixture) {
		f.stored.Next = Unset
		f.tierDown.Store(true)
		s := f.join("a")
		h, err := s.Handle(Ref{}, f, Settings{Lookback: 25 * time.Second})
		f.is(err, nil)
		h.Check()
		time.Sleep(10 * time.Second)
		s.Close()
		time.Sleep(10 * time.Second)
		f.tierDown.Store(false)
		time.Sleep(10 * time.Second)
		f.equal(f.Stats().States, "0")
		f.equal(f.fetch(f.join("a"), 1), "[{25 25 1}]")
	})
}

func TestLimitsAndRotation(t *testing.T) {
	onFixture(t, func(f *fixture) {
		f.limits = limits{sessions: 1, entries: 2, states: 1}
		s, second := f.join("a"), Ref{Partition: 1}
		_, err := f.Open(f.t.Context(), Member{ID: "b"})
		f.is(err, kerr.ShareSessionLimitReached)
		for i := range 4 {
			refs, _ := s.Update([]Ref{second}, nil)
			f.equal(refs[0].Partition, fmt.Sprint(i%2))
		}
		f.fetch(s, 1)
		_, err = s.Handle(second, f, testSettings)
		f.is(err, kerr.UnknownServerError)
		_, err = s.Update([]Ref{{Partition: 2}}, nil)
		f.is(err, kerr.ShareSessionLimitReached)
		s.Close()
		f.equal(f.fetch(f.join("b"), 1), "[{0 0 2}]")
	})
}

func TestNoAllocationPerRecord(t *testing.T) {
	m, types := &machine{settings: testSettings}, slices.Repeat([]int8{Accept, Reject}, 500)
	allocations := testing.AllocsPerRun(10, func() {
		s, _ := m.wanted(1, 1000)
		m.acquire(1, Stretch{s, []Span{s}}, &Budget{Records: 1000}, 0)
		if _, err := m.acknowledge(1, []Ack{{s.From, s.To - 1, types}}, 0); err != nil {
			t.Fatal(err)
		}
	})
	if allocations > 20 {
		t.Errorf("%v allocations for 1000 records", allocations)
	}
}
