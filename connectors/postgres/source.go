package postgres

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/pg"
)

type source struct {
	*config
	env    connectors.Env
	want   []string
	copied *copiedTable // nil for a source of one table

	// These are for a run whose log is temporary. A changefeed uses the slot of its first member.
	temporary string // the slot's name
	held      heldSlot
	created   atomic.Pointer[string] // a publication that the run may have created

	protector       protector // runs only for the lead of a session
	warnedOfPadding sync.Once
}

func (c *config) newSource(env connectors.Env, want []string) *source {
	s := &source{config: c, env: env, want: want}
	if _, temporary := connectors.Service[connectors.TemporaryLog](env); temporary {
		s.temporary = temporaryPrefix + connectors.NewUID().String()
	}
	return s
}

// Splits implements connectors.Source.
func (s *source) Splits(context.Context) ([]connectors.Split, error) {
	return []connectors.Split{{ID: "changes"}}, nil
}

// Open implements connectors.Source, as a changefeed of one member. It does not wait for the server.
func (s *source) Open(ctx context.Context, _ connectors.Split, pos []byte) (connectors.Reader, error) {
	at, err := decodePosition(pos)
	if err != nil {
		return nil, err
	}
	return s.readAlone(ctx, at, nil)
}

// readAlone returns a running reader. With until it is a replay.
func (s *source) readAlone(ctx context.Context, at position, until *position) (connectors.Reader, error) {
	r, err := newReader([]*source{s}, []position{at})
	if err != nil {
		return nil, err
	}
	r.until = until
	r.start(ctx)
	return capture.Single{Reader: r.Reader}, nil
}

// Close implements connectors.Source.
func (s *source) Close() error {
	s.protector.stop()
	s.held.release()
	if name := s.created.Swap(nil); name != nil {
		s.dropTemporaryPublication(*name)
	}
	return nil
}

func (s *source) connect(ctx context.Context, application string, replication bool) (*pg.Conn, error) {
	return s.config.connect(ctx, pg.Session{Dir: s.env.Dir, Application: application, Replication: replication})
}

// heldSlot keeps a temporary slot from one session to the next, as when the engine repeats an epoch. Such a
// slot ends with its connection, which can stream only once. So each session copies the slot of the one before.
type heldSlot struct {
	copies atomic.Int64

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
