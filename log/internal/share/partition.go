package share

import (
	"container/list"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/mailbox"
)

const (
	// The pause after a failed load or save doubles between these.
	minRetry, maxRetry = 10 * time.Millisecond, time.Second
	// reportInterval is the least time between a partition's log lines of one kind.
	reportInterval = 10 * time.Second
)

// errUnused ends a partition that no session needs.
var errUnused = errors.New("the share state is not in use")

// Log is a partition during one leadership of this node. Equal values mean the same leadership.
type Log interface {
	Topic() string
	LeaderEpoch() int32
	LogStart() int64
	// Resigned is closed when the leadership ends.
	Resigned() <-chan struct{}
	// Initial returns the offset at which a group without a position begins. A Lookback counts from asked.
	Initial(ctx context.Context, s Settings, asked time.Time) (int64, error)
	// EpochEnd returns the offset up to which the log is that of a leader epoch, or its end if epoch is -1.
	EpochEnd(epoch int32) int64
}

// partition runs a machine. Requests step it under mu, and one goroutine loads and saves it. That
// ends with the leadership, with a refusal, or when everything is saved and no Handle is left.
type partition struct {
	manager *Manager
	key     Key
	log     Log
	work    chan struct{} // wakes the goroutine
	reading chan struct{} // semaphore, so that two fetches do not read the same records

	// asked is when the goroutine first looked back for the position of the state askedID. The
	// partition then stays loaded until that is saved, so an outage of the tier skips no records.
	asked   time.Time
	askedID uint64

	mu       sync.Mutex
	machine  machine
	handles  int
	err      error           // why the partition has ended
	progress context.Context // ends with the next commit, or with the partition
	advance  context.CancelFunc
	line     list.List // of Waker: the fetches that wait
	timer    *time.Timer
	timerAt  time.Duration // 0 unless the timer is set
	reportAt time.Duration // no casualties are logged before
}

func newPartition(m *Manager, k Key, log Log, s Settings) *partition {
	p := &partition{manager: m, key: k, log: log, work: make(chan struct{}, 1), reading: make(chan struct{}, 1), machine: machine{settings: s}}
	p.progress, p.advance = context.WithCancel(context.Background())
	return p
}

// run loads the state and keeps it saved. It returns why it has stopped.
func (p *partition) run(ctx context.Context) error {
	err := p.retry(ctx, p.load)
	for err == nil {
		if err = p.retry(ctx, p.save); err != nil {
			break
		}
		if p.manager.unloadIf(p, func() bool { return !p.machine.dirty }) {
			return errUnused
		}
		select {
		case <-p.work:
		case <-p.log.Resigned():
		case <-ctx.Done():
		}
	}
	return err
}

