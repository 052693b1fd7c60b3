package engine

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	saslplain "github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/statestore"
)

// badSite runs spreadFile on two workers, in a set-up that a test spoils.
type badSite struct {
	*spreadSite
	dirs map[string]string // of state, by worker

	mu     sync.Mutex
	warned strings.Builder
}

// inBadSite runs a test on a badSite in virtual time.
func inBadSite(t *testing.T, test func(*testing.T, *badSite)) {
	inSpreadSite(t, func(t *testing.T, s *spreadSite) { test(t, newBadSite(t, s)) })
}

func newBadSite(t *testing.T, base *spreadSite) *badSite {
	s := &badSite{spreadSite: base, dirs: map[string]string{"a": t.TempDir(), "b": t.TempDir()}}
	s.tune = func(o *Options) {
		o.Logger = slog.New(slog.NewTextHandler(s, &slog.HandlerOptions{Level: slog.LevelWarn}))
		o.Graph.Options.Workers, o.Graph.Nodes[0].Source.SplitsEvery = 2, 50*time.Millisecond
		if o.FS == nil {
			o.StateDir = s.dirs[o.Worker]
		}
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(s.warnings())
		}
	})
	return s
}

func (s *badSite) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.warned.Write(p)
}

func (s *badSite) warnings() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.warned.String()
}

// warns waits for a warning that has all the texts.
func (s *badSite) warns(texts ...string) {
	s.t.Helper()
	testwait.Until(s.t, fmt.Sprintf("a warning with %q", texts), func() bool {
		return slices.ContainsFunc(strings.Split(s.warnings(), "\n"), func(line string) bool { return hasAll(line, texts) })
	})
}

func hasAll(line string, texts []string) bool {
	return !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(line, text) })
}

// fails waits for a worker to end with one line that has all the texts.
func (s *badSite) fails(w *worker, texts ...string) {
	s.t.Helper()
	testwait.Until(s.t, "worker "+w.options.Worker+" to fail", func() bool { return w.Status() == StatusFailed })
	if err := w.wait().Error(); !hasAll(err, texts) || strings.Contains(err, "\n") {
		s.t.Fatalf("want one line with %q, got: %s", texts, err)
	}
}

func (s *badSite) pair(o Options) (a, b *worker) { return s.join("a", o), s.join("b", o) }

// spread starts both workers, and returns once each runs a shard.
func (s *badSite) spread(o Options) (a, b *worker) {
	s.t.Helper()
	a, b = s.pair(o)
	s.awaitShares(a, b)
	return a, b
}

func (s *badSite) awaitShares(all ...*worker) {
	s.t.Helper()
	for _, w := range all {
		s.awaitShards(w, len(all))
		s.await(w, StatusRunning)
	}
}

// continues checks that no row is missing so far, and that results flow.
func (s *badSite) continues() {
	s.t.Helper()
	s.fill()
	s.fill()
	s.expectWindows()
}

// catchRows stops the workers at a moment when rows are between the shards, until resume is called.
func (s *badSite) catchRows(all ...*worker) (resume func()) {
	s.t.Helper()
	resumed, caught := make(chan struct{}), make(chan struct{}, 1)
	resume = sync.OnceFunc(func() { close(resumed) })
	s.t.Cleanup(resume)
	for _, w := range all {
		before := w.Stats().RowsIn
		w.asked.Store(new(func(req kmsg.Request) {
			if _, ends := req.(*kmsg.EndTxnRequest); ends && w.Stats().RowsIn > before { // it would take what it has sent itself
				select {
				case caught <- struct{}{}:
				default:
				}
				<-resumed
			}
		}))
	}
	s.fill()
	testwait.Receive(s.t, "rows between the shards", caught)
	return resume
}

// crash ends workers without a cut: neither waits for the other.
func (s *badSite) crash(all ...*worker) {
	s.halt(all...)
	for _, w := range all {
		_ = w.stop() // it may have been in the middle of a commit
	}
}

func (*badSite) halt(all ...*worker) {
	for _, w := range all {
		w.membership.Load().group.halt()
	}
}

