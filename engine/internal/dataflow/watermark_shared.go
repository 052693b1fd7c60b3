package dataflow

import (
	"context"
	"runtime"
	"sync"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/internal/wait"
)

// sharedTime is the lock around the event time that all splits of an execution share. It also turns the decisions of
// watermark alignment into waits. A method that takes a Progress accepts nil, for a split whose watermark nobody needs.
type sharedTime struct {
	memory func() eventtime.Memory

	mu      sync.Mutex // also guards the Writers of each upstreamPoller
	sources *eventtime.Sources
	turns   map[*eventtime.Progress]chan struct{}
}

// newSharedTime returns the shared time of a builder's execution, with its groups of sources.
func (b *Builder) newSharedTime() *sharedTime {
	p := b.env.Plan
	sources := eventtime.NewSources(p.Graph.Options.StateMemory, p.Graph.Options.MaxSkew, 2*runtime.GOMAXPROCS(0))
	for _, group := range p.TimeSources() {
		var members []eventtime.Settings
		for n := range group {
			members = append(members, timeSettings(p, n))
		}
		sources.AddGroup(members, b.env.Clocks)
	}
	memory := func() eventtime.Memory {
		used, budget := b.env.State.Memory()
		return eventtime.Memory{Used: used, Budget: budget, Queued: b.inboxes.Used.Load(), Spilled: b.spilled.Load()}
	}
	return &sharedTime{memory: memory, sources: sources, turns: map[*eventtime.Progress]chan struct{}{}}
}

// track adds the splits of an execution that has not started.
func (t *sharedTime) track(splits []*splitTask) {
	now := time.Now()
	for _, s := range splits {
		state := eventtime.Behind
		if len(s.awaits) > 0 {
			state = eventtime.Paused
		}
		t.sources.Track(s.time.Split, state, s.outputWatermark(), now)
		if p := s.time.Progress(); p != nil {
			t.turns[p] = s.time.turn
		}
		if s.shared != nil {
			s.shared.progress = t.sources.TrackClosed(s.time.Split, now)
		}
	}
}

// lock returns the sources, which the caller can use until unlock.
func (t *sharedTime) lock() *eventtime.Sources {
	t.mu.Lock()
	return t.sources
}

func (t *sharedTime) unlock() { t.mu.Unlock() }

// admit wakes the splits that alignment lets continue. The caller holds the lock.
func (t *sharedTime) admit() {
	if t.sources.MayAdmit() {
		t.sources.Admit(t.memory(), func(p *eventtime.Progress) { t.turns[p] <- struct{}{} })
	}
}

// update publishes a split's state and watermark.
func (t *sharedTime) update(p *eventtime.Progress, state eventtime.State, watermark int64) {
	if p == nil {
		return
	}
	defer t.unlock()
	t.lock().Update(p, state, watermark, time.Now())
	t.admit()
}

// hear passes on the summaries of the other shards' splits.
func (t *sharedTime) hear(elsewhere map[*dsl.Node]eventtime.Summary) {
	defer t.unlock()
	t.lock().Hear(byName(elsewhere), time.Now())
	t.admit()
}

func byName[V any](bySource map[*dsl.Node]V) map[string]V {
	named := make(map[string]V, len(bySource))
	for n, v := range bySource {
		named[n.Name] = v
	}
	return named
}

// aligns reports whether a split that is ahead must give way now.
func (t *sharedTime) aligns(p *eventtime.Progress) bool {
	if p == nil {
		return false
	}
	defer t.unlock()
	return t.lock().Aligns(t.memory())
}

// idleTarget returns the watermark that an idle split follows.
func (t *sharedTime) idleTarget(p *eventtime.Progress) eventtime.Target {
	if p == nil {
		return eventtime.Target{}
	}
	defer t.unlock()
	return t.lock().IdleTarget(p, time.Now())
}

// endedTarget returns the watermark that a split follows once it has ended.
func (t *sharedTime) endedTarget(p *eventtime.Progress) eventtime.Target {
	if p == nil {
		return eventtime.Target{}
	}
	defer t.unlock()
	return t.lock().EndedTarget(p, t.memory())
}

// askForTurn asks for a turn to deliver a batch, and reports whether the split got one at once. Otherwise the caller
// must call waitForTurn or withdraw. watermark is the split's, before the batch.
func (st *splitTime) askForTurn(watermark int64) bool {
	if st.Progress() == nil {
		return true
	}
	defer st.shared.unlock()
	st.shared.lock().AskForTurn(st.Progress(), watermark, time.Now())
	st.shared.admit()
	return wait.Ready(st.turn)
}

// waitForTurn blocks until the split has its turn. It returns false if ctx ends first.
func (st *splitTime) waitForTurn(ctx context.Context) bool {
	select {
	case <-st.turn:
		return true
	case <-ctx.Done():
		return st.withdraw()
	}
}

// withdraw stops waiting for a turn. It returns true if the turn has come meanwhile.
func (st *splitTime) withdraw() bool {
	defer st.shared.unlock()
	if st.shared.lock().Withdraw(st.Progress()) {
		return false
	}
	<-st.turn
	return true
}

// endTurn returns the split's turn. The caller must then publish the split's state, which passes the turn on.
func (st *splitTime) endTurn() {
	if st.Progress() != nil {
		st.shared.lock().EndTurn(st.Progress())
		st.shared.unlock()
	}
}

// outgrowsOption reports whether state, in a budget larger than options.state_memory, has passed four fifths of that option,
// where it would otherwise spill. Watermark alignment then treats that state as spilled.
func outgrowsOption(state State, option int64) bool {
	used, limit := state.Memory()
	return limit > option && used > option/5*4
}
