package cli

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// TestAKilledMigrationChangesNothing kills one worker after the other, each a request later, until one gets as far as
// asking for the commit.
func TestAKilledMigrationChangesNothing(t *testing.T) {
	t.Parallel()
	for _, release := range stateReleases(t) {
		if !testseed.Full() && filepath.Base(release) != "a2684968" {
			continue
		}
		t.Run(filepath.Base(release), func(t *testing.T) {
			t.Parallel()
			old, pipeline := t.TempDir(), filepath.Join(release, "running.yaml")
			unpack(t, filepath.Join(release, "running.tar.gz"), old)
			addr, node := server(t, old)
			stored := func() []string {
				return slices.Concat(currentRows(t, addr, "running.splits"), currentRows(t, addr, "running.changelog"))
			}
			before := stored()
			millrace(t, "", "pipeline", "status", "running", "--brokers", addr).want(t, 0, "running")
			for writes := int32(0); !runUntilKilled(t, pipeline, addr, old, writes); writes++ {
				if !slices.Equal(stored(), before) {
					t.Fatalf("a kill after %d writes has changed the pipeline", writes)
				}
			}
			runUntilKilled(t, pipeline, addr, old, 0) // it ends the last worker's transaction
			if !slices.Equal(stored(), before) {
				t.Fatal("a kill before the commit has changed the pipeline")
			}
			node.stop(t)

			got := runShop(t, pipeline, old, 1)
			for topic, want := range runShop(t, pipeline, t.TempDir(), 0) {
				if topic != "stream.percentiles" && !slices.Equal(got[topic], want) { // the release kept percentiles only roughly
					t.Errorf("%s lacks %q and has too many: %q", topic, surplus(want, got[topic]), surplus(got[topic], want))
				}
			}
		})
	}
}

// runUntilKilled runs a worker that dies once its transaction has had so many writes, and at the latest when it asks
// for a commit. It reports whether the worker has got that far.
func runUntilKilled(t *testing.T, pipeline, addr, dir string, writes int32) (atCommit bool) {
	t.Helper()
	text, err := os.ReadFile(pipeline)
	if err != nil {
		t.Fatal(err)
	}
	g, err := dsl.Parse(pipeline, text, dsl.Catalog{})
	if err != nil {
		t.Fatal(err)
	}
	conn, err := client.Connect(t.Context(), client.ConnectOptions{ClientID: "releases-test", Seeds: []string{addr}})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	link := &dyingLink{Cluster: conn.Cluster(), die: cancel}
	link.writesLeft.Store(writes)
	p, err := engine.Open(engine.Options{Graph: g, Cluster: link, StateDir: filepath.Join(dir, "state", g.Name), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(p.Run(ctx), p.Close()); !link.dead.Load() {
		t.Fatalf("the worker has ended by itself: %v", err)
	}
	return link.atCommit.Load()
}

// dyingLink is a worker's way to the log. From the worker's death on, it lets no request pass.
type dyingLink struct {
	client.Cluster
	die            func()
	writesLeft     atomic.Int32
	dead, atCommit atomic.Bool
}

func (l *dyingLink) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return dyingRequestor{l, l.Cluster}.Request(ctx, req)
}

func (l *dyingLink) Broker(id int32) kmsg.Requestor { return dyingRequestor{l, l.Cluster.Broker(id)} }

type dyingRequestor struct {
	link *dyingLink
	to   kmsg.Requestor
}

func (r dyingRequestor) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	l, dies := r.link, false
	switch req := req.(type) {
	case *kmsg.ProduceRequest:
		dies = req.TransactionID != nil && l.writesLeft.Add(-1) < 0
	case *kmsg.EndTxnRequest:
		if dies = req.Commit; dies && !l.dead.Load() {
			l.atCommit.Store(true)
		}
	}
	if dies {
		l.dead.Store(true)
		l.die()
	}
	if l.dead.Load() {
		return nil, client.ErrClosed
	}
	return r.to.Request(ctx, req)
}
