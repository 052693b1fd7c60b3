package share

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

const (
	modelOffsets = 256
	modelOwners  = 3
)

var errNoAnswer = errors.New("no answer")

// world is a log, a coordinator, and leaders of which all but one are deposed. Their messages
// are delayed, reordered and lost.
type world struct {
	*rand.Rand
	t        *testing.T
	seed     uint64
	settings Settings
	now      time.Duration
	loss     float64

	batches    []Span // those with records for the group
	start, end int64

	epoch   int32
	leaders []*modelLeader
	network []func()

	stored    State
	holder    *modelLeader       // the last to load since the last reset
	confirmed [modelOffsets]bool // finished by a successful acknowledgement since that reset
}

// modelLeader is a machine beside what it should be, with an entry for each offset.
type modelLeader struct {
	machine
	epoch    int32
	ready    ticket
	inFlight int
	want     [modelOffsets]modelRecord
	waiting  []modelAck
}

type modelRecord struct {
	owner    owner
	deadline time.Duration
	failures int16
	finished bool
}

type modelAck struct {
	ticket   ticket
	finishes []int64
	deposed  bool
}

// TestModel checks the machine's invariants through random histories. When the faults end, the
// group must finish the log.
func TestModel(t *testing.T) {
	for seed := range testseed.Range(testseed.Size(50, 500)) {
		w := &world{Rand: rand.New(rand.NewPCG(seed, 0)), t: t, seed: seed, loss: 0.15, stored: State{ID: 1}}
		w.settings = Settings{LockDuration: 30, DeliveryLimit: int16(2 + w.IntN(4)), MaxLocks: 3 + w.IntN(30), Renew: true}
		for range 800 {
			w.step()
		}
		w.finish()
	}
}

func (w *world) check(ok bool, format string, args ...any) {
	if !ok {
		w.t.Fatalf("seed %d: %s", w.seed, fmt.Sprintf(format, args...))
	}
}

func (w *world) step() {
	switch n := w.IntN(200); {
	case n < 70:
		w.deliver()
	case n < 85:
		w.produce()
	case n < 95:
		w.now += time.Duration(w.IntN(20))
	case n < 97:
		w.epoch++
		w.load(w.epoch)
	case n < 99:
		w.load(w.epoch - w.Int32N(2))
	case n < 100:
		w.stored, w.holder = w.stored.Reset(w.stored.ID+1, w.Int64N(w.end+1)), nil
		clear(w.confirmed[:])
	case n < 102: // retention
		w.start = min(w.start+w.Int64N(12), w.end)
	case n < 104 && len(w.batches) > 0: // compaction
		i := w.IntN(len(w.batches))
		w.batches = slices.Delete(w.batches, i, i+1)
	case len(w.leaders) > 0:
		w.stepLeader(w.leaders[w.IntN(len(w.leaders))], owner(1+w.IntN(modelOwners)))
	case len(w.network) == 0:
		w.load(w.epoch)
	}
}

func (w *world) stepLeader(l *modelLeader, o owner) {
	switch n := w.IntN(100); {
	case n < 40:
		w.fetch(l, o)
	case n < 88:
		w.acknowledge(l, o, w.randomAcks(l, o))
	case n < 95:
		l.expire(w.now)
		w.expire(l)
	case n < 99:
		l.release(o)
		w.failIf(l, func(r *modelRecord) bool { return r.owner == o })
	default:
		w.crash(l)
		return
	}
	w.save(l)
}

func (w *world) finish() {
	w.loss = 0
	w.settle()
	for _, l := range w.leaders {
		w.check(len(l.waiting) == 0, "an acknowledgement is never answered")
	}
	w.load(w.epoch)
	w.settle()
	for i := 0; w.stored.Lag(w.start, w.end) > 0; i++ {
		w.check(i < modelOffsets, "the group is stuck at %+v", w.stored)
		for _, r := range w.fetch(w.holder, 1) {
			w.acknowledge(w.holder, 1, []Ack{{r.First, r.Last, []int8{Accept}}})
		}
		w.save(w.holder)
		w.settle()
	}
}

