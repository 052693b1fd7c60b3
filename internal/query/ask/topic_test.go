package ask_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/query/ask"
)

func TestQueryOfSeveralTopics(t *testing.T) {
	onLog(t, func(f *fixture) {
		for topic, rows := range map[string][]string{"usage-a": {"a=1", "b=1", "c=1"}, "usage-b": {"a=1"}, "usage-q.changelog": {"a=1"}, "other": {"a=1"}} {
			f.createTopic(topic, "delete")
			f.commit(topic, rows...)
		}
		const want = "record_topic,n\nusage-a,3\nusage-b,1\n"
		for _, source := range []string{"usage-*", "usage-a,usage-b"} {
			q := ask.Query{SQL: fmt.Sprintf(`SELECT record_topic, count(*) AS n FROM "%s" GROUP BY 1 ORDER BY 1`, source)}
			if got := f.ask(q); got.rows != want {
				f.Errorf("%s: got %v", source, got)
			}
		}
		const file = "pipeline: q\nsources: {s: {topic: 'usage-*', schema: {k: string}}}\nsinks: {s: {from: s, topic: usage-a}}\n"
		plan, err := ask.Component(ask.Query{Source: "q.yaml"}, []byte(file), "s", ask.Env{Cluster: f.cluster, TempDir: f.TempDir()})
		f.must(err)
		var rows strings.Builder
		_, err = plan.Run(f.Context(), ask.NewWriter(&rows, "csv", false, nil))
		if f.must(err); rows.String() != "k\na\n" {
			f.Errorf("a source reads the topic of its pipeline's sink: %q", rows.String())
		}

		f.createTopic("usage-table", "compact")
		for source, want := range map[string]string{"none-*": "no topic matches", "usage-a,none": "none does not exist", "usage-*": "usage-table is compacted"} {
			if got := f.ask(ask.Query{Source: source}); !strings.Contains(fmt.Sprint(got.err), want) {
				f.Errorf("%s: got %v, want %q", source, got, want)
			}
		}
	})
}
