package broker

import (
	"context"
	"errors"
	"flag"
	"log/slog"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/host"
	"github.com/millrace/millrace/log/internal/server"
	"github.com/millrace/millrace/log/internal/wire/wiretest"
)

// testBroker is a broker with metadata but without partitions and coordinators:
// enough for everything that happens on a connection. Requests that need more are
// tested through a whole node, in package log.
func testBroker(t testing.TB, limits server.Limits, stand ...stub) (*Broker, string) {
	t.Helper()
	return testBrokerLogging(t, testLogger(t), limits, stand...)
}

// testBrokerLogging is testBroker for tests that read the broker's log.
func testBrokerLogging(t testing.TB, logger *slog.Logger, limits server.Limits, stand ...stub) (*Broker, string) {
	t.Helper()
	rng := rand.New(rand.NewPCG(1, 2))
	directory := meta.NewID(rng)
	m, err := host.Open(t.Context(), host.Options{
		FS: vfstest.NewMem(), Dir: "meta", ClusterID: meta.NewID(rng), Directory: directory, Source: rng, Logger: testLogger(t),
	})
	if err != nil {
		t.Fatal(err)
	}
	_, err = m.RegisterBroker(t.Context(), meta.Broker{
		NodeID: 1, Directory: directory, Incarnation: meta.NewID(rng), PreviousEpoch: -1, Features: meta.SupportedFeatures(),
	})
	if err != nil {
		t.Fatal(err)
	}
	_, bench := t.(*testing.B) // the strict checks cost more than all the rest
	b := New(Options{NodeID: 1, Meta: m, Logger: logger, AutoCreate: true, DefaultPartitions: 1, Limits: limits, Strict: !bench})
	for _, s := range stand {
		h := *b.handlers[s.key]
		h.handle = s.handle
		b.handlers[s.key] = &h
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- b.Serve(l, &server.Listener{Name: "TEST"}) }()
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		b.Drain(ctx)
		if err := errors.Join(<-served, m.Close()); err != nil {
			t.Error(err)
		}
	})
	return b, l.Addr().String()
}

func testLogger(t testing.TB) *slog.Logger {
	return slog.New(slog.NewTextHandler(testLog{t}, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

// testLog sends the broker's log to the test's.
type testLog struct{ t testing.TB }

func (l testLog) Write(p []byte) (int, error) {
	l.t.Logf("%s", p)
	return len(p), nil
}

// stub handles a key instead of its handler.
type stub struct {
	key    int16
	handle func(context.Context, *call, kmsg.Request) (result, error)
}

// alive proves that the broker still answers.
func alive(t testing.TB, addr string) {
	t.Helper()
	w := wiretest.Dial(t, addr)
	req := kmsg.NewPtrApiVersionsRequest()
	if resp := wiretest.Ask[*kmsg.ApiVersionsResponse](w, req); resp.ErrorCode != 0 {
		t.Fatalf("ApiVersions: error %d", resp.ErrorCode)
	}
	_ = w.Close()
}

func seeded(t testing.TB) *rand.Rand { return rand.New(rand.NewPCG(testseed.Get(t), 0)) }

var update = flag.Bool("update", false, "rewrite golden files")
