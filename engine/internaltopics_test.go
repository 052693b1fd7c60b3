package engine

import (
	"maps"
	"testing"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/internal/kafka/client"
)

// TestInternalTopics: the pipeline's own topics have small segments. They used to have the cluster's segments of 1 GiB, which
// compaction leaves alone until they are full: after a few days every start read all of it.
func TestInternalTopics(t *testing.T) {
	t.Parallel()
	cluster := newCluster(t)
	g := newTestGraph("ad_metrics", &memSource{splits: rowsFor(3, 2, 50), step: 20})
	p := openPipeline(t, g, cluster, t.TempDir())
	defer p.Close()
	if err := p.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	c := client.New(cluster, client.Options{})
	for _, spec := range []client.TopicSpec{committed.SplitsSpec(p.shard.Plan), committed.ChangelogSpec(p.shard.Plan)} {
		want := maps.Clone(spec.Configs)
		maps.Copy(want, spec.Tuning)
		have, err := c.TopicConfigs(t.Context(), spec.Name)
		if err != nil {
			t.Fatal(err)
		}
		for k, v := range want {
			if have[k] != v {
				t.Errorf("topic %s: %s is %q, want %q", spec.Name, k, have[k], v)
			}
		}
	}
}
