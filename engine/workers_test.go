package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace/millrace/connectors"
	_ "github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
	_ "github.com/millrace/millrace/operators/builtin"
)

// totalsFile sums the values of topic in, and writes each new total to topic out.
const totalsFile = `pipeline: p
options: {state_partitions: 1, epoch_max: 10ms}
sources: {s: {topic: in, schema: {v: int64}}}
operators: {t: {from: s, aggregate: {compute: {total: sum(v)}}}}
sinks: {o: {from: t, topic: out}}
`

// site is a broker on which workers run versions of one pipeline.
type site struct {
	t       *testing.T
	broker  *kfake.Cluster // nil in virtual time
	connect func() client.Cluster
	cluster client.Cluster
	client  *client.Client
	tune    func(*Options)       // changes the options of every worker, if not nil
	opened  func(*Pipeline)      // changes every worker before it runs, if not nil
	verbs   *connectors.Registry // nil: the default

	inFlight sync.Map // by worker, an *atomic.Int32 with its requests that expel waits for
}

// noRetention lets a topic on kfake hold a table.
var noRetention = map[string]string{"retention.ms": "-1"}

// newSite returns a site on kfake, in real time. It is for tests that need its options or its
// control of requests, and for a few that try a log that is not ours. The others use inSite.
func newSite(t *testing.T, opts ...kfake.Opt) *site {
	t.Helper()
	t.Parallel()
	broker, err := kfake.NewCluster(append([]kfake.Opt{kfake.NumBrokers(1), kfake.GroupMinSessionTimeout(time.Millisecond), kfake.SeedTopics(1, "in")}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(broker.Close)
	noError(t, broker.CreateTopic("out", 1, noRetention))
	s := siteOn(t, func() client.Cluster { return connect(t, broker) })
	s.broker = broker
	return s
}

func siteOn(t *testing.T, connect func() client.Cluster) *site {
	cluster := connect()
	return &site{t: t, connect: connect, cluster: cluster, client: client.New(cluster, client.Options{})}
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// add writes values to topic in.
func (s *site) add(values ...int) { s.addTo(0, values...) }

func (s *site) addTo(partition int32, values ...int) {
	s.t.Helper()
	p := s.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	for _, v := range values {
		s.must(p.Append("in", partition, time.Now().UnixMilli(), nil, fmt.Appendf(nil, `{"v":%d}`, v)))
	}
	s.must(p.Flush(s.t.Context()))
}

// results returns what consumers see in topic out.
func (s *site) results() (rows []string) {
	s.t.Helper()
	eachRecord(s.t, s.cluster, "out", true, func(_, value string, _ bool) { rows = append(rows, strings.TrimSpace(value)) })
	return rows
}

// addAndExpect adds a value and checks the next result.
func (s *site) addAndExpect(v, total int) {
	s.t.Helper()
	before := len(s.results())
	s.add(v)
	s.expect(before, total)
}

func (s *site) expect(index, total int) {
	s.t.Helper()
	testwait.Until(s.t, "a result", func() bool { return len(s.results()) > index })
	if got, want := s.results()[index], fmt.Sprintf(`{"total":%d}`, total); got != want {
		s.t.Fatalf("the next result is %s, want %s", got, want)
	}
}

// worker is a running pipeline whose requests a test can hold up.
type worker struct {
	*Pipeline
	cancel context.CancelFunc
	wait   func() error // returns the result of Run

	paused chanMutex // locked while the worker is frozen
	asked  atomic.Pointer[func(kmsg.Request)]
}

// intercepted also shows the requests to single brokers.
type intercepted struct{ spying }

func (c intercepted) Broker(id int32) kmsg.Requestor {
	return spying{oneBroker{c.Cluster, id}, c.asked}
}

// delaysExpel reports whether expel waits for a request's answer. If kfake removes a member that waits for its
// assignment, it miscounts, and the next join takes the whole timeout. A heartbeat would tell a frozen worker of its removal.
func delaysExpel(req kmsg.Request) bool {
	return req.Key() == kmsg.SyncGroup.Int16() || req.Key() == kmsg.Heartbeat.Int16()
}

// countingAnswers counts such a request off when it has its answer.
type countingAnswers struct {
	client.Cluster
	open *atomic.Int32
}

func (c countingAnswers) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if delaysExpel(req) {
		defer c.open.Add(-1)
	}
	return c.Cluster.Request(ctx, req)
}

func (s *site) inFlightOf(worker string) *atomic.Int32 {
	n, _ := s.inFlight.LoadOrStore(worker, new(atomic.Int32))
	return n.(*atomic.Int32)
}

type oneBroker struct {
	client.Cluster
	id int32
}

func (b oneBroker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return b.Broker(b.id).Request(ctx, req)
}

func (s *site) options(file string, o Options) Options {
	s.t.Helper()
	g, err := dsl.Parse("p.yaml", []byte(file), dsl.Catalog{Connectors: s.verbs})
	s.must(err)
	g.Options.Checkpoint = time.Nanosecond // after every epoch
	o.Graph, o.Cluster, o.Logger = g, s.connect(), slog.New(slog.DiscardHandler)
	if testing.Verbose() {
		o.Logger = slog.New(slog.NewTextHandler(s.t.Output(), &slog.HandlerOptions{Level: slog.LevelDebug})).With("worker", o.Worker)
	}
	if o.StateDir == "" {
		o.StateDir = s.t.TempDir()
	}
	if o.SessionTimeout == 0 {
		o.SessionTimeout = 4 * time.Minute // longer than any test waits
	}
	if s.tune != nil {
		s.tune(&o)
	}
	return o
}

func (s *site) start(file string, o Options) *worker {
	s.t.Helper()
	w, o := &worker{paused: make(chanMutex, 1)}, s.options(file, o)
	inFlight := s.inFlightOf(o.Worker)
	o.Cluster = intercepted{spying{countingAnswers{o.Cluster, inFlight}, func(req kmsg.Request) {
		if f := w.asked.Load(); f != nil {
			(*f)(req)
		}
		if init, ok := req.(*kmsg.InitProducerIDRequest); ok && init.TransactionalID == nil && s.broker == nil {
			return // it fences nobody, and its producer holds a mutex, which would stop virtual time
		}
		w.paused.Lock()
		defer w.paused.Unlock()
		if delaysExpel(req) {
			inFlight.Add(1)
		}
	}}}
	var err error
	w.Pipeline, err = open(o)
	s.must(err)
	w.cutGrace = 25 * time.Second // a busy machine must not keep a stop from its cut
	if s.opened != nil {
		s.opened(w.Pipeline)
	}
	s.launch(w)
	s.t.Cleanup(func() { _ = w.stop() })
	return w
}

// launch runs a worker's pipeline in the background.
func (s *site) launch(w *worker) {
	ctx, cancel := context.WithCancel(s.t.Context())
	ended := make(chan struct{})
	var result error
	go func() {
		defer close(ended)
		result = errors.Join(w.Run(ctx), w.Close())
	}()
	w.cancel = cancel
	w.wait = func() error {
		s.t.Helper()
		testwait.Receive(s.t, "the end of the worker", ended)
		return result
	}
}

func (w *worker) stop() error {
	w.cancel()
	return w.wait()
}

func (s *site) await(w *worker, status Status) {
	s.t.Helper()
	testwait.Until(s.t, string(status), func() bool {
		if w.Status() == StatusFailed {
			s.t.Fatal(w.wait())
		}
		return w.Status() == status
	})
}

// expel ends a worker's session. With a short session instead, a busy machine could keep the worker from ever joining again.
func (s *site) expel(name string) {
	s.t.Helper()
	testwait.Until(s.t, "the answers to the worker", func() bool { return s.inFlightOf(name).Load() == 0 })
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group, req.Members = "p", []kmsg.LeaveGroupRequestMember{{InstanceID: new("p/" + name)}}
	resp, err := req.RequestWith(s.t.Context(), s.cluster)
	s.must(err)
	s.must(kerr.ErrorForCode(resp.Members[0].ErrorCode))
}

// refused checks that PlanState and a run both refuse a file, and returns the run's error.
func (s *site) refused(file string, o Options, want ...string) error {
	s.t.Helper()
	states, err := PlanState(s.t.Context(), s.options(file, o))
	planned := fmt.Sprint(err)
	for _, state := range states {
		if state.Refused {
			planned += state.Why()
		}
	}
	w := s.start(file, o)
	testwait.Until(s.t, "a refusal", func() bool { return w.Status() == StatusFailed || w.Status() == StatusRunning })
	err = w.stop()
	for _, text := range want {
		if !strings.Contains(fmt.Sprint(err), text) || !strings.Contains(planned, text) {
			s.t.Fatalf("want %q from both\nrun:  %v\nplan: %s", text, err, planned)
		}
	}
	return err
}

// A second worker whose name sorted first took the pipeline from a healthy one, and after a clean
// stop the standby waited for the session to expire.
func TestStandbyWaitsAndTakesOver(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		b := s.start(totalsFile, Options{Worker: "b"})
		s.addAndExpect(1, 1)
		var fenced atomic.Bool
		b.asked.Store(new(func(req kmsg.Request) {
			if init, ok := req.(*kmsg.InitProducerIDRequest); ok && init.TransactionalID != nil {
				fenced.Store(true)
			}
		}))
		a := s.start(totalsFile, Options{Worker: "a"})
		s.await(a, StatusStandby)
		s.addAndExpect(2, 3)
		if a.Status() != StatusStandby || fenced.Load() {
			t.Fatalf("after a join the newcomer is %s; the active worker took over again: %v", a.Status(), fenced.Load())
		}
		s.must(b.stop())
		s.addAndExpect(4, 7)
	})
}

