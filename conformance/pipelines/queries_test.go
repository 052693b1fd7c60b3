package pipelines

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/kafka"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// A query seeks by time, skips aborted records, recognizes a compacted topic, and finds a pipeline's sink.
func queries(t *testing.T, k *kafka.Cluster) {
	ts := topicsOf(t, k)
	ts.create("asked", 3)
	ts.write("asked", 0, `{"city":"Lima","n":1}`, `{"city":"Oslo","n":2}`)
	ts.write("asked", 1, `{"city":"Lima","n":4}`)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	aborting, err := kgo.NewClient(kgo.SeedBrokers(k.Plain...), kgo.TransactionalID("asked-aborts"), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1))
	check(err)
	defer aborting.Close()
	check(aborting.BeginTransaction())
	check(aborting.ProduceSync(t.Context(), &kgo.Record{Topic: "asked", Value: []byte(`{"city":"Lima","n":100}`)}).FirstErr())
	check(aborting.EndTransaction(t.Context(), kgo.TryAbort))
	query := func(args ...string) string {
		return must(t, append([]string{"query", "--brokers", k.Brokers()}, args...)...)
	}
	want := func(rows string, args ...string) {
		t.Helper()
		if got := query(append(args, "-o", "csv")...); got != "city,n\n"+rows {
			t.Errorf("query %v gives %q, want %q", args, got, rows)
		}
	}
	want("Lima,5\nOslo,2\n", "asked", "--from=-1d", "--by=city", "--compute=n: sum(n)")
	want("", "asked", "--from=2200-01-01")

	text := query("asked", "--by=city", "--compute=n: sum(n)", "--as-pipeline")
	_, text, _ = strings.Cut(text, "\nsources:")
	startPipeline(t, "pipeline: asked_query\nsources:"+strings.Replace(text, "stdout: {}", "topic: answers", 1), "--brokers", k.Brokers())
	await := func(rows string) {
		testwait.Until(t, "the totals "+rows, func() bool {
			got, _, _ := millrace(t, "query", "asked_query:groups", "--brokers", k.Brokers(), "-o", "csv")
			return got == "city,n\n"+rows
		})
	}
	await("Lima,5\nOslo,2\n")
	ts.write("asked", 2, `{"city":"Oslo","n":8}`)
	await("Lima,5\nOslo,10\n")
	want("Lima,5\nOslo,10\n", "answers")
}
