package pipelines

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/kafka"
)

const aged = `
pipeline: aged
options: {state_partitions: 2}
sources:
  orders: {topic: {name: aged-in, end: latest}, schema: {at: timestamp, amount: int64}, event_time: {field: at, out_of_order: 0s}}
operators:
  daily: {from: orders, aggregate: {window: {tumbling: 1d}, emit: on_change, compute: {orders: count()}}}
  total: {from: orders, aggregate: {compute: {orders: count()}}}
sinks:
  days: {from: daily, topic: aged-days}
  all: {from: total, topic: aged-all}
`

// A column is added when 53 of 60 days of input are deleted, as in the guide. No day is lost, and the total stays.
func editedAfterATrim(t *testing.T, k *kafka.Cluster) {
	ts := topicsOf(t, k)
	ts.create("aged-in", 1)
	for day := range 60 {
		at := time.Date(2026, 1, 1+day, 12, 0, 0, 0, time.UTC)
		record := &kgo.Record{Topic: "aged-in", Value: fmt.Appendf(nil, `{"at":%q,"amount":5}`, at.Format(time.RFC3339))}
		if err := ts.client.ProduceSync(t.Context(), record).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	run := func(text string, flags ...string) {
		t.Helper()
		file := filepath.Join(dir, "aged.yaml")
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		must(t, append([]string{"run", file, "--brokers", k.Brokers(), "--admin-listen", "none", "--data", filepath.Join(dir, "data")}, flags...)...)
	}
	expect := func(sink, compute, want string) {
		t.Helper()
		if got := strings.TrimSpace(must(t, "query", "aged:"+sink, "--compute", compute, "-o", "json", "--brokers", k.Brokers())); got != want {
			t.Errorf("%s has %s, want %s", sink, got, want)
		}
	}
	run(aged)
	must(t, "topic", "trim", "aged-in", "--before", "53", "--brokers", k.Brokers())
	edited := strings.ReplaceAll(aged, "orders: count()", "orders: count(), revenue: sum(amount)")
	run(edited, "--rebuild-state", "all")
	const sums = "rows: count(), n: sum(orders), sum: sum(revenue)"
	expect("days", sums, `{"rows":60,"n":60,"sum":35}`)
	expect("all", sums, `{"rows":1,"n":60,"sum":null}`)
	run(edited, "--accept-gap")
	expect("all", sums, `{"rows":1,"n":60,"sum":35}`)
}
