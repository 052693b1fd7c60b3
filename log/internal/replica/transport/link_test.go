package transport

import (
	"log/slog"
	"testing"

	"github.com/millrace/millrace/log/internal/peer/peertest"
	"github.com/millrace/millrace/log/internal/replication"
)

// askedSink signals that it was asked for a fetch.
type askedSink chan struct{}

func (s askedSink) Fetch(uint64) (replication.Fetch, bool) {
	s <- struct{}{}
	return replication.Fetch{}, false
}

func (askedSink) Receive(replication.Answer, []byte) {}
func (askedSink) Retry()                             {}

// A follower that closed while its leader was away still owes a Leave. Its timer sent that
// after its successor's fetch, which the leader then never answered.
func TestReplacedFeedSendsNothing(t *testing.T) {
	t.Parallel()
	fabric := peertest.New(t)
	start := func(node int32) *Transport {
		rate := func() int64 { return 1 << 20 }
		tr := New(Options{Peers: fabric.Network(node), Source: func(Key) Source { return nil },
			SendRate: rate, ReceiveRate: rate, Logger: slog.New(slog.DiscardHandler)})
		t.Cleanup(tr.Close)
		return tr
	}
	follower, old, next := start(2), make(askedSink, 100), make(askedSink, 100)
	closed := follower.Follow(1, Key{}, old)
	closed.Close()
	successor := follower.Follow(1, Key{}, next)
	successor.Notify()
	start(1)
	<-next
	before := len(old)
	closed.Notify()
	successor.Notify()
	<-next
	if len(old) > before {
		t.Error("the closed feed was asked for a fetch after its successor")
	}
}