var rebuildWithoutGap = Options{State: &StatePolicy{AcceptGap: true, Rebuild: []string{AllOperators}}}

func TestExchangeDeletedWhileEmpty(t *testing.T) {
	testseed.Long(t)
	inBadSite(t, func(t *testing.T, s *badSite) {
		a, b := s.spread(Options{})
		s.continues()
		s.must(s.client.DeleteTopics(t.Context(), "p.exchange"))
		s.warns("topic p.exchange was deleted while the shards used it", "has lost nothing")
		s.continues()
		s.awaitShares(a, b)
	})
}

func TestSpreadTopicsLostWithRows(t *testing.T) {
	t.Parallel()
	const remedy = "run with --accept-gap; --rebuild-state all"
	for name, c := range map[string]struct {
		lose  func(*badSite)
		wants []string
		long  bool
	}{
		"exchange deleted": {func(s *badSite) { s.must(s.client.DeleteTopics(s.t.Context(), "p.exchange")) },
			[]string{"topic p.exchange was deleted", "on their way from s to counts", remedy}, false},
		"shards deleted": {func(s *badSite) { s.must(s.client.DeleteTopics(s.t.Context(), "p.shards")) },
			[]string{"topic p.shards was deleted", "whose number is unknown", remedy}, true},
		"exchange recreated": {func(s *badSite) {
			s.must(s.client.DeleteTopics(s.t.Context(), "p.exchange"))
			s.must(s.client.CreateTopics(s.t.Context(), client.TopicSpec{Name: "p.exchange", Partitions: 12, Configs: map[string]string{"retention.ms": "-1"}}))
		}, []string{"topic p.exchange was deleted", remedy}, true},
		"exchange trimmed": {func(s *badSite) {
			for partition := range int32(4) {
				s.trimPartition("p.exchange", partition)
			}
		}, []string{"topic p.exchange has lost records that shard", remedy}, true},
	} {
		t.Run(name, func(t *testing.T) {
			if c.long {
				testseed.Long(t)
			}
			inBadSite(t, func(t *testing.T, s *badSite) {
				a, b := s.spread(Options{})
				s.continues()
				resume := s.catchRows(a, b)
				s.halt(a, b)
				s.abortCommits(a, b)
				resume()
				s.crash(a, b)
				c.lose(s)
				s.refused(spreadFile, Options{Worker: "a", Dir: s.dir}, c.wants...)
				s.spread(rebuildWithoutGap)
				s.warns(" lost ", "continuing without")
				if name == "shards deleted" { // the counts of a final window were in transit, which no rebuild repeats
					s.lost = 1
				}
				s.continues()
				s.awaitOverview(Observe("p"), "the loss", func(o Overview) bool {
					return slices.ContainsFunc(o.Losses, func(l Loss) bool {
						return l.Kind == "in_transit" && (name == "shards deleted" || l.Node == "counts" && l.Rows > 0)
					})
				})
			})
		})
	}
}

// abortCommits fences the shards, so that no commit that is under way succeeds.
func (s *badSite) abortCommits(all ...*worker) {
	s.t.Helper()
	for shard := range all {
		p := s.client.NewTxnProducer(client.TxnOptions{TransactionalID: fmt.Sprint("p/", shard)})
		s.must(errors.Join(p.Init(s.t.Context()), p.Close()))
	}
}

func TestExchangeDeletedUnderRunningWorkers(t *testing.T) {
	testseed.Long(t)
	inBadSite(t, func(t *testing.T, s *badSite) {
		a, b := s.spread(Options{})
		s.continues()
		resume := s.catchRows(a, b)
		s.abortCommits(a, b)
		s.must(s.client.DeleteTopics(t.Context(), "p.exchange"))
		resume()
		for _, w := range []*worker{a, b} {
			s.fails(w, "topic p.exchange was deleted", "on their way from s to counts", "--accept-gap")
		}
	})
}

