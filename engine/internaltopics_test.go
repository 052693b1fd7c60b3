package engine

import (
	"maps"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/internal/kafka/client"
)

// TestInternalTopics: the pipeline's own topics have the settings that docs/guide/kafka.md gives to
// those who create them by hand. They used to have the cluster's segments of 1 GiB, which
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
	page, err := os.ReadFile("../docs/guide/kafka.md")
	if err != nil {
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
		command := regexp.MustCompile(`(?m)^millrace topic create ` + regexp.QuoteMeta(spec.Name) + ` (?:.*\\\n)*.*`).FindString(string(page))
		documented := map[string]string{}
		for _, m := range regexp.MustCompile(`-c (\S+)=(\S+)`).FindAllStringSubmatch(command, -1) {
			documented[m[1]] = m[2]
			if !strings.Contains(string(page), "`"+m[1]+"="+m[2]+"`") {
				t.Errorf("docs/guide/kafka.md: the table of topics lacks `%s=%s` of %s", m[1], m[2], spec.Name)
			}
		}
		if !maps.Equal(documented, want) {
			t.Errorf("docs/guide/kafka.md creates %s with %v, the engine with %v", spec.Name, documented, want)
		}
		if spec.Name == p.shard.Plan.SplitsTopic() && !strings.Contains(command, "-p "+strconv.Itoa(int(spec.Partitions))) {
			t.Errorf("docs/guide/kafka.md: %q", command)
		}
	}
}
