package cluster

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// A machine vanishes without resetting its connections. The test logs how long its partitions
// have no leader, as clients see it; the manual quotes the figures.
func TestOthersLeadAfterALostMachine(t *testing.T) {
	for name, choose := range map[string]func(*Cluster) *Node{
		"controller": (*Cluster).Controller,
		"other":      func(c *Cluster) *Node { return c.Others(c.Controller())[0] },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := Start(t, Options{Isolated: true})
			if _, err := kadm.NewClient(c.Client()).CreateTopic(t.Context(), 30, 3, nil, "orders"); err != nil {
				t.Fatal(err)
			}
			c.Nodes()[0].Run("cluster", "wait", "--max-wait", "2m")
			lost := choose(c)
			began := time.Now()
			lost.Disconnect()
			c.AwaitFailover(lost)
			t.Logf("others lead after %.1f s", time.Since(began).Seconds())
		})
	}
}
