package host

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/log/internal/core"
	"github.com/millrace/millrace/log/internal/mailbox"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/quorum"
	"github.com/millrace/millrace/log/internal/meta/raftlog"
)

// maxQueued bounds the proposals waiting for the loop, and matches the driver's limits.
// If concurrent callers exceed it, the shard blocks on the loop. That cannot deadlock,
// because the loop never waits for a shard.
const maxQueued = 1024

// loop is the goroutine that owns a Member: it feeds it ticks, messages and proposals and
// carries out its effects.
type loop struct {
	member     *quorum.Member
	log        *raftlog.Log
	opts       *Options
	install    func(*meta.Image) // publishes an image
	controller *core.Handle
	logger     *slog.Logger
	history    quorum.History
	transport  *transport // nil on a lone node

	proposals chan proposal
	inbox     chan inbound
	woken     chan struct{}
	tickets   atomic.Uint64 // the latest Barrier's
	resigned  atomic.Bool   // the watchdog has sent the controller a Resign
	opened    atomic.Bool   // Open has returned
	closing   atomic.Bool

	view    atomic.Pointer[view]
	changed signal
	stalled atomic.Bool // see watchdog

	stop       chan struct{}
	goroutines sync.WaitGroup
	failed     chan struct{} // closed when failure is set
	failure    error         // once set, every proposal is rejected

	// Owned by run.
	waiting        map[core.Token]func(core.Done) // callbacks of proposals in the log
	ticks          int
	loggedTerm     uint64
	loggedMinority bool
	lastLed        int // the last tick with a known leader
}

// proposal is a queued controller proposal and its callback.
type proposal struct {
	core.Propose
	done func(core.Done)
}

func newLoop(o *Options, install func(*meta.Image), member *quorum.Member, log *raftlog.Log, history quorum.History) *loop {
	l := &loop{member: member, log: log, opts: o, install: install, logger: o.Logger, history: history,
		proposals: make(chan proposal, maxQueued), woken: make(chan struct{}, 1),
		stop: make(chan struct{}), failed: make(chan struct{}), waiting: map[core.Token]func(core.Done){}}
	if o.Peers != nil {
		l.inbox = make(chan inbound, maxQueued)
		l.transport = &transport{self: o.Directory.RaftID(), history: history, view: l.view.Load, inbox: l.inbox,
			peers: o.Peers, witness: log.Witness(), logger: o.Logger, links: map[uint64]*link{}}
	}
	l.publish()
	return l
}

func (l *loop) run() {
	ticker := time.NewTicker(l.opts.tick)
	defer ticker.Stop()
	for {
		if err := l.advance(); err != nil {
			l.fail(err)
			l.rejectAll()
			return
		}
		select {
		case p := <-l.proposals:
			l.propose(p)
		case in := <-l.inbox:
			l.receive(in)
		case <-ticker.C:
			l.tick()
		case <-l.woken:
		case <-l.stop:
			return
		}
		l.collect()
	}
}

// wake makes the loop look at tickets and closing.
func (l *loop) wake() { mailbox.Notify(l.woken) }

// collect gives the member all input that is waiting, so that it shares one write.
func (l *loop) collect() {
	for range len(l.inbox) {
		l.receive(<-l.inbox)
	}
	for range len(l.proposals) {
		l.propose(<-l.proposals)
	}
	if l.resigned.Swap(false) {
		l.member.Renew()
	}
	if l.closing.Load() {
		l.member.HandOver()
	}
	l.member.Confirm(l.tickets.Load())
}

func (l *loop) tick() {
	if l.transport != nil && l.ticks%beaconTicks == 0 {
		l.transport.beacon(l.view.Load(), l.log.Saves())
		l.transport.dropRemoved(l.view.Load())
	}
	l.ticks++
	l.member.Tick()
}

func (l *loop) receive(in inbound) {
	switch {
	case in.refused:
		l.member.Refused(in.from)
	case in.message == nil:
		l.member.Heard(in.from)
	default:
		l.member.Deliver(in.message)
	}
}

func (l *loop) propose(p proposal) {
	if err := l.member.Propose(p.Propose); err != nil {
		p.done(core.Done{Token: p.Token, Err: err})
		return
	}
	l.waiting[p.Token] = p.done
}

func (l *loop) advance() error {
	effects, err := l.member.Advance()
	if err == nil {
		err = l.log.Err() // includes Pebble's background failures
	}
	if err != nil {
		return err
	}
	if effects.Image != nil {
		if err := l.checkImage(effects.Image); err != nil {
			return err
		}
		l.install(effects.Image)
	}
	if l.transport != nil {
		for _, msg := range effects.Messages {
			l.transport.send(l.member.Image(), msg.GetTo(), outbound{l.log.Saves(), msg})
		}
	}
	for _, d := range effects.Done {
		l.waiting[d.Token](d)
		delete(l.waiting, d.Token)
	}
	if effects.Resign {
		l.controller.Deliver(meta.Resign{})
	}
	if effects.Lead != nil {
		l.logger.Debug("leads the metadata quorum", "generation", effects.Lead.Generation, "index", effects.Lead.Image.Index())
		l.controller.Deliver(*effects.Lead)
	}
	l.publish()
	return nil
}

// checkImage rejects an image that this program or this directory must not act on.
func (l *loop) checkImage(im *meta.Image) error {
	if self := im.Roster().ByRaftID(l.opts.Directory.RaftID()); self != nil && l.transport != nil {
		if err := l.history.Check(im.Broker(self.NodeID)); err != nil {
			return err
		}
	}
	return im.CheckLevel()
}

// fail stops the member permanently after an error.
func (l *loop) fail(err error) {
	l.failure = err
	close(l.failed)
	for token, done := range l.waiting {
		// Their order does not matter: each ends the controller's generation.
		done(core.Done{Token: token, Err: err})
	}
	// Open and Close return these, and neither means that the disk has failed.
	if (errors.Is(err, quorum.ErrOldCopy) || err == quorum.ErrForked) && !l.opened.Load() || raftlog.IsDiskFull(err) && l.closing.Load() {
		return
	}
	l.logger.Error("metadata failed; the node must stop", "error", err)
	if l.opts.Fatal != nil {
		l.opts.Fatal(err)
	}
}

// rejectAll fails all further proposals until close.
func (l *loop) rejectAll() {
	for {
		select {
		case p := <-l.proposals:
			p.done(core.Done{Token: p.Token, Err: l.failure})
		case <-l.stop:
			return
		}
	}
}

// close stops the loop and waits for it. The driver is already closed, so no caller
// waits for the remaining proposals.
func (l *loop) close() {
	close(l.stop)
	l.log.StopWaiting()
	l.goroutines.Wait()
	if l.transport != nil {
		l.transport.close()
	}
}
