package client

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/twmb/franz-go/pkg/sasl"
)

// maxSpares bounds the extra connections to one broker. Further requests share the client's own.
const maxSpares = 128

// spares lends connections to requests that a broker may hold for long. It is safe for concurrent use.
//
// A broker answers a connection's requests in order, and kgo has one connection to a broker for each
// kind of request. So the long polls of two Fetchers would take turns. A spare is a kgo client whose
// only seed is the broker. It drops its connection when idle, and closes with cl.
type spares struct {
	cl *kgo.Client

	mu      sync.Mutex
	brokers map[int32]*brokerSpares
}

// brokerSpares are the spares for one address of a broker. The fields are guarded by spares.mu.
type brokerSpares struct {
	address  string
	lifetime context.Context // of the spares
	end      context.CancelFunc
	idle     []spare
	produce  *spare // see forProduce
	opened   int
}

// spare is a way to one broker.
type spare struct {
	kmsg.Requestor
	// encoded hands a Fetch to the fetchConn that it is written to. It is nil for the client's own connections.
	encoded *atomic.Pointer[pooledFetch]
}

// locate records a broker's address.
func (s *spares) locate(broker int32, host string, port int32) {
	address := address(host, port)
	s.mu.Lock()
	defer s.mu.Unlock()
	if old := s.brokers[broker]; old != nil {
		if old.address == address {
			return
		}
		old.end()
	}
	b := &brokerSpares{address: address}
	b.lifetime, b.end = context.WithCancel(s.cl.Context())
	s.brokers[broker] = b
}

// borrow returns a way to a broker on which a request waits for no other, if there is one.
// The caller calls release when the request has returned.
func (s *spares) borrow(broker int32) (to spare, release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.brokers[broker]
	if b == nil || len(b.idle) == 0 && !s.open(b) {
		return spare{Requestor: s.cl.Broker(int(broker))}, func() {}
	}
	to, b.idle = b.idle[len(b.idle)-1], b.idle[:len(b.idle)-1]
	return to, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		b.idle = append(b.idle, to)
	}
}

// forProduce returns the one way to a broker that all Produce requests take, in order. kgo waits out a quota's throttle
// in the goroutine that writes all requests to the broker, so on cl it would also hold up heartbeats and lookups.
func (s *spares) forProduce(broker int32) spare {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.brokers[broker]
	if b == nil || b.produce == nil && !s.open(b) {
		return spare{Requestor: s.cl.Broker(int(broker))}
	}
	if b.produce == nil {
		b.produce, b.idle = new(b.idle[len(b.idle)-1]), b.idle[:len(b.idle)-1]
	}
	return *b.produce
}

// open adds an idle spare, and reports whether it could.
func (s *spares) open(b *brokerSpares) bool {
	if b.opened == maxSpares || b.lifetime.Err() != nil {
		return false
	}
	encoded := new(atomic.Pointer[pooledFetch])
	dial := s.cl.OptValue(kgo.Dialer).(func(context.Context, string, string) (net.Conn, error)) // it includes TLS
	cl, err := kgo.NewClient(append(connectionOptions(s.cl), kgo.SeedBrokers(b.address),
		kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return &fetchConn{Conn: conn, encoded: encoded}, nil
		}))...)
	if err != nil {
		return false
	}
	context.AfterFunc(b.lifetime, cl.Close)
	b.idle, b.opened = append(b.idle, spare{cl.SeedBrokers()[0], encoded}), b.opened+1
	return true
}

// connectionOptions returns the options with which cl connects, except its dialer. Its others could make a spare
// consume, or register hooks twice.
func connectionOptions(cl *kgo.Client) []kgo.Opt {
	opts := []kgo.Opt{kgo.DisableClientMetrics()}
	opts = inherit[string](opts, cl, kgo.ClientID)
	opts = inherit[*kversion.Versions](opts, cl, kgo.MaxVersions)
	opts = inherit[int32](opts, cl, kgo.BrokerMaxReadBytes)
	opts = inherit[time.Duration](opts, cl, kgo.RequestTimeoutOverhead)
	mechanisms, _ := cl.OptValue(kgo.SASL).([]sasl.Mechanism)
	for _, m := range mechanisms {
		opts = append(opts, kgo.SASL(struct{ sasl.Mechanism }{m})) // without Close, which is cl's to call
	}
	return opts
}

// inherit appends an option with the value that it has in cl.
func inherit[T any](opts []kgo.Opt, cl *kgo.Client, option func(T) kgo.Opt) []kgo.Opt {
	if value, ok := cl.OptValue(option).(T); ok {
		return append(opts, option(value))
	}
	return opts
}
