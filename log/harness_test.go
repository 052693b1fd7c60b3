package log

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// TestMain lets more tests run at once than a small machine has processors, since clusters mostly
// wait for their timeouts. A test is not parallel if it measures the memory of the process, or
// starts another: a child holds all listeners until its exec, and a node could not restart then.
func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", strconv.Itoa(max(8, runtime.GOMAXPROCS(0)))); err != nil {
		panic(err)
	}
	if !testseed.Full() { // nodes shake hands often, and ML-KEM is slow
		_ = os.Setenv("GODEBUG", "tlsmlkem=0,"+os.Getenv("GODEBUG"))
	}
	m.Run()
}

func seeded(t testing.TB) *rand.Rand { return rand.New(rand.NewPCG(testseed.Get(t), 0)) }

// testLog sends the node's log to the test's.
type testLog struct{ t testing.TB }

func (l testLog) Write(p []byte) (int, error) {
	l.t.Logf("%s", p)
	return len(p), nil
}

// openNode opens a node on fs, strict about what it answers. It is closed with the
// test, if the test has not done it.
func openNode(t testing.TB, fs vfs.FS, change ...func(*Options)) *Node {
	t.Helper()
	o := Options{
		DataDir: "data", FS: fs, strict: true, journalFileBytes: 256 << 10,
		Logger: slog.New(slog.NewTextHandler(testLog{t}, &slog.HandlerOptions{Level: slog.LevelWarn})),
	}
	for _, c := range change {
		c(&o)
	}
	n, err := Open(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { closeNode(t, n) })
	return n
}

func closeNode(t testing.TB, n *Node) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testwait.Limit)
	defer cancel()
	if err := n.Close(ctx); err != nil {
		t.Error(err)
	}
}

// serve listens on a free loopback port and returns its address.
func serve(t testing.TB, n *Node) string {
	t.Helper()
	l, err := n.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- l.Serve(context.Background()) }()
	t.Cleanup(func() {
		if err := errors.Join(l.Close(), <-served); err != nil {
			t.Error(err)
		}
	})
	return l.Addr()
}

// newNode is a node on a file system in memory and its address.
func newNode(t testing.TB, change ...func(*Options)) (*Node, string) {
	t.Helper()
	n := openNode(t, vfstest.NewMem(), change...)
	return n, serve(t, n)
}

func client(t testing.TB, addr string, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(addr), kgo.ClientID("test"), kgo.RetryTimeout(20 * time.Second),
		kgo.FetchMaxWait(500 * time.Millisecond), kgo.MetadataMinAge(10 * time.Millisecond),
	}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

func admin(t testing.TB, addr string) *kadm.Client { return kadm.NewClient(client(t, addr)) }

// within is a context that ends a test that hangs.
func within(t testing.TB) context.Context { return testwait.Context(t) }

func createTopic(t testing.TB, addr, topic string, partitions int32, configs map[string]*string) {
	t.Helper()
	if _, err := admin(t, addr).CreateTopic(within(t), partitions, -1, configs, topic); err != nil {
		t.Fatal(err)
	}
}

func produce(t testing.TB, cl *kgo.Client, topic string, values ...string) []*kgo.Record {
	t.Helper()
	var records []*kgo.Record
	for _, v := range values {
		records = append(records, &kgo.Record{Topic: topic, Key: []byte("k" + v), Value: []byte(v)})
	}
	if err := cl.ProduceSync(within(t), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	return records
}

// consume reads n records.
func consume(t testing.TB, cl *kgo.Client, n int) []*kgo.Record {
	t.Helper()
	var records []*kgo.Record
	ctx := within(t)
	for len(records) < n {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("after %d of %d records: %v", len(records), n, err)
		}
		records = append(records, fetches.Records()...)
	}
	if len(records) > n {
		t.Fatalf("%d records came, want %d", len(records), n)
	}
	return records
}

func values(records []*kgo.Record) []string {
	var vs []string
	for _, r := range records {
		vs = append(vs, string(r.Value))
	}
	return vs
}

func numbered(prefix string, n int) []string {
	vs := make([]string, n)
	for i := range vs {
		vs[i] = fmt.Sprintf("%s%d", prefix, i)
	}
	return vs
}

func discard() *slog.Logger { return slog.New(slog.DiscardHandler) }

// canceled is a context for a Close that waits for nobody.
func canceled() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}