// A worker that woke from a pause saved its old state under the changelog's new end, so its
// successor's changes were never replayed. It also took the successor's commit for its own.
func TestFrozenWorkerChangesNothing(t *testing.T) {
	for _, key := range []kmsg.Key{kmsg.Heartbeat, kmsg.TxnOffsetCommit, kmsg.EndTxn} {
		// In protocol 1, every abort initializes the transactional ID.
		for i, versions := range []*kversion.Versions{kversion.V3_8_0(), kversion.Stable()} {
			t.Run(fmt.Sprintf("before %s, protocol %d", key.Name(), i+1), func(t *testing.T) {
				if key != kmsg.EndTxn {
					testseed.Slow(t)
				}
				newSite(t, kfake.MaxVersions(versions)).checkFrozenBefore(key, 0)
			})
		}
		t.Run(fmt.Sprintf("before %s, until its session ends", key.Name()), func(t *testing.T) {
			inSite(t, func(_ *testing.T, s *site) { s.checkFrozenBefore(key, time.Second) })
		})
	}
}

// checkFrozenBefore freezes a worker before a request, and wakes it once it has been replaced. With a
// session of 0 the worker is expelled.
func (s *site) checkFrozenBefore(key kmsg.Key, session time.Duration) {
	dir := s.t.TempDir()
	a := s.start(totalsFile, Options{Worker: "a", StateDir: dir, SessionTimeout: session})
	s.addAndExpect(1, 1)
	frozen := make(chan struct{})
	freeze := sync.OnceFunc(func() { a.paused.Lock(); close(frozen) })
	thaw := sync.OnceFunc(a.paused.Unlock)
	a.asked.Store(new(func(req kmsg.Request) {
		if req.Key() == key.Int16() {
			freeze()
		}
	}))
	if key == kmsg.Heartbeat {
		testwait.Receive(s.t, "the freeze", frozen)
	}
	s.add(10)
	testwait.Receive(s.t, "the freeze", frozen)
	defer thaw()
	if session == 0 {
		s.expel("a")
	}
	b := s.start(totalsFile, Options{Worker: "b"})
	s.expect(1, 11)
	s.addAndExpect(100, 111)
	thaw()
	s.await(a, StatusStandby)
	s.addAndExpect(1000, 1111)
	if aborts := b.Stats().Aborts; aborts > 1 { // a's return can refuse one commit
		s.t.Errorf("the successor aborted %d epochs", aborts)
	}
	s.must(errors.Join(a.stop(), b.stop()))
	s.start(totalsFile, Options{Worker: "a", StateDir: dir})
	s.addAndExpect(10_000, 11_111)
}

