package queries

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/rig"
)

// The sales span two weeks, in which the clocks go back in Berlin and then in New York.
var firstSale = time.Date(2025, 10, 22, 0, 0, 0, 0, time.UTC)

const (
	saleCount = 4000
	saleGap   = 5 * time.Minute
	maxDelay  = 3 * time.Hour // of a record after its sale
	saleKeys  = 501           // of the compacted topic; a multiple of its partitions
)

// tables gives DuckDB the rows of the sources, as sales and latest.
const tables = `set TimeZone = 'UTC';
create table sales (id bigint, city varchar, n bigint, price decimal(18, 2), paid boolean, sold timestamptz);
create table latest as from sales;
copy sales from 'ordered.jsonl' (format json);
copy latest from 'latest.jsonl' (format json);
`

// fill writes the same sales in the order of their time as "ordered", and of their arrival as "sales", both to topics
// and to files. In the compacted topic "latest" they replace and delete each other.
func (s *site) fill(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	orNull := func(format string, value any) string {
		if rng.IntN(8) == 0 {
			return "null"
		}
		return fmt.Sprintf(format, value)
	}
	var ordered, sales, changes []*kgo.Record
	latest := make([]*kgo.Record, saleKeys)
	for id := range saleCount {
		sold := firstSale.Add(time.Duration(id) * saleGap)
		value := fmt.Appendf(nil, `{"id":%d,"city":%s,"n":%s,"price":%s,"paid":%s,"sold":%q}`, id,
			orNull("%q", pick(rng, "Lima", "lima", "Łódź", "Oslo", `a, "b"`, "東京")), orNull("%d", rng.IntN(30)-10),
			orNull("%.2f", float64(rng.IntN(20000)-2000)/100), orNull("%t", rng.IntN(3) > 0), sold.Format(time.RFC3339))
		ordered = append(ordered, &kgo.Record{Topic: "ordered", Value: value, Timestamp: sold})
		sales = append(sales, &kgo.Record{Topic: "sales", Partition: rng.Int32N(3), Value: value, Timestamp: sold.Add(time.Duration(rng.Int64N(int64(maxDelay))))})
		key := rng.Int32N(saleKeys)
		latest[key] = &kgo.Record{Topic: "latest", Partition: key % 3, Key: fmt.Append(nil, key), Value: pick(rng, value, value, value, nil), Timestamp: sold}
		changes = append(changes, latest[key])
	}
	slices.SortFunc(sales, func(a, b *kgo.Record) int { return a.Timestamp.Compare(b.Timestamp) })
	for name, records := range map[string][]*kgo.Record{"ordered.jsonl": ordered, "sales.jsonl": sales, "latest.jsonl": latest} {
		var text strings.Builder
		for _, r := range records {
			if r != nil && r.Value != nil {
				fmt.Fprintf(&text, "%s\n", r.Value)
			}
		}
		s.write(t, name, text.String())
	}
	must(t, rig.DuckDB(t, s.dir, tables+`copy (from sales order by hash(id)) to 'sales.csv'; copy sales to 'sales.parquet';
copy (select id * 7919 % 50021 as k, id from range(120000) t(id)) to 'many.csv'`))

	s.create(t, "ordered", 1, "delete")
	s.create(t, "sales", 3, "delete")
	s.create(t, "latest", 3, "compact")
	must(t, s.client.ProduceSync(t.Context(), ordered...).FirstErr())
	s.produceWithAborts(t, append(sales, changes...))
}

// produceWithAborts commits records, and after each transaction aborts one with other values for the same keys.
// It leaves the last of those open.
func (s *site) produceWithAborts(t *testing.T, records []*kgo.Record) {
	c := s.connect(t, kgo.TransactionalID("filler"), kgo.TransactionTimeout(15*time.Minute))
	for chunk := range slices.Chunk(records, saleCount/2) {
		must(t, c.EndTransaction(t.Context(), kgo.TryAbort))
		must(t, c.BeginTransaction())
		must(t, c.ProduceSync(t.Context(), chunk...).FirstErr())
		must(t, c.EndTransaction(t.Context(), kgo.TryCommit))
		var wrong []*kgo.Record
		for i, r := range chunk[len(chunk)-200:] {
			wrong = append(wrong, &kgo.Record{Topic: r.Topic, Partition: r.Partition, Key: r.Key, Value: chunk[i].Value, Timestamp: r.Timestamp})
		}
		must(t, c.BeginTransaction())
		must(t, c.ProduceSync(t.Context(), wrong...).FirstErr())
	}
}

func pick[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }
