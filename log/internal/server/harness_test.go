package server

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testkit/testseed"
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

func seeded(t testing.TB) *rand.Rand { return rand.New(rand.NewPCG(testseed.Get(t), 0)) }
