package soak

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/cluster"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// nodeFlags make compaction, retention and the expiry of group members happen within a short test. The timing
// of replication and fail-over is the default.
var nodeFlags = []string{
	"--no-auto-create",
	"-c", "log.cleaner.backoff.ms=2000", "-c", "log.retention.check.interval.ms=2000",
	"-c", "group.consumer.min.session.timeout.ms=10000", "-c", "group.consumer.session.timeout.ms=10000",
	"-c", "group.consumer.min.heartbeat.interval.ms=1000", "-c", "group.consumer.heartbeat.interval.ms=1000",
}

// trial is a cluster under the load of the soak's clients. A test starts it, injects faults and calls finish.
type trial struct {
	*cluster.Cluster
	*actor      // the test's own
	t           *testing.T
	stopClients func()
	cutClients  func()
	stopWatch   func()
}

// startTrial returns once all clients are at work. An empty sync policy means that of -soak.sync.
func startTrial(t *testing.T, o cluster.Options, policy string) *trial {
	seed, policy := testseed.Get(t), cmp.Or(policy, *syncFlag)
	o.Program, o.Flags = cmp.Or(o.Program, *programFlag), slices.Concat([]string{"--sync", policy}, nodeFlags, shareFlags, o.Flags)
	c := cluster.Start(t, o)
	h := newHistory(seed, policy)
	t.Logf("-soak.sync=%s; the history begins at %s", policy, h.began.UTC().Format("15:04:05.000"))
	r := &run{h: h, seed: seed, dial: c.Dial, slow: *paceFlag, tiered: slices.Contains(o.Flags, "--tier"), leaders: &leaders{cluster: c, h: h}}
	// With franz-go's defaults, a client waits 20 s for a machine that has gone silent, and retries
	// AddPartitionsToTxn there until it refreshes its metadata, every 5 minutes.
	r.connect = []kgo.Opt{
		kgo.SeedBrokers(c.Brokers()...), kgo.MetadataMinAge(250 * time.Millisecond), kgo.MetadataMaxAge(3 * time.Second),
		kgo.ProduceRequestTimeout(2 * time.Second), kgo.RequestTimeoutOverhead(2 * time.Second), kgo.RebalanceTimeout(10 * time.Second),
	}
	r.failed = func(format string, args ...any) {
		if t.Context().Err() == nil { // otherwise the test has skipped or given up
			t.Errorf(format, args...)
		}
	}
	tr := &trial{Cluster: c, t: t, actor: &actor{run: r, name: "boss", rng: r.rng(), seqs: map[partition]int{}}}
	r.hurry, tr.cutClients = context.WithCancel(t.Context())
	r.ctx, tr.stopClients = context.WithCancel(r.hurry)
	r.leaders.view.Store(c.View())
	watch, cancel := context.WithCancel(t.Context())
	var watcher sync.WaitGroup
	watcher.Go(func() { r.leaders.watch(watch) })
	tr.stopWatch = func() { cancel(); watcher.Wait() }
	t.Cleanup(tr.close)

	tr.configureShareGroup(t, c.Client())
	tr.makeTopics(t, kadm.NewClient(c.Client()))
	r.startAll()
	tr.awaitRecovery()
	if err := c.View().All(func(p cluster.Partition) bool { return len(p.Replicas) == 3 }); err != nil {
		t.Fatalf("want three replicas of everything: %v", err)
	}
	return tr
}

// fault notes what the test is about to do. The pauses of clients are reported from each note to the next.
func (tr *trial) fault(format string, args ...any) {
	tr.h.add(tr.h.now(), event{Who: tr.name, Fault: fmt.Sprintf(format, args...)})
}

// events returns the history so far.
func (tr *trial) events() []event {
	tr.h.mu.Lock()
	defer tr.h.mu.Unlock()
	return tr.h.Events
}

// awaitProgress waits until every kind of client has begun and completed something since the call.
func (tr *trial) awaitProgress() {
	tr.t.Helper()
	tr.awaitWrites("txn-a", "txn-b", "txn-old", "transformer-classic", "transformer-modern", "member-classic", "member-modern", "sharer")
}

// awaitWrites is awaitProgress for plain and idempotent writes, and for commits of only the named clients.
func (tr *trial) awaitWrites(committers ...string) {
	tr.t.Helper()
	waiting := map[string]bool{}
	for _, p := range all("plain", "exact", "keys", "in") {
		waiting["write to "+p.String()] = true
	}
	for _, who := range committers {
		waiting["commit by "+who] = true
	}
	since, next := tr.h.now(), len(tr.events())
	tr.Await("clients to make progress", func() error {
		for _, e := range tr.events()[next:] {
			switch next++; {
			case e.Begin < since:
			case e.Append != nil && e.Append.Offset >= 0:
				delete(waiting, "write to "+e.Append.In.String())
			case e.Txn != nil && e.Txn.Outcome == isCommitted, e.Commit != nil && e.Commit.OK, e.Share.acknowledged():
				delete(waiting, "commit by "+strings.TrimRight(e.Who, "-0123456789"))
			}
		}
		if len(waiting) > 0 {
			return fmt.Errorf("no %s", strings.Join(slices.Sorted(maps.Keys(waiting)), ", no "))
		}
		return nil
	})
}