func TestSpreadTopicsDeletedAtACut(t *testing.T) {
	testseed.Long(t)
	inBadSite(t, func(t *testing.T, s *badSite) {
		a, b := s.spread(Options{})
		s.continues()
		s.must(errors.Join(a.stop(), b.stop()))
		s.must(s.client.DeleteTopics(t.Context(), "p.exchange", "p.shards"))
		s.spread(Options{})
		s.continues()
		if warned := s.warnings(); strings.Contains(warned, "deleted") {
			t.Errorf("nothing was lost, but:\n%s", warned)
		}
	})
}

func TestForeignSpreadTopics(t *testing.T) {
	t.Parallel()
	testseed.Long(t)
	for remedy, spec := range map[string]client.TopicSpec{
		"millrace config set topic/p.exchange cleanup.policy=delete retention.ms=-1": {Name: "p.exchange", Partitions: 12, Configs: map[string]string{"retention.ms": "60000"}},
		"millrace topic delete p.exchange":                                           {Name: "p.exchange", Partitions: 3},
		"millrace config set topic/p.shards cleanup.policy=compact":                  {Name: "p.shards", Partitions: 6, Configs: map[string]string{"retention.ms": "60000"}},
	} {
		t.Run(remedy, func(t *testing.T) {
			inBadSite(t, func(t *testing.T, s *badSite) {
				s.must(s.client.CreateTopics(t.Context(), spec))
				s.pair(Options{})
				s.warns("one worker runs the whole pipeline, because topic "+spec.Name, remedy)
				s.continues()
			})
		})
	}
}

func TestWorkersThatCannotShare(t *testing.T) {
	t.Parallel()
	for want, spoil := range map[string]func(*Options){
		"remove --at-least-once": func(o *Options) { o.AtLeastOnce = true },
		"state_partitions is 1":  func(o *Options) { o.Graph.Options.StatePartitions = 1 },
	} {
		t.Run(want, func(t *testing.T) {
			inBadSite(t, func(t *testing.T, s *badSite) {
				usual := s.tune
				s.tune = func(o *Options) { usual(o); spoil(o) }
				a := s.join("a", Options{})
				s.await(a, StatusRunning)
				b := s.join("b", Options{})
				s.await(b, StatusStandby)
				testwait.Until(t, "the reason", func() bool { return strings.Contains(s.warnings()+b.Role().Why, want) })
				s.continues()
				if role := a.Role(); role.Of != 1 || !slices.Equal(role.Shards, []int{0}) {
					t.Errorf("the first worker has the role %+v", role)
				}
			})
		})
	}
}

func TestFullDiskOfOneWorker(t *testing.T) {
	testseed.Long(t)
	s, disk := newBadSite(t, newSpreadSite(t)), vfstest.NewMem()
	a, b := s.join("a", Options{}), s.join("b", Options{FS: disk, StateDir: "/state"})
	s.awaitShares(a, b)
	s.continues()
	disk.Limit(1)
	s.fill()
	s.fails(b, "/state", "free some space", "nothing is lost")
	if !errors.Is(b.wait(), statestore.ErrDisk) {
		t.Errorf("it is no disk error: %v", b.wait())
	}
	s.continues()
}

func TestSwappedStateDirectories(t *testing.T) {
	testseed.Long(t)
	inBadSite(t, func(t *testing.T, s *badSite) {
		a, b := s.spread(Options{})
		s.continues()
		s.crash(a, b)
		s.dirs["a"], s.dirs["b"] = s.dirs["b"], s.dirs["a"]
		s.spread(Options{})
		s.continues()
	})
}

func TestOffsetsMovedWhileSpread(t *testing.T) {
	testseed.Long(t)
	inBadSite(t, func(t *testing.T, s *badSite) {
		a, b := s.spread(Options{})
		s.continues()
		s.crash(a, b)
		s.must(s.client.CommitOffsets(t.Context(), client.GroupMeta{Group: "p", Generation: -1},
			map[client.TopicPartition]client.Committed{{Topic: "events", Partition: 1}: {LeaderEpoch: -1, Metadata: client.SeekMetadata}}))
		s.fails(s.join("a", Options{State: &StatePolicy{Drop: []string{AllOperators}}}), "only after a clean stop", "events/1 is at 0", "--moved-offsets undo")
		s.spread(Options{State: &StatePolicy{MovedOffsets: UndoOffsets}})
		s.continues()
	})
}

