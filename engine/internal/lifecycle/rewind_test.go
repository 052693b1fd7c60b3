package lifecycle

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log"
)

// TestRewinds holds law 8.
func TestRewinds(t *testing.T) { playSeeds(t, withRewinds(draw), testseed.Size(2, 40)) }

func TestRewindsOfShards(t *testing.T) {
	testseed.Slow(t)
	playSeeds(t, withRewinds(drawShared), 4)
}

// withRewinds adds rewinds to scenarios whose input stays whole, and whose edits do not apply to later rows only.
func withRewinds(draw func(seed uint64) scenario) func(seed uint64) scenario {
	return func(seed uint64) scenario {
		d := &drawer{Rand: rand.New(rand.NewPCG(seed, 1))}
		for d.scenario = draw(d.Uint64()); !d.canRewind(); {
			d.scenario = draw(d.Uint64())
		}
		d.pipeline.maxAhead = d.oneIn(2)
		for range pick(d, 1, 1, 2) {
			at := 1 + d.IntN(len(d.history))
			r := rewind{to: never, catchesUp: d.oneIn(2)}
			if rows := slices.Concat(d.history[:at].pieces()...); len(rows) > 0 && !d.oneIn(4) {
				r.to = pick(d, rows...).time + d.seconds(0, 0, 1)
			}
			if d.oneIn(2) {
				r.killedAt = d.step()
			}
			d.history = slices.Insert(d.history, at, event(r))
			if d.pipeline.workers > 0 && d.oneIn(2) {
				d.drawBlackout(at)
			}
		}
		return d.scenario
	}
}

// drawBlackout kills a fleet just before the rewind at an index. The command drains it if all sinks are topics.
func (d *drawer) drawBlackout(at int) {
	s := scenario{d.pipeline.clone(), slices.Clone(d.history)}
	for i := range s.pipeline.sinks {
		s.pipeline.sinks[i].connector, s.pipeline.sinks[i].suffix = "topic", ""
	}
	r := s.history[at].(rewind)
	r.catchesUp = false
	if s.history = slices.Replace(s.history, at, at+1, event(crash{step: d.step()}), event(r)); s.isValid() {
		d.scenario = s
	}
}

func (s scenario) canRewind() bool {
	h := s.history
	return !s.pipeline.tied && count[edit](h)+count[retentionGap](h)+count[changelogLoss](h)+count[emptyReference](h) == 0
}

// rewind is `millrace pipeline rewind`. A record's timestamp is its event time.
type rewind struct {
	to        int64 // never for earliest
	catchesUp bool  // before and after, so that the rows which are written again are known
	killedAt  int   // the step at which a first attempt is killed; 0 if there is none
}

func (r rewind) String() string {
	text := "the pipeline is rewound to " + timestamp(r.to)
	if r.to == never {
		text = "the pipeline is rewound to its beginning"
	}
	if r.killedAt > 0 {
		text += fmt.Sprintf(", after an attempt that is killed at step %d", r.killedAt)
	}
	if r.catchesUp {
		text += "; it catches up before and after"
	}
	return text
}

// rewindRefusals are the reasons for which a rewind of a drawn pipeline may be refused.
var rewindRefusals = []string{"rewind to earliest", "cannot be read again", "has not run", "its state cannot be rebuilt", "only a new snapshot", "run the pipeline once more", "start those"}

func (r rewind) play(w *world) {
	wake{}.play(w)
	// Only a target that lists its keys loses those that appear and vanish within an epoch.
	exact := r.catchesUp || slices.ContainsFunc(w.current().sinks, func(s sink) bool {
		return w.model(w.played)[w.pipeline.sink(s.name).from].table && (s.connector != "topic" || s.suffix != "")
	})
	if exact {
		w.catchUp()
	}
	before := w.results(w.model(w.played))
	if r.killedAt > 0 {
		_ = r.attempt(w, r.killedAt)
	}
	if err := r.attempt(w, 0); err != nil {
		reasons := rewindRefusals
		if w.pipeline.workers > 1 && r.to != never { // it depends on their timing whether all shards have recorded a point
			reasons = append(slices.Clone(reasons), "no rewind point before that time")
		}
		if !slices.ContainsFunc(reasons, func(reason string) bool { return strings.Contains(err.Error(), reason) }) {
			violated("a rewind fails", "%v", err)
		}
		return
	}
	if w.rewound, w.behind = true, true; exact {
		w.catchUp()
		r.checkWrittenAgain(w, before)
	}
}

