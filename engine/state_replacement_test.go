package engine

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/statestore"
)

// lastRecord returns the record of the last epoch.
func (s *site) lastRecord() (r committed.Record) {
	records := s.splitsRecords()
	if full := records[committed.EpochKey]; full != "" {
		s.must(json.Unmarshal([]byte(full), &r))
	}
	if delta := records[committed.DeltaKey]; delta != "" {
		s.must(r.ApplyDelta([]byte(delta)))
	}
	return r
}

// storedNames returns the stable names that have records in the changelog.
func (s *site) storedNames() []string {
	live := map[string]string{}
	eachRecord(s.t, s.cluster, "p.changelog", true, func(key, _ string, deleted bool) {
		name, err := statestore.Operator([]byte(key))
		s.must(err)
		if live[key] = name; deleted {
			delete(live, key)
		}
	})
	return slices.Compact(slices.Sorted(maps.Values(live)))
}

// stopAtCommit runs a file until it has begun so many small commits.
func (s *spilledSite) stopAtCommit(commit int64, file string, o Options) {
	usual, commits, started := s.tune, atomic.Int64{}, make(chan *worker, 1)
	defer func() { s.tune = usual }()
	s.tune = func(o *Options) {
		usual(o)
		o.Graph.Options.UncommittedMaxBytes = 10 << 10
		o.Cluster = intercepted{spying{o.Cluster, func(req kmsg.Request) {
			if req.Key() == kmsg.EndTxn.Int16() && commits.Add(1) == commit {
				(<-started).cancel()
			}
		}}}
	}
	w := s.start(file, o)
	started <- w
	s.must(w.wait())
}

// The old state was gone after the first commit of a rebuild, and without the input nothing could mend that.
func TestInterruptedReplacement(t *testing.T) {
	edited := strings.Replace(countsFile, "{n: count()}", "{n: count(), m: count(v)}", 1)
	var before, after atomic.Int32
	t.Cleanup(func() {
		if before.Load() < 2 || after.Load() < 2 {
			t.Errorf("%d runs were stopped before the switch, and %d after it", before.Load(), after.Load())
		}
	})
	for commit := range int64(8) {
		t.Run(fmt.Sprint("at commit ", commit+1), func(t *testing.T) {
			inSite(t, func(t *testing.T, site *site) {
				s := &spilledSite{site: site, disk: vfstest.NewMem()}
				s.tune = func(o *Options) { o.FS, o.StateDir = s.disk, "/state" }
				s.addAll()
				s.must(s.runUntil(countsFile, Options{}, `"n":1`).stop())
				switched := func() bool { return s.lastRecord().Names.Owners(dsl.Operator)["t"] == "" }
				for range 3 {
					if !switched() {
						s.stopAtCommit(commit+1, edited, Options{State: &StatePolicy{Rebuild: []string{"t"}}})
					}
				}
				if dropped := s.lastRecord().Dropped; commit > 2 && len(dropped) > 2 {
					t.Errorf("repeated attempts have left %q", dropped)
				}
				s.trim("in")
				s.addAll()
				if switched() {
					after.Add(1)
					s.must(s.runUntil(edited, Options{}, `"n":2,"m":2`).stop())
				} else {
					before.Add(1)
					s.must(s.runUntil(countsFile, Options{}, `"n":2`).stop())
				}
				dirs, _ := s.disk.List("/state")
				if names, dropped := s.storedNames(), s.lastRecord().Dropped; len(names) != 1 || !slices.Equal(dirs, names) || len(dropped) > 0 {
					t.Errorf("the changelog holds %q and the state directory %q; %q are dropped", names, dirs, dropped)
				}
			})
		})
	}
}

// Dropped state stayed in the changelog for ever.
func TestDroppedStateIsDeleted(t *testing.T) {
	const stateless = "pipeline: p\nsources: {s: {topic: in, schema: {v: int64}}}\nsinks: {o: {from: s, topic: out}}\n"
	inSite(t, func(t *testing.T, s *site) {
		s.stopAt11(Options{})
		w := s.start(stateless, Options{State: &StatePolicy{Drop: []string{"t"}}})
		s.await(w, StatusRunning)
		s.must(w.stop())
		if names, r := s.storedNames(), s.lastRecord(); len(names)+len(r.Dropped) > 0 || !slices.Contains(r.UnusedTopics, "p.changelog") {
			t.Errorf("the changelog holds %q; %q are dropped, and %q unused", names, r.Dropped, r.UnusedTopics)
		}
		s.start(totalsFile, Options{State: &StatePolicy{Drop: []string{"o", "t"}}})
		s.addAndExpect(5, 5)
	})
}

func TestEventTimeIndex(t *testing.T) {
	const file = `pipeline: p
options: {state_partitions: 1, epoch_max: 10ms}
sources: {s: {topic: in, schema: {v: timestamp(s)}, event_time: {field: v, out_of_order: 1h, idle: 1s, max_ahead: 24h}}}
operators: {t: {from: s, aggregate: {window: {tumbling: 1m}, compute: {n: count()}}}}
sinks: {o: {from: t, topic: out}}
`
	inSite(t, func(t *testing.T, s *site) {
		in := client.TopicPartition{Topic: "in"}
		check := func(file string, o Options, want string) {
			t.Helper()
			w := s.start(file, o)
			s.await(w, StatusRunning)
			testwait.Until(t, "the end of the input", func() bool { return s.lastRecord().Offsets[in.String()] == 5 })
			time.Sleep(time.Minute) // the watermark follows the clock
			s.must(w.stop())
			p := plan.New(s.options(file, o).Graph)
			last, err := committed.NewLog(s.client, p, false, nil).ReadEpoch(t.Context())
			s.must(err)
			var got []string
			for offset := range int64(5) {
				bound, known := last.Positions.HighestBefore(p.Graph.Nodes[0], in, offset+1)
				got = append(got, map[bool]string{true: time.Duration(bound * 1000).String(), false: "?"}[known])
			}
			if strings.Join(got, " ") != want {
				t.Errorf("the bounds are %q, want %s", got, want)
			}
		}
		s.add(10, 50, 60, 20, 200)
		check(file, Options{}, "50s 50s 1m0s 1m0s 3m20s")
		edited := strings.Replace(file, "timestamp(s)", "timestamp(ms)", 1)
		check(edited, Options{}, "? ? ? ? ?")
		edited = strings.Replace(edited, "tumbling: 1m", "tumbling: 2m", 1)
		check(edited, Options{State: &StatePolicy{Rebuild: []string{"t"}}}, "200ms 200ms 200ms 200ms 200ms")
	})
}
