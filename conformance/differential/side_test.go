package differential

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace/millrace/internal/testkit/testwait"
)

// generations are clients of several years: one speaks the encodings that another has
// forgotten.
var generations = []*kversion.Versions{kversion.V1_0_0(), kversion.V2_3_0(), kversion.V2_8_0(), kversion.V3_6_0(), kversion.V4_0_0()}

// newest is the index of the newest generation.
const newest = 4

// side is one of the brokers, and what the sequence has to remember of its answers.
type side struct {
	name    string
	addr    string
	t       *testing.T
	clients []*kgo.Client // by generation, then those of share consumers
	broker  int32
	names   names

	topics    map[string][16]byte // ids of those that were created
	producers map[string]*producer
	members   map[string]*member // the one member of each group
	pids      map[int64]int      // producer ids in the order in which they appeared
	written   map[string]bool    // partitions to which an epoch of a producer has written
	open      map[string]bool    // transactions with something in them
	queue
}

type producer struct {
	id    int64
	epoch int16
}

type member struct {
	id         string
	generation int32
	protocol   string // that its last join agreed on
}

func newSide(ctx context.Context, t *testing.T, name, addr string, names names) *side {
	t.Helper()
	s := &side{name: name, addr: addr, t: t, names: names, topics: map[string][16]byte{}, producers: map[string]*producer{}, members: map[string]*member{}, pids: map[int64]int{},
		written: map[string]bool{}, open: map[string]bool{}}
	for _, g := range generations {
		s.connect(g)
	}
	meta, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, s.clients[newest])
	if err != nil {
		t.Fatal(err)
	}
	s.broker = meta.Brokers[0].NodeID
	s.coordinators(ctx)
	s.create(ctx, newest, names.kept(), 1, 1, false)
	for _, g := range names.groups() {
		s.keep(ctx, g)
	}
	return s
}

// connect adds a client and returns its index. It keeps idle connections, since a share session ends with its own.
func (s *side) connect(versions *kversion.Versions) int {
	cl, err := kgo.NewClient(kgo.SeedBrokers(s.addr), kgo.MaxVersions(versions), kgo.RequestRetries(0), kgo.ClientID("differential"),
		kgo.ConnIdleTimeout(10*time.Minute))
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(cl.Close)
	s.clients = append(s.clients, cl)
	return len(s.clients) - 1
}

// coordinators waits until the broker answers for the sequence's groups and transactions. Kafka makes the
// topics behind them when somebody first asks.
func (s *side) coordinators(ctx context.Context) {
	for kind, key := range []string{s.names.groups()[0], s.names.prefix + "x0"} {
		s.await("coordinator of "+key, func() bool {
			req := kmsg.NewPtrFindCoordinatorRequest()
			req.CoordinatorType, req.CoordinatorKeys = int8(kind), []string{key}
			resp, err := ask[*kmsg.FindCoordinatorResponse](ctx, s, newest, req)
			return err == nil && resp.Coordinators[0].ErrorCode == 0
		})
	}
}

// await asks until a change that the broker has acknowledged is seen there. Kafka answers when its
// controller has the change; its brokers learn of it a little later.
func (s *side) await(what string, seen func() bool) {
	s.t.Helper()
	testwait.Until(s.t, s.name+": "+what, seen)
}

// ask sends a request to the broker as a client of a generation does.
func ask[R kmsg.Response](ctx context.Context, s *side, generation int, req kmsg.Request) (resp R, err error) {
	if err := s.clients[generation].Ping(ctx); err != nil { // so that it knows the broker
		return resp, err
	}
	r, err := s.clients[generation].Broker(int(s.broker)).Request(ctx, req)
	if err != nil {
		return resp, err
	}
	return r.(R), nil
}

// mustAsk is like ask, but ends the test unless the broker answers.
func mustAsk[R kmsg.Response](ctx context.Context, s *side, client int, req kmsg.Request) R {
	s.t.Helper()
	resp, err := ask[R](ctx, s, client, req)
	if err != nil {
		s.t.Fatalf("%s: %s: %v", s.name, kmsg.NameForKey(req.Key()), err)
	}
	return resp
}

// must ends the test unless an answer is a success.
func (s *side) must(answer string) {
	s.t.Helper()
	if !strings.HasPrefix(answer, "ok") {
		s.t.Fatalf("%s: %s", s.name, answer)
	}
}

// code is an error code's name.
func code(c int16) string {
	if c == 0 {
		return "ok"
	}
	if k, ok := kerr.ErrorForCode(c).(*kerr.Error); ok {
		return k.Message
	}
	return fmt.Sprint("error ", c)
}

// pid names a producer id by the order in which ids appeared.
func (s *side) pid(id int64) string {
	if id < 0 {
		return fmt.Sprint(id)
	}
	if _, ok := s.pids[id]; !ok {
		s.pids[id] = len(s.pids)
	}
	return fmt.Sprintf("pid%d", s.pids[id])
}

// producer is what the side knows of a producer; before InitProducerId nothing.
func (s *side) producer(name string) *producer {
	if s.producers[name] == nil {
		s.producers[name] = &producer{id: -1, epoch: -1}
	}
	return s.producers[name]
}
