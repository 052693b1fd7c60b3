// Package pgwire serves version 3.0 of PostgreSQL's protocol, read-only. It keeps what a session has prepared and set,
// and hands each SELECT to its Host. It plans no query, and decodes only the arguments of set_config.
//
//	s := pgwire.NewServer(host)
//	go s.Serve(listener, pgwire.Listening{Local: true})
//	s.Close()
//
// The protocol is described at https://www.postgresql.org/docs/15/protocol.html.
package pgwire

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/console/internal/queries"
	"github.com/millrace/millrace/internal/wait"
)

const (
	// maxSessions bounds the clients that have logged in. As many again can be logging in, or canceling a statement.
	maxSessions = 256
	// A client has this long to log in, with messages of this size.
	loginTimeout  = 10 * time.Second
	maxLoginBytes = 10 << 10
	// maxMessageBytes is the size of the longest query that the parser takes.
	maxMessageBytes = 1 << 20
	// closeTimeout is how long a client has to read why its session ends.
	closeTimeout = time.Second
)

// acceptBackoff lets a process that is out of descriptors wait for some.
var acceptBackoff = wait.Backoff{First: 5 * time.Millisecond, Max: time.Second}

// Host decides who can log in. Its errors, and those of its visitors, are an *api.Problem or an *ask.Error.
type Host interface {
	LogIn(context.Context, Login) (Visitor, error)
}

// Login is a client that wants a session.
type Login struct {
	User  string
	Host  string // its IP address
	Local bool   // as in Listening
	// Password asks the client for one.
	Password func() (string, error)
}

// Visitor runs the queries of one session, with its rights.
type Visitor interface {
	// Valid reports whether the login still holds.
	Valid() bool
	// Zone returns the time zone of a pipeline, or UTC.
	Zone(ctx context.Context, pipeline string) (string, error)
	Run(context.Context, queries.Statement) (*queries.Rows, error)
}

// Listening describes a listener.
type Listening struct {
	TLS   *tls.Config // if set, sessions must use it
	Local bool        // only this machine can connect
}

// Server has the sessions of any number of listeners. It is safe for concurrent use.
//
//  1. A session has one goroutine, and does one thing at a time. Only a cancellation reaches it from outside.
//  2. What a client sends or leaves undone ends at most its own session.
//  3. An idle session costs no processor time, and holds no slot.
type Server struct {
	host   Host
	budget budget

	closed    context.Context
	cancel    context.CancelFunc
	loggingIn atomic.Int32

	mu       sync.Mutex
	serving  sync.WaitGroup      // is added to only under mu, or by one that it counts
	sessions map[uint32]*session // by process ID
}

// NewServer returns a server without a listener.
func NewServer(host Host) *Server {
	s := &Server{host: host, sessions: map[uint32]*session{}}
	s.closed, s.cancel = context.WithCancel(context.Background())
	return s
}

// Serve accepts connections, and closes l. It returns nil once the server is closed.
func (s *Server) Serve(l net.Listener, how Listening) error {
	defer l.Close()
	if !s.beginServing() {
		return nil
	}
	defer s.serving.Done()
	defer context.AfterFunc(s.closed, func() { _ = l.Close() })()
	for failures := 0; ; {
		conn, err := l.Accept()
		switch {
		case err == nil:
			failures = 0
			s.admit(conn, how)
		case s.closed.Err() != nil:
			return nil
		case errors.Is(err, net.ErrClosed):
			return err
		default:
			failures++
			_ = wait.For(s.closed, acceptBackoff.Delay(failures)) // the next Accept notices
		}
	}
}

// Close ends all sessions, and waits for them. It can be called twice.
func (s *Server) Close() {
	s.mu.Lock()
	s.cancel()
	s.mu.Unlock()
	s.serving.Wait()
}

func (s *Server) beginServing() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed.Err() != nil {
		return false
	}
	s.serving.Add(1)
	return true
}

func (s *Server) admit(conn net.Conn, how Listening) {
	if s.loggingIn.Add(1) > maxSessions {
		s.loggingIn.Add(-1)
		_ = conn.Close()
		return
	}
	s.serving.Go(func() { s.serve(conn, how) })
}

func (s *Server) serve(raw net.Conn, how Listening) {
	defer raw.Close()
	defer context.AfterFunc(s.closed, func() {
		_ = raw.SetReadDeadline(time.Now())
		time.AfterFunc(closeTimeout, func() { _ = raw.Close() })
	})()
	c := newConnection(raw)
	session, err := s.logIn(c, how)
	if session == nil {
		c.end(err)
		s.loggingIn.Add(-1)
		return
	}
	s.loggingIn.Add(-1)
	defer s.unregister(session)
	err = session.run(s.closed)
	session.release()
	c.end(err)
}

// register gives a session its key, unless there are too many.
func (s *Server) register(session *session) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.sessions) >= maxSessions {
		return errorf(tooManyConnections, "%d sessions are open already; close some, or make the clients' pools smaller", maxSessions)
	}
	for session.id == 0 || s.sessions[session.id] != nil {
		var key [8]byte
		_, _ = rand.Read(key[:]) // never fails
		session.id, session.secret = binary.BigEndian.Uint32(key[:])>>1, key[4:]
	}
	s.sessions[session.id] = session
	return nil
}

func (s *Server) unregister(session *session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.sessions, session.id)
}

// cancelStatement cancels what a session is running, if the key is its own.
func (s *Server) cancelStatement(id uint32, secret []byte) {
	s.mu.Lock()
	session := s.sessions[id]
	s.mu.Unlock()
	if session == nil || subtle.ConstantTimeCompare(secret, session.secret) == 0 {
		return
	}
	if cancel := session.cancel.Load(); cancel != nil {
		(*cancel)(errCanceled)
	}
}