// A worker that froze in the middle of its take-over finds offsets and an epoch that do not match.
func TestFrozenDuringATakeOver(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.stopAt11(Options{})
		b := s.start(totalsFile, Options{Worker: "b"})
		s.await(b, StatusRunning)
		a := s.start(totalsFile, Options{Worker: "a"})
		s.await(a, StatusStandby)
		frozen := make(chan struct{})
		freeze, thaw := sync.OnceFunc(func() { a.paused.Lock(); close(frozen) }), sync.OnceFunc(a.paused.Unlock)
		var fetched atomic.Bool
		a.asked.Store(new(func(req kmsg.Request) {
			if req.Key() == kmsg.OffsetFetch.Int16() {
				fetched.Store(true)
			} else if fetched.Load() && req.Key() == kmsg.ListOffsets.Int16() {
				freeze()
			}
		}))
		s.must(b.stop())
		testwait.Receive(t, "the freeze", frozen)
		defer thaw()
		s.expel("a")
		s.start(totalsFile, Options{Worker: "b"})
		s.addAndExpect(100, 111)
		thaw()
		s.await(a, StatusStandby)
		s.addAndExpect(1000, 1111)
	})
}

// A new version fenced the running one, and only then found that it would lose state.
func TestRefusedVersionDisturbsNothing(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		old := s.start(totalsFile, Options{})
		s.addAndExpect(1, 1)
		s.refused(strings.Replace(totalsFile, "sum(v)", "sum(v), n: count()", 1), Options{}, "--rebuild-state t")
		s.refused(strings.NewReplacer("{t:", "{u:", "from: t", "from: u").Replace(totalsFile), Options{}, "was: t")
		s.addAndExpect(2, 3)
		s.must(old.stop())
	})
}

