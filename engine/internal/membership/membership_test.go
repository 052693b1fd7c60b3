package membership

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log"
)

const session = 6 * time.Second

var quiet = slog.New(slog.DiscardHandler)

// site is a log in virtual time, with the group of pipeline p.
type site struct {
	*testing.T
	node   *log.Node
	client *client.Client
}

func onSite(t *testing.T, test func(s *site)) {
	synctest.Test(t, func(t *testing.T) {
		node, err := log.Open(t.Context(), log.Options{DataDir: "data", FS: vfstest.NewMem(), Logger: quiet})
		if err != nil {
			t.Fatal(err)
		}
		s := &site{t, node, client.New(node.Session(log.SessionOptions{}), client.Options{Logger: quiet})}
		t.Cleanup(func() { s.must(node.Close(context.Background())) })
		s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "p.splits", Partitions: 1}))
		test(s)
	})
}

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// link is a worker's way to the log.
type link struct {
	client.Cluster
	cut   atomic.Bool // requests wait while it is set
	joins atomic.Int32
}

func (l *link) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	for l.cut.Load() {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(10 * time.Millisecond):
		}
	}
	if req.Key() == kmsg.JoinGroup.Int16() {
		l.joins.Add(1)
	}
	return l.Cluster.Request(ctx, req)
}

type worker struct {
	*Member
	*link
	s *site
}

// start starts a worker with 6 state partitions, and lets the group settle.
func (s *site) start(name, version string, workers int, l *layout.Layout) *worker {
	w := s.launch(name, 1, version, workers, l)
	for view, changed := w.View(); view.Shards == 0; view, changed = w.View() {
		<-changed
	}
	awaitRebalance()
	return w
}

// launch starts a worker, and does not wait for it to join.
func (s *site) launch(name string, format int, version string, workers int, l *layout.Layout) *worker {
	w := &worker{link: &link{Cluster: s.node.Session(log.SessionOptions{})}, s: s}
	w.Member = New(Options{
		Client: client.New(w.link, client.Options{Logger: quiet}), Name: "p", Instance: "p/" + name, Topic: "p.splits", Session: session, Logger: quiet,
		Format: format, Version: version, Workers: workers, Partitions: 6, Console: "http://" + name, Layout: l,
	})
	s.Cleanup(w.leave)
	w.Start()
	return w
}

// awaitRebalance waits until every worker has had a heartbeat.
func awaitRebalance() { time.Sleep(2 * heartbeatEvery) }

func (w *worker) leave() {
	w.cut.Store(false)
	_ = w.Leave(context.Background()) // a fenced worker cannot
}

func (w *worker) view() View {
	view, _ := w.View()
	return view
}

func (w *worker) holds(assigned ...int) {
	w.s.Helper()
	if got := w.view().Assigned; !slices.Equal(got, assigned) {
		w.s.Fatalf("%s holds the shards %v, want %v", w.name, got, assigned)
	}
}

func (w *worker) lease(shard int) *Lease {
	w.s.Helper()
	t, err := w.Assignment(shard).Acquire(w.s.Context(), nil)
	w.s.must(err)
	return t
}

func distributed(epoch uint64, shards int, version string) *layout.Layout {
	return &layout.Layout{Epoch: epoch, Shards: shards, Version: version}
}

func cutOf(l *layout.Layout) *layout.Layout {
	return &layout.Layout{Epoch: l.Epoch + 1, Shards: l.Shards, Version: l.Version, Cut: true}
}

