package transport

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/mailbox"
	"github.com/millrace/millrace/log/internal/peer"
	"github.com/millrace/millrace/log/internal/replication"
)

// redialPause is the time between attempts to reach a leader.
const redialPause = 100 * time.Millisecond

// Sink is a partition on a follower. Only Receive may block.
type Sink interface {
	// Fetch returns the fetch to send now under this id, if there is one.
	Fetch(id uint64) (replication.Fetch, bool)
	// Receive takes an answer. It must not retain batches.
	Receive(a replication.Answer, batches []byte)
	// Retry reports that the last fetch will not be answered.
	Retry()
}

// Feed connects a Sink to its leader.
type Feed struct {
	link   *link
	key    Key
	sink   Sink
	queued atomic.Bool
}

// Follow connects sink to the partition's leader. It must not be called after Close.
func (t *Transport) Follow(leader int32, key Key, sink Sink) *Feed {
	t.mu.Lock()
	l := t.links[leader]
	if l == nil {
		ctx, stop := context.WithCancel(context.Background())
		l = &link{t: t, leader: leader, stop: stop, ready: mailbox.New[*Feed](), feeds: map[Key]*Feed{}}
		t.links[leader] = l
		t.work.Go(func() { l.run(ctx) })
	}
	t.mu.Unlock()
	f := &Feed{link: l, key: key, sink: sink}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.feeds[key] = f
	return f
}

// Notify schedules a call of Sink.Fetch. It does not block.
func (f *Feed) Notify() {
	if !f.queued.Swap(true) {
		f.link.ready.Put(f)
	}
}

// Close ends the Feed. If the leader is connected, the Sink is asked for a last fetch,
// unless another Feed has taken its place by then.
func (f *Feed) Close() {
	f.link.mu.Lock()
	delete(f.link.feeds, f.key)
	f.link.mu.Unlock()
	f.Notify()
}

// link fetches from one leader node.
type link struct {
	t      *Transport
	leader int32
	stop   context.CancelFunc
	ready  *mailbox.Mailbox[*Feed]

	mu    sync.Mutex
	feeds map[Key]*Feed
}

// run connects to the leader whenever there is something to fetch.
func (l *link) run(ctx context.Context) {
	for ctx.Err() == nil {
		for _, f := range l.ready.Take() { // connect asks all open feeds anyway
			f.queued.Store(false)
		}
		if len(l.all()) == 0 {
			select {
			case <-l.ready.Ready():
			case <-ctx.Done():
			}
			continue
		}
		l.connect(ctx)
		_ = wait.For(ctx, redialPause)
	}
}

// connect runs one session with the leader.
func (l *link) connect(ctx context.Context) {
	inSync, err := l.t.o.Peers.Dial(ctx, l.leader, inSyncStream)
	if err != nil {
		return
	}
	defer inSync.Close()
	defer context.AfterFunc(ctx, func() { inSync.Close() })()
	if _, err := inSync.ReadFrame(nil); err != nil {
		return
	}
	catchUp, err := l.t.o.Peers.Dial(ctx, l.leader, catchUpStream)
	if err != nil {
		return
	}
	for _, f := range l.all() {
		f.sink.Retry()
		f.Notify()
	}
	var wg sync.WaitGroup
	wg.Go(func() { l.send(inSync) })
	wg.Go(func() { l.t.report(l.leader, l.receive(inSync, false)) })
	wg.Go(func() { l.t.report(l.leader, l.receive(catchUp, true)) })
	closeTogether(inSync, catchUp)
	wg.Wait()
}

// send writes fetches until conn ends.
func (l *link) send(conn *peer.Conn) {
	var frame Frame
	for {
		feeds := l.ready.Wait(conn.Done())
		if feeds == nil {
			return
		}
		for _, f := range feeds {
			f.queued.Store(false)
			if open := l.feed(f.key); open != nil && open != f {
				continue // its Leave would withdraw its successor's fetch
			}
			if fetch, ok := f.sink.Fetch(l.t.fetchID.Add(1)); ok {
				frame.bytes = appendFetch(frame.bytes, f.key, &fetch)
			}
		}
		flush(conn, &frame)
	}
}

// receive passes answers to their partitions until conn ends.
func (l *link) receive(conn *peer.Conn, throttled bool) (err error) {
	defer conn.Close()
	var buf []byte
	for err == nil {
		if throttled {
			_ = conn.WriteFrame(encoder(nil).int32(int32(l.t.receiving.wait(conn.Done())))) // a failure ends the read
		}
		if buf, err = conn.ReadFrame(reuse(buf)); err == nil {
			err = l.deliver(buf)
		}
	}
	return err
}

func (l *link) deliver(d decoder) error {
	for len(d) > 0 {
		a, err := d.answer()
		if err != nil {
			return err
		}
		if a.throttled > 0 {
			l.t.receiving.charge(int(a.throttled))
		}
		l.t.bytesIn.Add(int64(len(a.batches)))
		if f := l.feed(a.key); f != nil {
			f.sink.Receive(a.Answer, a.batches)
		}
	}
	return nil
}

// feed returns the open Feed of a partition, or nil.
func (l *link) feed(key Key) *Feed {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.feeds[key]
}

func (l *link) all() []*Feed {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Values(l.feeds))
}
