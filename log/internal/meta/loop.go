package meta

import (
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/log/internal/core"
)

// tickInterval is one raft tick. An election starts after one to two seconds of silence.
const tickInterval = 100 * time.Millisecond

// maxQueued bounds the proposals waiting for the loop, and matches the driver's limits.
// If concurrent callers exceed it, the shard blocks on the loop. That cannot deadlock,
// because the loop never waits for a shard.
const maxQueued = 1024

// loop is the goroutine that owns a Member: it feeds it ticks and proposals and carries
// out its effects.
type loop struct {
	member       *Member
	log          *PebbleLog
	meta         *Meta
	logger       *slog.Logger
	proposals    chan proposal
	stop         chan struct{}
	once         sync.Once
	ended        chan struct{} // closed when run has returned
	failed       chan struct{} // closed when failure is set
	failure      error         // once set, every proposal is rejected
	becameLeader chan struct{} // closed when this member first becomes leader
	quorum       atomic.Pointer[Quorum]

	// Owned by run: callbacks of proposals in the log, by token.
	waiting map[core.Token]func(core.Done)
}

// proposal is a queued controller proposal and its callback.
type proposal struct {
	core.Propose
	done func(core.Done)
}

func (l *loop) run() {
	defer close(l.ended)
	ticker := time.NewTicker(tickInterval)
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
			// Batch all queued proposals into the same write.
			for range len(l.proposals) {
				l.propose(<-l.proposals)
			}
		case <-ticker.C:
			l.member.Tick()
		case <-l.stop:
			return
		}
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
	if n := len(effects.Messages); n > 0 {
		return fmt.Errorf("raft has %d messages for a quorum of one", n)
	}
	l.publishQuorum()
	if effects.Image != nil {
		if err := checkLevel(effects.Image); err != nil {
			return err
		}
		l.meta.install(effects.Image)
	}
	for _, d := range effects.Done {
		l.waiting[d.Token](d)
		delete(l.waiting, d.Token)
	}
	if effects.Resign {
		l.meta.handle.Deliver(Resign{})
	}
	if effects.Lead != nil {
		l.logger.Debug("leads the metadata quorum", "generation", effects.Lead.Generation, "index", effects.Lead.Image.Index())
		l.meta.handle.Deliver(*effects.Lead)
		if effects.Lead.Generation == 1 {
			close(l.becameLeader)
		}
	}
	return nil
}

// checkLevel rejects a feature level that this program does not support.
func checkLevel(im *Image) error {
	level := im.Feature(FeatureVersion)
	if _, known := LevelOf(level); !known {
		return fmt.Errorf("%w: the cluster is finalized at %s %d, this program knows %d at most: start a newer millrace",
			ErrUnknownRecord, FeatureVersion, level, LatestLevel())
	}
	return nil
}

// fail stops the member permanently after an error.
func (l *loop) fail(err error) {
	l.failure = err
	close(l.failed)
	l.logger.Error("metadata failed; the node must stop", "error", err)
	for token, done := range l.waiting {
		// Their order does not matter: each ends the controller's generation.
		done(core.Done{Token: token, Err: err})
	}
	if l.meta.opts.Fatal != nil {
		l.meta.opts.Fatal(err)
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
	l.once.Do(func() { close(l.stop) })
	<-l.ended
}

// controllerHost carries out the duties of the Controller on the driver's shard.
type controllerHost struct{ loop *loop }

func (h controllerHost) Append(core.Append, func(core.Done)) {
	panic("meta: the controller has no log partition")
}

func (h controllerHost) Propose(p core.Propose, done func(core.Done)) {
	h.loop.proposals <- proposal{p, done}
}

func (h controllerHost) Send(core.Send, func(core.Input)) {
	panic("meta: the controller sends nothing")
}
func (h controllerHost) Do(any)      {}
func (h controllerHost) Reset(error) { panic("meta: the controller appends nothing") }
