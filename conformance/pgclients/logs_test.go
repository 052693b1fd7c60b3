package pgclients

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/cluster"
	"github.com/millrace/millrace/conformance/kafka"
	"github.com/millrace/millrace/conformance/rig"
)

// calmCommits is how many commits the answers must show between faults.
const calmCommits = 50

func TestOneNode(t *testing.T) {
	at, flags := sqlFlags(t)
	brokers := "127.0.0.1:" + rig.FreePort(t)
	startShop(t, append(flags, "--listen", brokers), "--brokers", brokers)
	awaitShop(t, at.url("shop"))
	compareClients(t, at)
}

// The nodes serve, and the pipelines run elsewhere.
func TestThreeNodes(t *testing.T) {
	servers := map[*cluster.Node]server{}
	c := cluster.Start(t, cluster.Options{Prepare: func(n *cluster.Node) {
		at, flags := sqlFlags(t)
		servers[n] = at
		n.Flags = append(flags, "--registry-listen", "none")
	}})
	nodes, brokers := c.Nodes(), strings.Join(c.Brokers(), ",")
	t.Run("clients", func(t *testing.T) {
		createTopics(t, c.Client(), shopTopics)
		startWorker(t, "shop", "--brokers", brokers)
		fillShop(t, "--brokers", brokers)
		awaitShop(t, servers[nodes[1]].url("shop"))
		compareClients(t, servers[nodes[1]])
	})
	t.Run("one commit", func(t *testing.T) {
		createTopics(t, c.Client(), liveTopics)
		startWorker(t, "live", "--brokers", brokers)
		feed(t, c.Client())
		// Each node is killed once: among them are the leaders of the sinks and the coordinator of the transaction.
		for i, victim := range nodes {
			watch(t, servers[nodes[(i+1)%len(nodes)]], func(w *watcher) {
				w.awaitCommits(calmCommits)
				w.failOver(func() {
					victim.Kill()
					c.AwaitFailover(victim)
					w.awaitCommits(10)
					victim.Start()
					c.AwaitInSync()
				})
			})
		}
	})
}

// The worker of the shop serves both pipelines.
func TestOnApacheKafka(t *testing.T) {
	k := kafka.Start(t, kafka.Options{Brokers: 3})
	at, flags := sqlFlags(t)
	createTopics(t, k.Client(), shopTopics)
	startWorker(t, "shop", append(flags, "--brokers", k.Brokers())...)
	fillShop(t, "--brokers", k.Brokers())
	awaitShop(t, at.url("shop"))
	t.Run("clients", func(t *testing.T) { compareClients(t, at) })
	t.Run("one commit", func(t *testing.T) {
		createTopics(t, k.Client(), liveTopics)
		startWorker(t, "live", "--brokers", k.Brokers())
		feed(t, k.Client())
		watch(t, at, func(w *watcher) {
			w.awaitCommits(3 * calmCommits)
			coordinator := kadm.NewClient(k.Client()).FindTxnCoordinators(t.Context(), "live/0")["live/0"]
			must(t, coordinator.Err)
			w.failOver(func() {
				victim := k.Machines[coordinator.NodeID-1]
				victim.Kill()
				w.awaitCommits(10)
				victim.Relaunch()
				k.Await()
			})
			w.awaitCommits(calmCommits)
		})
	})
}

// createTopics gives each topic a partition on each of three brokers. policies has their cleanup.policy.
func createTopics(t *testing.T, client *kgo.Client, policies map[string]string) {
	for topic, policy := range policies {
		_, err := kadm.NewClient(client).CreateTopic(t.Context(), 3, 3, map[string]*string{"cleanup.policy": &policy}, topic)
		must(t, err)
	}
}
