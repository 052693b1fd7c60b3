package engine

import (
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
)

// TestTombstoneRetention: a new changelog says how long it keeps tombstones, and what an
// existing one says counts. With a short value of the cluster's, windows that had closed
// were yielded again after a restart.
func TestTombstoneRetention(t *testing.T) {
	t.Parallel()
	cluster := newCluster(t)
	c := client.New(cluster, client.Options{})
	if err := c.CreateTopics(t.Context(), client.TopicSpec{Name: "older.changelog", Partitions: 8, Configs: map[string]string{"cleanup.policy": "compact", "delete.retention.ms": "5000"}}); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]time.Duration{"older": 5 * time.Second, "newer": 24 * time.Hour} {
		p := openPipeline(t, newTestGraph(name, &memSource{splits: rowsFor(1, 1, 10), step: 10}), cluster, t.TempDir())
		p.options.State.Beside = []string{"older", "newer"} // they share a topic
		if err := p.Run(t.Context()); err != nil {
			t.Fatal(err)
		}
		p.Close()
		configs, err := c.TopicConfigs(t.Context(), name+".changelog")
		if err != nil || configs["delete.retention.ms"] != fmt.Sprint(want.Milliseconds()) || p.shard.State.Tombstones != want {
			t.Errorf("%s: the changelog says %s, %v; the pipeline counts on %s", name, configs["delete.retention.ms"], err, p.shard.State.Tombstones)
		}
	}
}
