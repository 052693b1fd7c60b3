package log

import (
	"net"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/log/internal/meta"
)

func TestAdvertisedHost(t *testing.T) {
	for _, c := range []struct{ given, bound, node, want string }{
		{"0.0.0.0", "::", "a.example", "a.example"},
		{"", "::", "192.0.2.1", "192.0.2.1"},
		{"clients.example", "192.0.2.7", "a.example", "clients.example"},
		{"localhost", "127.0.0.1", "", "127.0.0.1"},
	} {
		if got := advertisedHost(c.given, net.ParseIP(c.bound), c.node); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestListenerIsRegisteredOnceThereIsAMajority(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	c := newCluster(t, 1)
	leaderEpoch := func() int32 { return c.image().TopicByName(topicname.ConsumerOffsets).Partitions[0].LeaderEpoch }
	brokerEpoch, before := c.image().Broker(1).Epoch, leaderEpoch()
	serveOn(t, c.node(1), ListenerOptions{Name: "EARLY"})
	if c.image().Broker(1).Epoch != brokerEpoch || leaderEpoch() != before {
		t.Error("a new listener raised an epoch")
	}

	c.add()
	c.kill(1)
	c.await("node 2 to miss the voter", func() bool { return c.node(2).meta.Quorum().Err() != nil })
	serveOn(t, c.node(2), ListenerOptions{Name: "LATE"})
	c.awaitLog(2, "no listener of this name")
	c.start(1)
	c.await("the listener", func() bool {
		return slices.ContainsFunc(c.image().Broker(2).Listeners, func(l meta.Listener) bool { return l.Name == "LATE" })
	})
}