func TestRetentionGapWhileSpread(t *testing.T) {
	testseed.Long(t)
	inBadSite(t, func(t *testing.T, s *badSite) {
		a, b := s.spread(Options{})
		s.continues()
		s.crash(a, b)
		p := s.client.NewProducer(client.ProducerOptions{})
		s.must(errors.Join(p.Append("events", 1, 1, nil, []byte("{}")), p.Flush(t.Context()), p.Close()))
		s.trimPartition("events", 1)
		s.refused(spreadFile, Options{Worker: "a", Dir: s.dir}, "offsets 40 to 40 of events/1", "--accept-gap")
		s.spread(Options{State: &StatePolicy{AcceptGap: true}})
		s.continues()
		testwait.Until(t, "the loss in the sink's description", func() bool {
			o, err := outputs.Read(t.Context(), s.cluster, "p")
			return err == nil && len(o.Sinks[0].Losses) == 1 && o.Sinks[0].Losses[0].Unread
		})
	})
}

func TestSourceTopicRecreatedWhileSpread(t *testing.T) {
	testseed.Long(t)
	inBadSite(t, func(t *testing.T, s *badSite) {
		a, b := s.spread(Options{})
		s.continues()
		s.awaitEpochs([]*worker{a, b}, 4)
		s.crash(a, b)
		s.must(s.client.DeleteTopics(t.Context(), "events"))
		s.must(s.client.CreateTopics(t.Context(), client.TopicSpec{Name: "events", Partitions: eventPartitions}))
		s.fill()
		s.refused(spreadFile, Options{Worker: "a", Dir: s.dir}, "created again", "--accept-gap")
		s.spread(Options{State: &StatePolicy{AcceptGap: true}})
		s.continues()
	})
}

func (s *badSite) trimChangelog() {
	s.t.Helper()
	s.setPolicy("p.changelog", "delete")
	for partition := range int32(6) {
		s.trimPartition("p.changelog", partition)
	}
	s.setPolicy("p.changelog", "compact")
}

// No worker has all the state, so each must write its own share again.
func TestChangelogRepairedWhileSpread(t *testing.T) {
	testseed.Slow(t)
	inBadSite(t, func(t *testing.T, s *badSite) {
		a, b := s.spread(Options{})
		s.continues()
		s.trimChangelog()
		testwait.Until(t, "the repair", func() bool {
			states, err := PlanState(t.Context(), s.options(spreadFile, Options{Worker: "a", Dir: s.dir}))
			return err == nil && !slices.ContainsFunc(states, func(s OperatorState) bool { return s.Refused })
		})
		s.warns("the changelog has lost records", "shard=1")
		s.must(errors.Join(a.stop(), b.stop()))
		s.join("c", Options{FS: vfstest.NewMem(), StateDir: "/state"})
		s.continues()
	})
}

// Workers that stopped before their next look at the changelog left a loss that none of them could repair alone.
func TestChangelogRepairedAtAStop(t *testing.T) {
	testseed.Long(t)
	inBadSite(t, func(t *testing.T, s *badSite) {
		usual := s.tune
		s.tune = func(o *Options) { usual(o); o.Graph.Nodes[0].Source.SplitsEvery = 0 }
		a, b := s.spread(Options{})
		s.continues()
		s.trimChangelog()
		s.must(errors.Join(a.stop(), b.stop()))
		s.join("c", Options{FS: vfstest.NewMem(), StateDir: "/state"})
		s.continues()
	})
}

func TestChangelogLostWithTheState(t *testing.T) {
	testseed.Long(t)
	inBadSite(t, func(t *testing.T, s *badSite) {
		a, b := s.spread(Options{})
		s.continues()
		s.crash(a, b)
		s.trimChangelog()
		s.dirs["a"], s.dirs["b"] = t.TempDir(), t.TempDir()
		if err := s.join("a", Options{}).wait(); !errors.As(err, new(*StateLossError)) || !strings.Contains(err.Error(), "--rebuild-state") {
			t.Fatalf("the worker ends with: %v", err)
		}
		s.join("a", Options{State: &StatePolicy{Rebuild: []string{AllOperators}}})
		s.continues()
	})
}