func TestGrowsOnceTheNewWorkerIsWarm(t *testing.T) {
	onSite(t, func(s *site) {
		a := s.start("a", "A", 2, nil)
		first := a.lease(0)
		b, standby := s.start("b", "A", 2, nil), s.start("c", "A", 2, nil)
		b.holds(1)
		time.Sleep(time.Minute)
		if got := b.view().Follow; a.view().Shards != 1 || !slices.Equal(got, []int32{3, 4, 5}) || len(standby.view().Follow) != 6 {
			s.Fatalf("before b is warm, it sees %+v", b.view())
		}
		joins := a.joins.Load()
		b.SetWarm([]int32{3, 4})
		standby.SetWarm([]int32{0, 1, 2, 3, 4, 5})
		if awaitRebalance(); a.joins.Load() != joins {
			s.Error("warmth that does not matter has caused a rebalance")
		}
		b.SetWarm([]int32{3, 4, 5})
		if awaitRebalance(); a.view().Shards != 2 {
			s.Fatalf("after b is warm, a sees %+v", a.view())
		}
		a.Announce(distributed(5, 2, "A"))
		if awaitRebalance(); len(b.view().Follow) > 0 || first.Ended() {
			s.Errorf("after the rescale, b sees %+v; a's lease has ended: %t", b.view(), first.Ended())
		}
		described, err := Describe(s.Context(), s.client, "p")
		if s.must(err); !reflect.DeepEqual(described, b.view().Workers) || described[1].Console != "http://b" || !strings.Contains(described[2].Why, "options.workers is 2") {
			s.Errorf("the group is described as %+v", described)
		}
	})
}

func TestAnOrdinaryCutCausesNoRebalance(t *testing.T) {
	onSite(t, func(s *site) {
		l := distributed(1, 2, "A")
		a, b := s.start("a", "A", 2, l), s.start("b", "A", 2, l)
		joins := a.joins.Load() + b.joins.Load()
		for _, l := range []*layout.Layout{cutOf(l), distributed(3, 2, "A"), distributed(0, 4, "Z")} {
			a.Announce(l)
			b.Announce(l)
			awaitRebalance()
		}
		if a.joins.Load()+b.joins.Load() != joins {
			s.Error("the group has rebalanced")
		}
	})
}

func TestAFrozenWorkerLosesItsShardWithinASession(t *testing.T) {
	onSite(t, func(s *site) {
		l := distributed(1, 3, "A")
		a, b, c := s.start("a", "A", 3, l), s.start("b", "A", 3, l), s.start("c", "A", 3, l)
		kept, shard := b.lease(b.view().Assigned[0]), a.lease(0)
		a.cut.Store(true)
		time.Sleep(session / 2)
		c.leave() // a rebalance, which waits for a
		time.Sleep(session/2 + 2*heartbeatEvery)
		b.holds(0, 1, 2)
		if kept.Ended() || !shard.Ended() || b.view().Shards != 3 {
			s.Fatalf("leases have ended: b's %t, a's %t; b sees %+v", kept.Ended(), shard.Ended(), b.view())
		}
		view, changed := b.View()
		for ; view.Shards != 1; view, changed = b.View() { // with time alone
			<-changed
		}
		a.cut.Store(false)
		awaitRebalance()
		if _, err := a.Assignment(0).Acquire(s.Context(), nil); !errors.Is(err, ErrReplaced) {
			s.Errorf("the woken worker acquires its old shard: %v", err)
		}
	})
}

func TestAWorkerThatIsCutOffWhileItJoinsLosesItsShards(t *testing.T) {
	onSite(t, func(s *site) {
		a := s.start("a", "A", 2, nil)
		lease := a.lease(0)
		a.cut.Store(true)
		a.Announce(distributed(1, 2, "A"))
		if <-lease.Lost; !errors.Is(lease.Err, client.ErrSessionExpired) {
			s.Errorf("the lease has ended with %v", lease.Err)
		}
	})
}

func TestShardsGoToTheNewVersionAtTheCut(t *testing.T) {
	onSite(t, func(s *site) {
		l := distributed(1, 2, "A")
		old, b := s.start("a", "A", 2, l), s.start("b", "B", 2, l)
		if view := b.view(); view.Version != "A" || !strings.Contains(view.Workers[1].Why, "version B") {
			s.Fatalf("in a tie, b sees %+v", view)
		}
		c := s.start("c", "B", 2, l)
		if old.holds(0, 1); old.view().Version != "B" {
			s.Fatalf("the old worker sees %+v", old.view())
		}
		old.Announce(cutOf(l))
		_, err := b.Assignment(0).Acquire(s.Context(), func() {})
		s.must(err)
		awaitRebalance()
		old.holds()
		c.holds(1)
	})
}