func (w *world) produce() {
	if to := w.end + 1 + w.Int64N(6); to < modelOffsets {
		if w.IntN(5) > 0 { // otherwise markers or aborted records
			w.batches = append(w.batches, Span{w.end, to})
		}
		w.end = to
	}
}

func (w *world) inLog(offset int64) bool {
	return offset >= w.start && slices.ContainsFunc(w.batches, func(b Span) bool { return b.From <= offset && offset < b.To })
}

func (w *world) crash(l *modelLeader) {
	w.leaders = slices.DeleteFunc(w.leaders, func(other *modelLeader) bool { return other == l })
}

// call sends a request to the coordinator. One that times out may still arrive.
func (w *world) call(serve func() error, answer func(error)) {
	send := func(f func()) { w.network = append(w.network, f) }
	if w.Float64() >= w.loss {
		send(func() {
			err := serve()
			send(func() { answer(err) })
		})
		return
	}
	if send(func() { answer(errNoAnswer) }); w.IntN(2) == 0 {
		send(func() { _ = serve() })
	}
}

func (w *world) deliver() {
	if len(w.network) > 0 {
		i := w.IntN(len(w.network))
		f := w.network[i]
		w.network = slices.Delete(w.network, i, i+1)
		f()
	}
}

func (w *world) settle() {
	for len(w.network) > 0 {
		w.deliver()
	}
}

func (w *world) load(epoch int32) {
	l := &modelLeader{machine: machine{settings: w.settings}, epoch: epoch}
	var s State
	w.call(func() (err error) {
		if s, err = w.stored.Claim(epoch); err == nil {
			w.check(w.holder == nil || epoch >= w.holder.epoch, "epoch %d has displaced its successor", epoch)
			w.stored, w.holder = s, l
		}
		return err
	}, func(err error) {
		if err == nil {
			l.load(s, w.end)
			l.want, l.ready = recordsOf(s), l.sync()
			w.leaders = append(w.leaders, l)
			w.save(l)
		}
	})
}

func recordsOf(s State) (records [modelOffsets]modelRecord) {
	for offset := range s.Next {
		records[offset].finished = true
	}
	for _, r := range s.Runs {
		for offset := r.First; offset <= r.Last; offset++ {
			records[offset] = modelRecord{failures: r.Deliveries}
		}
	}
	return records
}

func (w *world) save(l *modelLeader) {
	s, due := l.save(l.epoch)
	if !due {
		return
	}
	l.inFlight++
	w.check(l.inFlight == 1, "two saves are in flight")
	w.check(s.Lag(0, s.Next) <= int64(w.settings.MaxLocks), "too many are unfinished: %v", s.Runs)
	for offset, got := range recordsOf(s) {
		if want := l.want[offset]; got.finished != want.finished {
			w.check(got.finished && !w.inLog(int64(offset)), "offset %d is saved as finished: %v", offset, got.finished)
		} else if !got.finished {
			w.check(got.failures == want.failures, "offset %d is saved with %d attempts, not %d", offset, got.failures, want.failures)
		}
	}
	w.call(func() error {
		err := w.stored.Accept(s)
		if err == nil {
			w.check(l == w.holder, "a deposed leader has saved")
			w.stored = s
			w.checkConfirmed()
		}
		return err
	}, func(err error) { w.saved(l, err) })
}

func (w *world) saved(l *modelLeader, err error) {
	if isRefusal(err) || !slices.Contains(w.leaders, l) {
		w.crash(l)
		return
	}
	l.inFlight--
	l.saved(err)
	for ; len(l.waiting) > 0 && l.durable(l.waiting[0].ticket); l.waiting = l.waiting[1:] {
		w.check(!l.waiting[0].deposed, "an acknowledgement has succeeded on a deposed leader")
		for _, offset := range l.waiting[0].finishes {
			w.confirmed[offset] = w.confirmed[offset] || l.loaded.ID == w.stored.ID
		}
	}
	w.checkConfirmed()
	w.save(l)
}

func (w *world) checkConfirmed() {
	for offset, r := range recordsOf(w.stored) {
		if w.confirmed[offset] {
			w.check(r.finished, "offset %d was acknowledged, but is stored as unfinished", offset)
		}
	}
}