const allowAnna = "millrace acl create --allow User:anna --operation "

const lateRights = "create,read,write --topic " + lateTopic

// spreadRights are what two workers need beyond one.
var spreadRights = []string{
	"create --topic p.exchange", "read --topic p.exchange", "write --topic p.exchange", "delete --topic p.exchange",
	"create --topic p.shards", "read --topic p.shards", "write --topic p.shards", "write --transactional-id p/1",
}

// newGuardedSite runs the workers as anna, who has all rights but one.
func newGuardedSite(t *testing.T, without string) *badSite {
	s := newBadSite(t, newSpreadSite(t, kfake.EnableSASL(), kfake.EnableACLs(), kfake.Superuser("PLAIN", "admin", "admin"), kfake.User("PLAIN", "anna", "anna")))
	as := func(user string) client.Cluster {
		cl, err := kgo.NewClient(kgo.SeedBrokers(s.broker.ListenAddrs()...), kgo.SASL(saslplain.Auth{User: user, Pass: user}.AsMechanism()))
		s.must(err)
		t.Cleanup(cl.Close)
		return client.FromKgo(cl)
	}
	usual := s.tune
	s.cluster, s.tune = as("admin"), func(o *Options) { usual(o); o.Cluster, o.Principal = as("anna"), "User:anna" }
	s.client = client.New(s.cluster, client.Options{})
	for _, right := range append([]string{"create,read,write --topic events --topic out --topic p.splits --topic p.changelog", lateRights, "read --group p", "write --transactional-id p/0"}, spreadRights...) {
		if right != without {
			grant(t, s.cluster, []string{allowAnna + right})
		}
	}
	return s
}

// asksFor waits for a warning with a command that grants a right.
func (s *badSite) asksFor(right string, texts ...string) {
	s.t.Helper()
	operation, resource, _ := strings.Cut(right, " ")
	s.warns(append(texts, allowAnna, operation, resource)...)
}

func TestSpreadRightDeniedAtFirst(t *testing.T) {
	t.Parallel()
	for i, right := range spreadRights {
		t.Run(right, func(t *testing.T) {
			if i != 7 {
				testseed.Long(t)
			}
			s := newGuardedSite(t, right)
			a, _ := s.pair(Options{})
			s.asksFor(right, "one worker runs the whole pipeline")
			s.continues()
			s.awaitLayout(a, "one shard", func(l *layout.Layout) bool { return !l.Distributed() })
		})
	}
}

func TestSpreadRightDeniedLater(t *testing.T) {
	t.Parallel()
	testseed.Long(t)
	for _, right := range spreadRights {
		if strings.HasPrefix(right, "create") {
			continue
		}
		t.Run(right, func(t *testing.T) {
			s := newGuardedSite(t, "")
			a, b := s.spread(Options{})
			s.continues()
			s.revoke(right)
			s.fill()
			s.asksFor(right)
			grant(t, s.cluster, []string{allowAnna + right})
			s.continues()
			s.awaitShares(a, b)
		})
	}
}

func (s *badSite) revoke(right string) {
	s.t.Helper()
	words, f := strings.Fields(right), kmsg.NewDeleteACLsRequestFilter()
	f.ResourceName, f.ResourcePatternType, f.PermissionType = &words[2], kmsg.ACLResourcePatternTypeLiteral, kmsg.ACLPermissionTypeAny
	s.must(errors.Join(f.Operation.UnmarshalText([]byte(words[0])), f.ResourceType.UnmarshalText([]byte(words[1][2:]))))
	req := kmsg.NewPtrDeleteACLsRequest()
	req.Filters = append(req.Filters, f)
	_, err := req.RequestWith(s.t.Context(), s.cluster)
	s.must(err)
}
