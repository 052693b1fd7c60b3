package server

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testseed"
	"github.com/millrace/millrace/log/internal/sasl"
	"github.com/millrace/millrace/log/internal/wire"
)

// testHandler serves SASL, and answers every other request with an empty response.
// Tests that need real handlers or metadata are in package broker.
type testHandler struct {
	r    *Request
	resp kmsg.Response
}

func (*testHandler) API(key int16) (API, bool) {
	req := kmsg.RequestForKey(key)
	if req == nil {
		return API{}, false
	}
	return API{MaxVersion: req.MaxVersion(), Bulk: key == wire.KeyProduce, KeepsFrame: key == wire.KeySaslAuthenticate}, true
}

func (*testHandler) NewCall(r *Request) Call { return &testHandler{r: r} }

func (h *testHandler) Handle(ctx context.Context) (err error) {
	switch req := h.r.Body.(type) {
	case *kmsg.SASLHandshakeRequest:
		h.resp = h.r.SASLHandshake(req)
	case *kmsg.SASLAuthenticateRequest:
		h.resp, err = h.r.SASLAuthenticate(ctx, req)
	default:
		h.resp = req.ResponseKind()
	}
	return err
}

func (h *testHandler) Response(context.Context) kmsg.Response { return h.resp }
func (*testHandler) Pending() bool                            { return false }
func (*testHandler) Release()                                 {}
func (*testHandler) Observe(kmsg.Response, int)               {}

// fixedUsers never loses a user.
type fixedUsers struct{}

func (fixedUsers) UserSince(string) uint64 { return 1 }

// testServer returns a server with the users anna and bob, whose passwords are their names.
func testServer(t testing.TB, limits Limits) *Server {
	t.Helper()
	return testServerLogging(t, slog.New(slog.NewTextHandler(t.Output(), nil)), limits)
}

func testServerLogging(t testing.TB, logger *slog.Logger, limits Limits) *Server {
	t.Helper()
	credentials := map[string]sasl.Credential{}
	for _, user := range []string{"anna", "bob"} {
		c, err := sasl.NewCredential(sasl.ScramSHA256, user, sasl.MinIterations)
		if err != nil {
			t.Fatal(err)
		}
		credentials[user] = c
	}
	lookup := func(user string, m sasl.Mechanism) (sasl.Credential, bool) {
		c, ok := credentials[user]
		return c, ok && m == sasl.ScramSHA256
	}
	s := New(Options{
		Handler: &testHandler{}, Logger: logger, Limits: limits, Strict: true,
		SASL: sasl.NewServer(lookup, make([]byte, 16)), Users: func() Users { return fixedUsers{} },
	})
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		s.Drain(ctx)
	})
	return s
}

// listen serves a listener on a free loopback port and returns its address.
func listen(t *testing.T, s *Server, listener *Listener) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- s.Serve(l, listener) }()
	t.Cleanup(func() {
		_ = l.Close()
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	return l.Addr().String()
}

// rawClient is a client that sends bytes as it likes.
type rawClient struct {
	t testing.TB
	net.Conn
}

func dial(t testing.TB, addr string) *rawClient {
	t.Helper()
	nc, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	_ = nc.SetDeadline(time.Now().Add(30 * time.Second)) // a broken broker must not hang the test
	return &rawClient{t, nc}
}

// frameOf is a request as a client would send it.
func frameOf(req kmsg.Request, correlation int32) []byte {
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID("wire")).AppendRequest(nil, req, correlation)
}

func (w *rawClient) send(b []byte) {
	w.t.Helper()
	if _, err := w.Write(b); err != nil {
		w.t.Fatal(err)
	}
}

// receive reads one response's frame: the correlation id and what follows it.
func (w *rawClient) receive() (correlation int32, rest []byte) {
	w.t.Helper()
	var head [8]byte
	if _, err := io.ReadFull(w, head[:]); err != nil {
		w.t.Fatal(err)
	}
	rest = make([]byte, binary.BigEndian.Uint32(head[:])-4)
	if _, err := io.ReadFull(w, rest); err != nil {
		w.t.Fatal(err)
	}
	return int32(binary.BigEndian.Uint32(head[4:])), rest
}

// ask sends a request and decodes the response.
func ask[R kmsg.Response](w *rawClient, req kmsg.Request) R {
	w.t.Helper()
	w.send(frameOf(req, 7))
	correlation, rest := w.receive()
	if correlation != 7 {
		w.t.Fatalf("the response is for request %d", correlation)
	}
	resp := req.ResponseKind()
	if resp.IsFlexible() && resp.Key() != wire.KeyApiVersions {
		if rest[0] != 0 {
			w.t.Fatalf("the header of a flexible response begins with %x", rest[0])
		}
		rest = rest[1:]
	}
	if err := resp.ReadFrom(rest); err != nil {
		w.t.Fatal(err)
	}
	return resp.(R)
}

// lines is a log that a test reads.
type lines struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

// with are the lines that hold a text.
func (l *lines) with(text string) []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var found []string
	for line := range strings.Lines(l.b.String()) {
		if strings.Contains(line, text) {
			found = append(found, strings.TrimSpace(line))
		}
	}
	return found
}

// logger writes to the lines.
func (l *lines) logger(level slog.Level) *slog.Logger {
	return slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: level}))
}

func seeded(t testing.TB) *rand.Rand { return rand.New(rand.NewPCG(testseed.Get(t), 0)) }
