package log

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace/millrace/log/internal/metrics"
)

// Metrics returns a Prometheus collector of the metrics in docs/reference/metrics.md. Offsets and
// lag use kafka_exporter's names, and replication the JMX exporter's, so Kafka dashboards
// work. It may be collected concurrently, even while the node closes.
func (n *Node) Metrics() prometheus.Collector { return &collector{n} }

// collector reads the node when it is scraped.
//
// Updating a registry on every request would cost a label lookup and a lock. Requests only
// increment atomic counters, and the scrape does the rest:
//
//  1. Collect allocates in proportion to its output, and never under a lock that requests
//     need.
//  2. Coordinators report a few groups at a time between their other work, for up to
//     scrapeTimeout. Groups not reached are missing, never wrong.
//  3. Label values that clients control are bounded: topics are counted by name up to a
//     limit, and error codes and API keys are Kafka's.
type collector struct{ n *Node }

// scrapeTimeout bounds how long a scrape waits for the coordinators.
const scrapeTimeout = 5 * time.Second

// families are the metrics of this package; each file adds its own.
var families metrics.Families

// Describe implements prometheus.Collector.
func (c *collector) Describe(ch chan<- *prometheus.Desc) { families.Describe(ch) }

// Collect implements prometheus.Collector.
func (c *collector) Collect(ch chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), scrapeTimeout)
	defer cancel()
	e := metrics.Emitter(ch)
	im := c.n.meta.Image()
	collectRequests(e, c.n.broker.Stats())
	c.n.collectNode(ctx, e, im)
	collectStorage(e, c.n.disk.Stats())
	c.n.collectTier(e)
	c.n.collectBackup(e)
	collectShareLeader(e, c.n.broker.ShareStats())
	leaders := c.n.collectPartitions(e, im)
	c.n.collectFollowers(e, leaders)
	c.n.collectReplication(e, im)
	c.n.collectController(e, im)
	c.n.collectGroups(ctx, e, im, leaders)
}
