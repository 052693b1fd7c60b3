//go:build unix

package recovery

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/rig"
)

// Each chart's cents add up to those of the orders in its range.
const charted = `pipeline: shop
sources:
  orders: {topic: orders, schema: {shop: int64, cents: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s, idle: never}}
operators:
  hourly: {from: orders, aggregate: {by: shop, window: {tumbling: 1h}, emit: on_change, compute: {cents: sum(cents)}}}
sinks:
  sales: {from: orders, topic: {name: sales, timestamp: event_time}}
  hours: {from: hourly, topic: hours}
charts:
  total: {from: sales, show: number, compute: {cents: sum(cents)}}
  recent: {from: sales, show: bar, by: shop, compute: {cents: sum(cents)}, last: 24h}
  trend: {from: hours, show: line, y: cents, by: shop}
  today: {from: hours, show: number, compute: {cents: sum(cents)}, last: 24h}
`

// shop writes the orders of charted, and knows their sums.
type shop struct{ total, recent int64 }

func TestDashboardOverImportedTieredTopics(t *testing.T) {
	store := rig.StartMinIO(t)
	source, imported := newSite(t, store), newSite(t, store)
	source.startNode("--data " + source.data)
	imported.startNode("--data " + imported.data)
	for _, topic := range []string{"orders", "sales"} {
		source.await("topic create "+topic+" --partitions 1 -c remote.storage.enable=true -c local.retention.ms=1 -c segment.bytes=4096", "")
	}
	var sold shop
	run := func(s *site, hoursAgo ...int) {
		t.Helper()
		worker := (&rig.Node{Brokers: s.brokers}).Run(t, charted)
		for _, hours := range hoursAgo {
			sold.order(s, time.Duration(hours)*time.Hour)
			rig.Until(t, func() error { return sold.compare(s) })
		}
		if err := worker.Stop(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
	}
	check := func(when string) {
		t.Helper()
		imported.awaitOnlyInTier("orders", "sales")
		if err := sold.compare(imported); err != nil {
			t.Fatalf("%s: %v", when, err)
		}
	}
	rewind := "pipeline rewind " + rig.WriteFile(t, "shop.yaml", charted) + " --yes --to "
	run(source, 72, 30)
	source.must("", rewind+"earliest") // sales gets its rows twice, and the charts must leave out the first
	run(source, 20)
	source.awaitOnlyInTier("orders", "sales")

	imported.await("cluster import --source "+source.brokers, "")
	check("before the cut-over")
	imported.await("cluster import --cut-over --yes --source "+source.brokers, "")
	source.kill()
	run(imported, 10)
	check("after the cut-over")
	imported.must("", rewind+"earliest")
	run(imported, 5)
	check("after a rewind")
}

// order writes orders of some age twice, and aborts the first.
func (sold *shop) order(s *site, age time.Duration) {
	cl, at := s.client(kgo.TransactionalID("till")), time.Now().Add(-age)
	for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		var records []*kgo.Record
		for cents := range 100 {
			value := fmt.Appendf(nil, `{"shop":%d,"cents":%d,"at":%d}`, cents%3, cents+1, at.UnixMilli())
			records = append(records, &kgo.Record{Topic: "orders", Timestamp: at, Value: value})
		}
		if err := cmp.Or(cl.BeginTransaction(), cl.ProduceSync(s.t.Context(), records...).FirstErr(), cl.EndTransaction(s.t.Context(), end)); err != nil {
			s.t.Fatal(err)
		}
	}
	sold.total += 5050
	if age < 24*time.Hour {
		sold.recent += 5050
	}
}

// compare asks for each chart as the dashboard does, and for the orders themselves.
func (sold *shop) compare(s *site) error {
	var outputs struct {
		Charts []struct {
			Sink, Query string
			LastSeconds int `json:"last_seconds"`
		}
	}
	if err := s.get("/v1/pipelines/shop/outputs", &outputs); err != nil || len(outputs.Charts) == 0 {
		return fmt.Errorf("no charts: %v", err)
	}
	wanted := map[string]int64{"source=orders&from=-24h": sold.recent, "sql=SELECT+cents+FROM+orders": sold.total}
	for _, chart := range outputs.Charts {
		query := "source=shop:" + chart.Sink + "&" + chart.Query
		wanted[query] = sold.total
		if chart.LastSeconds > 0 {
			wanted[query] = sold.recent
		}
	}
	for query, want := range wanted {
		var answer struct {
			Rows  []struct{ Cents int64 }
			Notes []string
		}
		err := s.get("/v1/query?"+query, &answer)
		var got int64
		for _, row := range answer.Rows {
			got += row.Cents
		}
		if err != nil || got != want || strings.Contains(fmt.Sprint(answer.Notes), "incomplete") {
			return fmt.Errorf("%s has %d cents and the notes %q (%v), want %d", query, got, answer.Notes, err, want)
		}
	}
	return nil
}

func (s *site) get(path string, answer any) error {
	response, err := http.Get("http://" + s.console + path)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s (%v)", response.Status, text, err)
	}
	return json.Unmarshal(text, answer)
}

func (s *site) awaitOnlyInTier(topics ...string) {
	s.t.Helper()
	ends, err := kadm.NewClient(s.client()).ListEndOffsets(s.t.Context(), topics...)
	if err != nil {
		s.t.Fatal(err)
	}
	for _, topic := range topics {
		s.await("topic describe -o json "+topic, fmt.Sprint(`"local_start": `, ends[topic][0].Offset))
	}
}