// attempt runs the command, and kills it at a step unless that is 0.
func (r rewind) attempt(w *world, killedAt int) error {
	var to time.Time
	if r.to != never {
		to = origin.Add(time.Duration(r.to) * time.Microsecond)
	}
	o, link := w.options(), newLink(w.log.Session(log.SessionOptions{}))
	if _, err := engine.PlanRewind(w.ctx, o, to); err != nil {
		return err
	}
	o = w.options()
	o.Cluster, o.FS, o.StateDir = link, vfstest.NewMem(), "rewind"
	return rewindUntil(w.ctx, o, to, link, killedAt)
}

func rewindUntil(ctx context.Context, o engine.Options, to time.Time, link *link, killedAt int) error {
	return runUntil(ctx, link, killedAt, func(ctx context.Context) error {
		return engine.Rewind(ctx, o, to, engine.PauseInfo{Reason: "rewinding"})
	})
}

// runUntil runs a command, and kills it at a step of its link unless that is 0.
func runUntil(ctx context.Context, link *link, killedAt int, command func(context.Context) error) error {
	link.holdAt(killedAt)
	ctx, cancel := context.WithTimeout(ctx, stallTime)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- command(ctx) }()
	select {
	case err := <-done:
		return err
	case <-link.held():
	}
	link.cut()
	cancel()
	link.release()
	return <-done
}

// checkWrittenAgain checks that the sink of every stream got its rows from the time on once more.
func (r rewind) checkWrittenAgain(w *world, before map[string]bag) {
	if w.pipeline.maxSkew > 0 { // a partition that is ahead can wait with its rows until the others get more
		return
	}
	m := w.model(w.played)
	for name, now := range w.results(m) {
		from := w.pipeline.sink(name).from
		if m[from].table || m[from].guessedTimes || isRejects(from) {
			continue
		}
		earlier := bag{} // a row that is still due can look like one of these
		for _, x := range m[from].rows {
			if x.time < r.to || x.time == r.to && m[from].waits { // a timer at the time is like a window that ends there
				earlier[m[from].show(x.values)]++
			}
		}
		for _, x := range m[from].rows {
			if shown := m[from].show(x.values); earlier[shown] == 0 && before[name][shown] > 0 && now[shown] == before[name][shown] {
				violated("a rewind does not write a row again", "%s got only once\n     %s", name, shown)
			}
		}
	}
}

// checkMarks checks that the records which a rewind's exact marks leave to queries are the rows of want, except
// those that are held back.
func (w *world) checkMarks(name string, r relation, want bag, held int) {
	sinks := w.current().sinks
	s := sinks[slices.IndexFunc(sinks, func(s sink) bool { return s.name == name })]
	if !w.rewound || s.connector != "topic" || s.suffix != "" {
		return
	}
	all := must(outputs.Read(w.ctx, w.client.Cluster(), w.options().Graph.Name))
	marks := all.Sinks[slices.IndexFunc(all.Sinks, func(o outputs.Sink) bool { return o.Topic == s.target })].Rewinds
	if slices.ContainsFunc(marks, func(m outputs.Mark) bool { return m.Inexact }) {
		return
	}
	got := bag{}
	for _, v := range s.rowsExcept(w, r, func(at message, v values) bool {
		return slices.ContainsFunc(marks, func(m outputs.Mark) bool {
			return at.offset < m.Offsets[at.partition] && (m.From == nil || must(time.Parse(time.RFC3339, v[m.Column].(string))).UnixMicro() >= *m.From)
		})
	}) {
		got[r.show(v)]++
	}
	if lacks, surplus := want.minus(got), got.minus(want); len(lacks) > held || len(surplus) > 0 {
		violated("a query after a rewind is wrong", "with the marks %s, %s lacks\n%s\nand should not have\n%s", must(json.Marshal(marks)), s.name, lines(lacks), lines(surplus))
	}
}
