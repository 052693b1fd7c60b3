package engine

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log"
)

// virtualStart is later than the times in the tests' records. A bubble's clock begins in 2000.
var virtualStart = time.Date(2026, time.January, 1, 0, 0, 0, 0, time.UTC)

// inVirtualTime runs a test under testing/synctest. The clock advances only when every goroutine waits, so
// whatever can happen during a sleep has happened when it ends, and a slow machine misses no deadline.
// The log is ours, in this process: waiting for kfake's sockets would stop the clock.
//
// A test that breaks the state disk needs real time: Pebble retries without a pause, which stops the clock too.
func inVirtualTime(t *testing.T, test func(*testing.T, *log.Node)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(virtualStart))
		node, err := log.Open(t.Context(), log.Options{
			DataDir: "log", FS: vfstest.NewMem(), Sync: log.SyncOS, Logger: slog.New(slog.DiscardHandler),
			Groups: log.GroupOptions{InitialDelay: -1, MinSession: time.Second},
		})
		noError(t, err)
		t.Cleanup(func() {
			time.Sleep(time.Second) // a replaced worker's heartbeats end after its run, when the next one is refused
			noError(t, node.Close(context.Background()))
		})
		test(t, node)
	})
}

// inCluster is newCluster in virtual time.
func inCluster(t *testing.T, test func(*testing.T, client.Cluster)) {
	inVirtualTime(t, func(t *testing.T, node *log.Node) { test(t, node.Session(log.SessionOptions{})) })
}

// inSite is newSite in virtual time.
func inSite(t *testing.T, test func(*testing.T, *site)) {
	inVirtualTime(t, func(t *testing.T, node *log.Node) {
		s := siteOn(t, func() client.Cluster { return node.Session(log.SessionOptions{}) })
		s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "in", Partitions: 1}, client.TopicSpec{Name: "out", Partitions: 1}))
		test(t, s)
	})
}

// inRemoteSite is newRemoteSite in virtual time.
func inRemoteSite(t *testing.T, test func(*testing.T, *site, *remote)) {
	inSite(t, func(t *testing.T, s *site) { test(t, s, s.addRemote()) })
}

// inIntakeSite is newIntakeSite in virtual time.
func inIntakeSite(t *testing.T, test func(*testing.T, *intakeSite)) {
	inSite(t, func(t *testing.T, s *site) { test(t, withIntakes(s)) })
}

// inSpreadSite is newSpreadSite in virtual time.
func inSpreadSite(t *testing.T, test func(*testing.T, *spreadSite)) {
	skipIfShort(t)
	inSite(t, func(t *testing.T, s *site) {
		s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "events", Partitions: eventPartitions}))
		test(t, &spreadSite{site: s, dir: t.TempDir()})
	})
}

// chanMutex is a mutex made of a channel of capacity 1. Waiting for a sync.Mutex would stop virtual time.
type chanMutex chan struct{}

func (m chanMutex) Lock()   { m <- struct{}{} }
func (m chanMutex) Unlock() { <-m }
