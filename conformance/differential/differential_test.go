package differential

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/millrace/millrace/conformance/install"
	"github.com/millrace/millrace/conformance/kafka"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/log"
)

var (
	lengthOf = flag.Int("differential.length", 150, "requests of a sequence")
	allFlag  = flag.Bool("differential.all", false, "go on after a difference: what follows may be its consequence")
	forFlag  = flag.Duration("differential.for", 0, "go on with further sequences for that long")
)

func TestMain(m *testing.M) {
	status := m.Run()
	install.Remove()
	os.Exit(status)
}

// Sequences of requests against two empty brokers. A run without flags asks the same
// ones each time: kfake is not ours, and where a new sequence finds it to differ from
// Kafka, what is missing is a line in its file of deviations. To look for more:
//
//	go test ./differential -seed=$RANDOM -differential.for=10m -timeout 20m
func TestSameAnswersAsKfake(t *testing.T) {
	logRequests.compare(t, "kfake", func(t *testing.T) string {
		fake, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.DefaultNumPartitions(1))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(fake.Close)
		return fake.ListenAddrs()[0]
	})
}

// The same against one real broker, which all sequences share, since it takes seconds to start.
func TestSameAnswersAsKafka(t *testing.T) {
	never := fmt.Sprint(100 * 365 * 24 * time.Hour.Milliseconds())
	k := kafka.Start(t, kafka.Options{Brokers: 1, Configs: map[string]string{
		// Records of 2023 stay, whatever retention.ms a sequence sets, and in one segment.
		"log.initial.task.delay.ms":       never,
		"log.retention.check.interval.ms": never,
		"log.roll.ms":                     never,
		// A member gets its partitions at once.
		"group.share.assignment.interval.ms": "0",
	}})
	address := func(*testing.T) string { return k.Plain[0] }
	t.Run("log", func(t *testing.T) { logRequests.compare(t, "kafka", address) })
	t.Run("share", func(t *testing.T) { shareRequests.compare(t, "kafka", address) })
}

// compare runs sequences against nodes and against a peer, at the address that the peer's function returns.
func (m mix) compare(t *testing.T, peer string, address func(*testing.T) string) {
	known := readDeviations(t, "deviations-"+peer+".txt")
	asked := map[string]int{}
	start := time.Now()
	var seed uint64
	run := func() {
		if !t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) { m.sequence(t, seed, peer, address(t), known, asked) }) {
			t.Fatalf("repeat with -seed=%d", seed)
		}
	}
	for seed = range testseed.Range(m.sequences) {
		run()
	}
	for seed++; time.Since(start) < *forFlag; seed++ {
		run()
	}
	t.Logf("asked %v", asked)
	known.report(t)
}

// sequence asks both brokers the same until an answer differs.
func (m mix) sequence(t *testing.T, seed uint64, peer, addr string, known *deviations, asked map[string]int) {
	ctx, cancel := context.WithTimeout(t.Context(), testwait.Limit)
	defer cancel()
	d := drawer{rand.New(rand.NewPCG(seed, 0)), names{fmt.Sprintf("%s%d-", m.prefix, seed)}}
	theirs, ours := newSide(ctx, t, peer, addr, d.names), newSide(ctx, t, "millrace", startNode(t), d.names)
	if m.prepare != nil {
		m.prepare(theirs, ctx, seed)
		m.prepare(ours, ctx, seed)
	}
	var steps []string
	defer func() {
		if t.Failed() {
			t.Logf("after\n%s", strings.Join(steps, "\n"))
		}
	}()
	for step := range *lengthOf {
		op := m.draw(d)
		kind, _, _ := strings.Cut(op.name, " ")
		asked[kind]++
		want, got := op.run(ctx, theirs), op.run(ctx, ours)
		steps = append(steps, fmt.Sprintf("%s: %s", op.name, got))
		if line := known.cover(op.name, want, got); line != nil && line.parts {
			return
		} else if line != nil || want == got {
			continue
		}
		if *allFlag {
			t.Errorf("step %d, %s | %s | %s", step, op.name, want, got)
		} else {
			t.Fatalf("step %d, %s:\n%-8s %s\nmillrace %s", step, op.name, peer, want, got)
		}
	}
}

// startNode serves a node with an empty directory in this process.
func startNode(t *testing.T) string {
	t.Helper()
	n, err := log.Open(t.Context(), log.Options{DataDir: t.TempDir(), Logger: slog.New(slog.DiscardHandler), Sync: log.SyncOS})
	if err != nil {
		t.Fatal(err)
	}
	l, err := n.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- l.Serve(context.Background()) }()
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), testwait.Limit)
		defer cancel()
		if err := n.Close(ctx); err != nil {
			t.Error(err)
		}
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	return l.Addr()
}