// retry repeats a load or save until its outcome is known.
func (p *partition) retry(ctx context.Context, attempt func(context.Context) error) error {
	began, warned := time.Now(), false
	for pause := minRetry; ctx.Err() == nil && !wait.Ready(p.log.Resigned()); pause = min(2*pause, maxRetry) {
		err := attempt(ctx)
		if err == nil || isRefusal(err) {
			return err
		}
		if p.manager.unloadIf(p, func() bool { return p.machine.committed == 0 && p.asked.IsZero() }) {
			return errUnused
		}
		if !warned && time.Since(began) > reportInterval {
			warned = true
			p.warn("cannot load or save a share group's state, so its consumers wait: check the cluster's health", "error", err)
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
	return ErrFenced
}

func (p *partition) load(ctx context.Context) error {
	s, err := p.manager.store.Load(ctx, p.key, p.log.LeaderEpoch())
	if err != nil {
		return err
	}
	switch s.Next {
	case FromStart:
		s.Next, s.NextEpoch = p.log.LogStart(), -1
	case Unset:
		p.mu.Lock()
		settings := p.machine.settings
		p.mu.Unlock()
		if settings.Lookback > 0 && (p.asked.IsZero() || p.askedID != s.ID) {
			p.asked, p.askedID = time.Now(), s.ID
		}
		if s.Next, err = p.log.Initial(ctx, settings, p.asked); err != nil {
			return err
		}
		s.NextEpoch = -1
	}
	end := p.log.EpochEnd(s.NextEpoch)
	return p.step(func(m *machine) { m.load(s, end) })
}

func (p *partition) save(ctx context.Context) error {
	p.mu.Lock()
	s, due := p.machine.save(p.log.LeaderEpoch())
	p.mu.Unlock()
	if !due {
		return nil
	}
	err := p.manager.store.Save(ctx, p.key, s)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.machine.saved(err)
	if err == nil {
		p.advance()
		p.progress, p.advance = context.WithCancel(context.Background())
	}
	return err
}

// end fails all present and future requests with err.
func (p *partition) end(err error) {
	p.mu.Lock()
	p.err = err
	p.advance()
	p.wakeFirst()
	p.setTimer(0)
	last := p.machine
	p.machine.runs = nil
	p.mu.Unlock()
	p.report(last.discarded, last.lost)
}

// step gives the machine an input and does what follows from it, unless the partition has ended.
func (p *partition) step(input func(*machine)) error {
	p.mu.Lock()
	if p.err != nil {
		defer p.mu.Unlock()
		return p.err
	}
	m := &p.machine
	wasFull := m.room() == 0
	input(m)
	if m.dirty || p.handles == 0 {
		mailbox.Notify(p.work)
	}
	if m.counts.Released+m.counts.Expired > 0 || wasFull && m.room() > 0 {
		p.wakeFirst()
	}
	counts := m.counts
	m.counts = Counts{}
	p.wakeAt(m.nextDeadline())
	discarded, lost := p.dueCasualties()
	p.mu.Unlock()
	p.manager.count(counts)
	p.report(discarded, lost)
	return nil
}

// wakeFirst wakes the fetch that has waited longest. It wakes the next when it leaves. Requires mu.
func (p *partition) wakeFirst() {
	if first := p.line.Front(); first != nil {
		first.Value.(Waker).Wake()
	}
}

// wakeAt makes the timer fire no later than at, unless that is 0. Requires mu.
func (p *partition) wakeAt(at time.Duration) {
	if at != 0 && (p.timerAt == 0 || at < p.timerAt) {
		p.setTimer(at)
	}
}

// setTimer replaces the timer. It belongs to no lock, so a stale one does no harm. Requires mu.
func (p *partition) setTimer(at time.Duration) {
	if p.timer != nil {
		p.timer.Stop()
	}
	p.timerAt = at
	if at != 0 {
		p.timer = time.AfterFunc(at-p.manager.now(), p.tick)
	}
}

func (p *partition) tick() {
	_ = p.step(func(m *machine) {
		p.timerAt = 0
		m.expire(p.manager.now())
	})
}

// dueCasualties takes what is to be logged now. Requires mu.
func (p *partition) dueCasualties() (discarded, lost casualties) {
	switch m := &p.machine; {
	case m.discarded.count+m.lost.count == 0:
	case p.manager.now() < p.reportAt:
		p.wakeAt(p.reportAt)
	default:
		p.reportAt = p.manager.now() + reportInterval
		discarded, m.discarded = m.discarded, discarded
		lost, m.lost = m.lost, lost
	}
	return discarded, lost
}

func (p *partition) report(discarded, lost casualties) {
	if c := discarded; c.count > 0 {
		p.warn("a share group has discarded records that reached share.delivery.count.limit: they are still in the topic",
			"records", c.count, "first_offset", c.first, "last_offset", c.last)
	}
	if c := lost; c.count > 0 {
		p.warn("a share group has lost records that left the log before it had finished them: check the topic's retention",
			"records", c.count, "first_offset", c.first, "last_offset", c.last)
	}
}

func (p *partition) warn(text string, args ...any) {
	p.manager.logger.With("group", p.key.Group, "topic", p.log.Topic(), "partition", p.key.Partition).Warn(text, args...)
}

// Commit is a save that somebody waits for. The zero value has succeeded.
type Commit struct {
	p      *partition
	ticket ticket
}

// Pending returns nil and the outcome, if that is known. Otherwise ask again when the context has ended.
func (c Commit) Pending() (context.Context, error) {
	if c.p == nil {
		return nil, nil
	}
	c.p.mu.Lock()
	defer c.p.mu.Unlock()
	switch {
	case c.p.machine.durable(c.ticket):
		return nil, nil
	case c.p.err != nil:
		return nil, c.p.err
	}
	return c.p.progress, nil
}

// Wait returns the outcome. After an error, the save may have taken effect or may still do so.
func (c Commit) Wait(ctx context.Context) error {
	for {
		progress, err := c.Pending()
		if progress == nil {
			return err
		}
		select {
		case <-progress.Done():
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