// A worker that had run the pipeline before took it back without a review, and ignored the state
// of a newer version.
func TestEveryTakeOverReviews(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		old := s.start(totalsFile, Options{Worker: "b"})
		s.addAndExpect(1, 1)
		old.paused.Lock()
		thaw := sync.OnceFunc(old.paused.Unlock)
		defer thaw()
		s.expel("b")
		newer := s.start(strings.NewReplacer("operators: {", "operators: {n: {from: s, aggregate: {compute: {n: count()}}}, ",
			"sinks: {", "sinks: {counts: {from: n, topic: counts}, ").Replace(totalsFile), Options{Worker: "a"})
		s.addAndExpect(2, 3)
		thaw()
		s.await(old, StatusStandby)
		s.must(newer.stop())
		testwait.Until(t, "the old version's end", func() bool { return old.Status() == StatusFailed })
		if loss, ok := errors.AsType[*StateLossError](old.wait()); !ok || loss.Lost[0].Operator != "n" {
			t.Fatal(old.wait())
		}
	})
}

func TestSessionIsDoubledWhileRefused(t *testing.T) {
	s := newSite(t, kfake.GroupMinSessionTimeout(100*time.Second))
	s.start(totalsFile, Options{SessionTimeout: time.Second})
	s.addAndExpect(1, 1)
	if err := s.start(totalsFile, Options{Worker: "b", SessionTimeout: 20 * time.Minute}).wait(); !strings.Contains(fmt.Sprint(err), "--session-timeout") {
		t.Errorf("a session above the brokers' limit: %v", err)
	}
}

// withoutTransactions hides EndTxn from a cluster's ApiVersions.
type withoutTransactions struct{ client.Cluster }

func (c withoutTransactions) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp, err := c.Cluster.Request(ctx, req)
	if v, ok := resp.(*kmsg.ApiVersionsResponse); ok {
		v.ApiKeys = slices.DeleteFunc(v.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == kmsg.EndTxn.Int16() })
	}
	return resp, err
}

// A cluster without transactions was retried for ever.
func TestClusterWithoutTransactions(t *testing.T) {
	t.Parallel()
	cluster, src := withoutTransactions{newCluster(t)}, &memSource{splits: rowsFor(6, 2, 300), step: 50}
	run := func(atLeastOnce bool) error {
		p, err := open(Options{Graph: newTestGraph("plain", src).graph, Cluster: cluster, StateDir: t.TempDir(), AtLeastOnce: atLeastOnce})
		if err != nil {
			t.Fatal(err)
		}
		return errors.Join(p.Run(t.Context()), p.Close())
	}
	if err := run(false); !errors.Is(err, client.ErrUnsupported) || !strings.Contains(err.Error(), "--at-least-once") {
		t.Fatal(err)
	}
	if err := run(true); err != nil || !slices.Equal(readTopic(t, cluster, "out"), closedSums(src.splits)) {
		t.Fatalf("the results differ, or %v", err)
	}
}

// The run once advised deleting the changelog, after which the pipeline could never start again.
func TestStatePartitionsCannotChange(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.start(totalsFile, Options{})
		s.addAndExpect(1, 1)
		_ = s.refused(strings.Replace(totalsFile, "state_partitions: 1", "state_partitions: 4", 1), Options{}, "set it back to 1")
		s.addAndExpect(2, 3)
	})
}