func TestARestartRebalancesOnlyIfTheWorkerHasChanged(t *testing.T) {
	onSite(t, func(s *site) {
		l := distributed(1, 2, "A")
		a, first := s.start("a", "A", 2, l), s.start("b", "A", 2, l)
		joins := a.joins.Load()
		if s.start("b", "A", 2, l).holds(1); a.joins.Load() != joins {
			s.Error("an equal process has caused a rebalance")
		}
		for range 2 {
			if _, err := first.Assignment(1).Acquire(s.Context(), nil); !errors.Is(err, client.ErrFenced) {
				s.Errorf("the replaced process gets %v", err)
			}
		}
		s.start("b", "B", 2, l).holds()
		a.holds(0, 1)
	})
}

func TestWorkersOfTwoFormatsNeverShareTheGroup(t *testing.T) {
	onSite(t, func(s *site) {
		a, b := s.start("a", "A", 1, nil), s.start("b", "A", 1, nil)
		lease, joins := a.lease(0), a.joins.Load()
		upgraded, stoodBy, acquired := s.launch("c", 2, "A", 1, nil), atomic.Bool{}, make(chan error, 1)
		go func() {
			_, err := upgraded.Assignment(0).Acquire(s.Context(), func() { stoodBy.Store(true) })
			acquired <- err
		}()
		time.Sleep(time.Minute)
		if !stoodBy.Load() || lease.Ended() || a.joins.Load() != joins {
			s.Fatalf("the new worker stands by: %t; the old one's lease has ended: %t", stoodBy.Load(), lease.Ended())
		}
		a.leave()
		awaitRebalance()
		b.holds(0)
		upgraded.holds()

		b.cut.Store(true) // as if it were killed
		s.must(<-acquired)
		late := s.launch("d", 1, "A", 1, nil)
		time.Sleep(time.Minute)
		late.holds()
		described, err := Describe(s.Context(), s.client, "p")
		if s.must(err); len(described) != 1 || described[0].Format != 2 {
			s.Errorf("the group is %+v", described)
		}
	})
}

func TestOtherConsumersInTheGroupAreAnError(t *testing.T) {
	onSite(t, func(s *site) {
		consumer := s.client.NewGroup(client.GroupOptions{Group: "p", Topics: []string{"p.splits"}, Heartbeat: heartbeatEvery})
		_, err := consumer.Join(s.Context())
		s.must(err)
		if _, err := s.launch("a", 1, "A", 1, nil).Assignment(0).Acquire(s.Context(), func() {}); !errors.Is(err, kerr.InconsistentGroupProtocol) {
			s.Errorf("the worker gets %v", err)
		}
		s.must(consumer.Leave(s.Context()))
	})
}

func TestUserDataIsSmall(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	var members []client.GroupMember
	for i := range 32 {
		name := fmt.Sprintf("%016x", random.Uint64())
		claim := layout.Claim{Layout: distributed(1, 32, "0123456789abcdef"), Warm: layout.SetOf(layout.Partitions(layout.Place(1024, 32), i))}
		claim.Setup = layout.Setup{Version: "0123456789abcdef", Console: "https://" + name + ".example:8080", Workers: 32, Partitions: 1024}
		members = append(members, client.GroupMember{ID: name, Instance: name, Topics: []string{"t"}, UserData: encode(claim)})
	}
	members = append(members, client.GroupMember{ID: "garbled", Topics: []string{"t"}, UserData: []byte("x")},
		client.GroupMember{ID: "huge", Topics: []string{"t"}, UserData: encode(layout.Claim{Layout: distributed(9, 1<<30, "")})})
	plan, err := assignor{topic: "t"}.Assign(members, nil)
	size := 0
	for _, m := range members {
		size += len(m.UserData) + len(plan[m.ID].UserData)
	}
	if r := readRoster(plan[members[0].ID]); err != nil || len(r.Workers) != 32 || size > 64<<10 || r.Running != 32 {
		t.Errorf("the coordinator stores %d bytes for %+v: %v", size, r, err)
	}
}
