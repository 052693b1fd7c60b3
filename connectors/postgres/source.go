package postgres

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/internal/wait"
)

// backoff paces new sessions during an outage.
var backoff = wait.Backoff{First: 100 * time.Millisecond, Max: 5 * time.Second}

type source struct {
	*config
	env   connectors.Env
	names names
	want  []string
	held  heldSlot // if names.temporary

	warnedOfPadding sync.Once
}

// Splits implements connectors.Source.
func (s *source) Splits(context.Context) ([]connectors.Split, error) {
	return []connectors.Split{{ID: "changes"}}, nil
}

// Open implements connectors.Source. It does not wait for the server.
func (s *source) Open(ctx context.Context, _ connectors.Split, pos []byte) (connectors.Reader, error) {
	at, err := decodePosition(pos)
	if err != nil {
		return nil, err
	}
	return s.start(ctx, at, nil)
}

// start returns a running reader. With until it is a replay.
func (s *source) start(ctx context.Context, at position, until *position) (connectors.Reader, error) {
	r, err := newReader(s, at)
	if err != nil {
		return nil, err
	}
	r.until = until
	ctx, r.stop = context.WithCancel(context.WithoutCancel(ctx))
	go r.run(ctx)
	return r, nil
}

// Close implements connectors.Source.
func (s *source) Close() error {
	s.held.release()
	if s.held.published.Swap(false) {
		s.dropTemporaryPublication()
	}
	return nil
}

func (s *source) connect(ctx context.Context, application string, replication bool) (*pg.Conn, error) {
	return s.config.connect(ctx, pg.Session{Dir: s.env.Dir, Application: application, Replication: replication})
}

// reader passes the chunks of its sessions to the engine. Its goroutine outlasts outages, so Read fails only
// for good.
type reader struct {
	source *source
	until  *position // the pipeline's, if this is a replay
	stop   context.CancelFunc
	ended  chan struct{} // closed with the goroutine's end, after err is set
	err    error

	// Two chunks take turns: a session fills one while the engine has the other.
	filled chan *chunk
	free   chan *chunk

	sent      position      // after the last chunk; the goroutine's
	committed atomic.Uint64 // the LSN that may be confirmed to the server
	connected atomic.Bool

	// These belong to the caller of Read.
	decoder *decoder
	current *chunk
	last    progress
	timer   *time.Timer
	warned  bool // of a replay's bad rows
}

func newReader(s *source, at position) (*reader, error) {
	decoder, err := newDecoder(s.config, s.want, s.env.Record())
	if err != nil {
		return nil, err
	}
	r := &reader{source: s, sent: at, last: progress{next: at.encode()}, decoder: decoder, timer: time.NewTimer(connectors.Linger),
		ended: make(chan struct{}), filled: make(chan *chunk), free: make(chan *chunk, 2)}
	r.committed.Store(uint64(at.LSN))
	r.free <- &chunk{}
	r.free <- &chunk{}
	return r, nil
}

// Read implements connectors.Reader.
func (r *reader) Read(ctx context.Context) (*connectors.Read, error) {
	if r.current != nil {
		r.free <- r.current
		r.current = nil
	}
	began := time.Now()
	r.timer.Reset(connectors.Linger)
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-r.ended:
		return nil, r.err
	case <-r.timer.C:
		if !r.connected.Load() {
			r.last.atEnd, r.last.partial = false, false
		}
		return r.decoder.decode(&chunk{progress: r.last}), nil
	case r.current = <-r.filled:
		waited := time.Since(began)
		r.last = r.current.progress
		read := r.decoder.decode(r.current)
		read.Waited = waited
		if r.until != nil && len(read.Errors) > 0 && !r.warned { // a replay writes no error rows
			r.warned = true
			warn(r.source.env, "the rebuilt table will lack rows that do not fit the schema, the first because of %v", read.Errors[0].Err)
		}
		return read, nil
	}
}

// Original implements connectors.OriginalReader.
func (r *reader) Original(row int) []byte { return r.current.appendJSON(nil, r.decoder.kept[row]) }

// Committed implements connectors.Reader.
func (r *reader) Committed(_ context.Context, pos []byte) error {
	at, err := decodePosition(pos)
	r.committed.Store(max(r.committed.Load(), uint64(at.LSN)))
	return err
}

// Close implements connectors.Reader.
func (r *reader) Close() error {
	r.stop()
	<-r.ended
	return nil
}

// run runs sessions until one fails for another reason than an outage.
func (r *reader) run(ctx context.Context) {
	defer close(r.ended)
	for n := 0; ; n++ {
		r.err = (&session{source: r.source, reader: r, pos: r.sent}).run(ctx)
		if r.connected.Swap(false) {
			n = 0
		}
		if ctx.Err() != nil || !errors.Is(r.err, connectors.ErrTransient) {
			return
		}
		r.source.env.Health().Outage(r.err)
		if wait.For(ctx, backoff.Delay(n)) != nil {
			return
		}
	}
}

// heldSlot keeps a temporary slot from one session to the next, as when the engine repeats an epoch. Such a
// slot ends with its connection, which can stream only once. So each session copies the slot of the one before.
type heldSlot struct {
	published atomic.Bool // the run may have created a publication
	copies    atomic.Int64

	mu   sync.Mutex
	conn *pg.Conn
	name string
}

// hold replaces the held slot, and thereby drops it.
func (h *heldSlot) hold(conn *pg.Conn, name string) {
	h.mu.Lock()
	old := h.conn
	h.conn, h.name = conn, name
	h.mu.Unlock()
	old.Close()
}

func (h *heldSlot) release() { h.hold(nil, "") }

func (h *heldSlot) get() (*pg.Conn, string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.conn, h.name
}

var _ connectors.OriginalReader = (*reader)(nil)
