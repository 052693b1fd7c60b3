package client

import (
	"context"
	"net"
	"sync"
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
	fetching bool // the client's own connection for fetches is in use
	idle     []kmsg.Requestor
	opened   int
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
func (s *spares) borrow(broker int32, fetch bool) (to kmsg.Requestor, release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	own, b := s.cl.Broker(int(broker)), s.brokers[broker]
	switch {
	case b == nil:
		return own, func() {}
	case fetch && !b.fetching:
		b.fetching = true
		return own, s.locked(func() { b.fetching = false })
	case len(b.idle) == 0 && !s.open(b):
		return own, func() {}
	}
	to, b.idle = b.idle[len(b.idle)-1], b.idle[:len(b.idle)-1]
	return to, s.locked(func() { b.idle = append(b.idle, to) })
}

func (s *spares) locked(f func()) func() {
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		f()
	}
}

// open adds an idle spare, and reports whether it could.
func (s *spares) open(b *brokerSpares) bool {
	if b.opened == maxSpares || b.lifetime.Err() != nil {
		return false
	}
	spare, err := kgo.NewClient(append(connectionOptions(s.cl), kgo.SeedBrokers(b.address))...)
	if err != nil {
		return false
	}
	context.AfterFunc(b.lifetime, spare.Close)
	b.idle, b.opened = append(b.idle, spare.SeedBrokers()[0]), b.opened+1
	return true
}

// connectionOptions returns the options with which cl connects. Its others could make a spare
// consume, or register hooks twice.
func connectionOptions(cl *kgo.Client) []kgo.Opt {
	opts := []kgo.Opt{kgo.DisableClientMetrics()}
	opts = inherit[func(context.Context, string, string) (net.Conn, error)](opts, cl, kgo.Dialer) // it includes TLS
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