func (w *world) fetch(l *modelLeader, o owner) []Run {
	if !l.durable(l.ready) {
		return nil
	}
	l.trim(w.start)
	b := Budget{Records: 1 + w.Int64N(8), Exact: w.IntN(2) == 0}
	span, ok := l.wanted(o, b.Records)
	if !ok || span.From >= w.end {
		return nil
	}
	wasDirty, lost := l.dirty, l.counts.Lost
	got := l.acquire(o, w.read(span.From), &b, w.now)
	w.check(len(got) == 0 || l.dirty == wasDirty || l.counts.Lost > lost, "acquiring has asked for a save")
	w.check(!b.Exact || b.Records >= 0, "%v exceeds the budget", got)
	for _, run := range got {
		w.check(run.Deliveries < max(2, w.settings.DeliveryLimit-1) || len(got) == 1 && run.count() == 1, "a last attempt has company: %v", got)
		for offset := run.First; offset <= run.Last; offset++ {
			r := &l.want[offset]
			w.check(r.owner == 0, "offset %d has two owners", offset)
			w.check(!r.finished && w.inLog(offset) && (l != w.holder || !w.confirmed[offset]), "offset %d is finished, but delivered", offset)
			w.check(run.Deliveries == r.failures+1, "offset %d has delivery count %d after %d attempts", offset, run.Deliveries, r.failures)
			r.owner, r.deadline = o, w.now+w.settings.LockDuration
		}
	}
	return got
}

func (w *world) read(from int64) Stretch {
	s := Stretch{Span: Span{from, min(from+1+w.Int64N(20), w.end)}}
	for _, b := range w.batches {
		if b.To > s.From && b.From < s.To {
			s.Batches, s.To = append(s.Batches, b), max(s.To, b.To)
		}
	}
	return s
}

// randomAcks covers some of the records of o, and rarely another offset.
func (w *world) randomAcks(l *modelLeader, o owner) (acks []Ack) {
	stray := w.Int64N(3 * modelOffsets)
	for offset := range w.end {
		if offset != stray && (l.want[offset].owner != o || w.IntN(4) == 0) {
			continue
		}
		kind := []int8{Accept, Accept, Release, Release, Release, Reject, Renew}[w.IntN(7)]
		if i := len(acks) - 1; i >= 0 && acks[i].Last == offset-1 {
			acks[i].Last, acks[i].Types = offset, append(acks[i].Types, kind)
		} else {
			acks = append(acks, Ack{offset, offset, []int8{kind}})
		}
	}
	for i := range acks {
		if w.IntN(2) == 0 {
			acks[i].Types = acks[i].Types[:1]
		}
	}
	return acks
}

func (w *world) acknowledge(l *modelLeader, o owner, acks []Ack) {
	if len(acks) == 0 {
		return
	}
	w.expire(l)
	after, valid, pending := l.want, true, modelAck{deposed: l != w.holder}
	for _, a := range acks {
		for offset := a.First; offset <= a.Last; offset++ {
			r := &after[offset]
			valid = valid && r.owner == o
			switch a.Types[int(offset-a.First)%len(a.Types)] {
			case Release:
				w.fail(r)
			case Renew:
				r.deadline = w.now + w.settings.LockDuration
			default:
				*r, pending.finishes = modelRecord{finished: true}, append(pending.finishes, offset)
			}
		}
	}
	var err error
	pending.ticket, err = l.acknowledge(o, acks, w.now)
	if w.check(valid == (err == nil), "acknowledging %v returns %v", acks, err); valid {
		l.want, l.waiting = after, append(l.waiting, pending)
	}
}

func (w *world) expire(l *modelLeader) {
	w.failIf(l, func(r *modelRecord) bool { return r.deadline <= w.now })
}

func (w *world) failIf(l *modelLeader, due func(*modelRecord) bool) {
	for offset := range l.want {
		if r := &l.want[offset]; r.owner != 0 && due(r) {
			w.fail(r)
		}
	}
}

func (w *world) fail(r *modelRecord) {
	*r = modelRecord{failures: r.failures + 1, finished: r.failures+1 >= w.settings.DeliveryLimit}
}