// awaitWithout waits until the cluster and its clients work without a node.
func (tr *trial) awaitWithout(n *cluster.Node) {
	tr.t.Helper()
	tr.AwaitFailover(n)
	tr.awaitProgress()
}

// awaitWithoutPaused is awaitWithout for a paused node. It waits for no commits: the node's kernel still
// accepts connections, so franz-go can stay with that coordinator for a long time.
func (tr *trial) awaitWithoutPaused(n *cluster.Node) {
	tr.t.Helper()
	tr.AwaitFailover(n)
	tr.awaitWrites()
}

// awaitRecovery waits until all replicas are in sync and the clients work.
func (tr *trial) awaitRecovery() {
	tr.t.Helper()
	tr.AwaitInSync()
	tr.awaitProgress()
}

// follower returns a node that is not the controller.
func (tr *trial) follower() *cluster.Node {
	others := tr.Others(tr.Controller())
	return others[tr.rng.IntN(len(others))]
}

// finish ends the clients, reads everything again, checks the history and compares the replicas.
func (tr *trial) finish() {
	t := tr.t
	t.Helper()
	tr.AwaitInSync()
	for _, name := range []string{"short", "brief"} { // log starts must stand still for the comparison
		tr.Others()[0].Run("config", "set", "topic/"+name, "retention.ms=-1", "retention.bytes=-1")
	}
	tr.awaitProgress()
	tr.stopClients()
	stopped := tr.h.now()
	defer time.AfterFunc(testwait.Limit, tr.cutClients).Stop()
	cl := tr.client()
	defer cl.Close()
	for group := range transformed {
		tr.drain(t, cl, group)
	}
	tr.drainShares(t, cl)
	tr.clients.Wait()
	ended := tr.h.now()
	tr.lastLook(t, cl)
	t.Logf("the load stopped at %.0f s, the last client at %.0f s, the final reading at %.0f s", stopped.Seconds(), ended.Seconds(), tr.h.now().Seconds())
	if tr.hurry.Err() != nil {
		t.Errorf("the clients and the final reading took over %v", testwait.Limit)
	}
	tr.stopWatch()
	judge(t, tr.h)
	tr.StopAndCompare()
}

func (tr *trial) close() {
	tr.stopWatch()
	tr.reportPauses()
	if tr.t.Failed() {
		tr.keep()
	}
	tr.clients.Wait()
}

func (tr *trial) keep() {
	if *keepFlag != "" {
		_ = os.MkdirAll(*keepFlag, 0o755)
	}
	dir, err := os.MkdirTemp(*keepFlag, "soak-")
	if err == nil {
		_, err = tr.h.save(dir)
	}
	if err == nil {
		err = tr.Save(dir)
	}
	tr.t.Logf("the history, logs and data directories are in %s (error: %v)", dir, err)
}

// reportPauses logs, for each fault, the longest that a write and a committed transaction took, among those
// that began before the next fault.
func (tr *trial) reportPauses() {
	events := tr.events()
	faults := slices.DeleteFunc(slices.Clone(events), func(e event) bool { return e.Fault == "" })
	writes, txns := make([]time.Duration, len(faults)), make([]time.Duration, len(faults))
	for _, e := range events {
		// What was under way when a fault struck counts for that fault.
		i, _ := slices.BinarySearchFunc(faults, min(e.End, e.Begin+100*time.Millisecond), func(f event, at time.Duration) int { return cmp.Compare(f.Begin, at) })
		switch i--; {
		case i < 0:
		case e.Append != nil && e.Append.Txn == "" && topics[e.Append.In.Topic].Partitions > 0:
			writes[i] = max(writes[i], e.End-e.Begin)
		case e.Txn != nil && e.Txn.Outcome == isCommitted:
			txns[i] = max(txns[i], e.End-e.Begin)
		}
	}
	for i, f := range faults {
		tr.t.Logf("at %5.1f s: longest write %4.1f s, transaction %4.1f s: %s", f.Begin.Seconds(), writes[i].Seconds(), txns[i].Seconds(), f.Fault)
	}
}

func (tr *trial) must(err error) {
	tr.t.Helper()
	if err != nil {
		tr.t.Fatal(err)
	}
}
