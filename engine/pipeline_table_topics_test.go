package engine

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/engine/internal/access"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// shopsWriter writes the topic shops. Its arguments are its operator, and the rest of its sink.
const shopsWriter = `pipeline: writer
sources: {s: {topic: orders, schema: {shop: string|null, till: string, n: int64, at: timestamp(ms), v: int64}}}
operators: {shops: {from: s, %s}}
sinks: {out: {from: shops, %s}}`

const (
	shopTotals = "aggregate: {by: shop, compute: {v: sum(v)}}"
	allOrders  = "filter: v >= 0"
)

// shopsReader adds up the topic shops. lines are further keys of its source, and can replace `topic`.
func shopsReader(lines ...string) string {
	if !slices.ContainsFunc(lines, func(line string) bool { return strings.HasPrefix(line, "topic:") }) {
		lines = append(slices.Clip(lines), "topic: shops")
	}
	return `pipeline: p
sources:
  s:
    schema: {shop: string|null, till: string|null, n: int64|null, at: timestamp(ms)|null, v: int64}
    ` + strings.Join(lines, "\n    ") + `
operators: {sum: {from: s, aggregate: {compute: {total: sum(v)}}}}
sinks: {out: {from: sum, topic: out}}`
}

// order writes an order, and lets the workers commit it. An empty shop is null.
func (s *site) order(shop, till string, v int) {
	value := fmt.Sprintf(`{"shop":%q,"till":%q,"n":%d,"at":%d,"v":%d}`, shop, till, len(shop), 1000*len(shop)+1, v)
	s.sendWhole("orders", client.Message{Value: []byte(strings.Replace(value, `"shop":""`, `"shop":null`, 1))})
	time.Sleep(5 * time.Second)
}

func (s *site) createShops(policy string) {
	s.must(s.client.EnsureTopics(s.t.Context(), client.TopicSpec{Name: "orders", Partitions: 1},
		client.TopicSpec{Name: "shops", Partitions: 1, Configs: map[string]string{"cleanup.policy": policy}}))
}

// expectShopsTotal runs a new reader, and checks its last result.
func (s *site) expectShopsTotal(want int, lines ...string) {
	s.t.Helper()
	w := s.start(shopsReader(lines...), Options{})
	time.Sleep(10 * time.Second)
	s.must(w.stop())
	if rows := s.results(); len(rows) == 0 || rows[len(rows)-1] != fmt.Sprintf(`{"total":%d}`, want) {
		s.t.Errorf("with %q the results are %q, want the total %d", lines, rows, want)
	}
	s.deletePipeline()
	s.must(s.client.DeleteTopics(s.t.Context(), "out"))
}

// remediesIn returns the lines that a refusal offers for a table, and for its changes.
func remediesIn(t *testing.T, refusal error) (table, changes []string) {
	t.Helper()
	for line := range strings.Lines(fmt.Sprint(refusal)) {
		if text, indented := strings.CutPrefix(line, "  "); indented {
			table = append(table, strings.TrimSpace(text))
		}
	}
	if len(table) < 2 {
		t.Fatalf("the run has returned %v", refusal)
	}
	return table[:len(table)-1], table[len(table)-1:]
}

// A reader without `table` added up every version of a total: 1000 for 400.
func TestATablesTopicIsNoStream(t *testing.T) {
	for name, test := range map[string]struct{ operator, sink, want string }{
		"a key":      {shopTotals, "topic: shops", "table: {key: [shop]}"},
		"key_format": {shopTotals, "topic: {name: shops, key_format: json}", "key_format: json"},
		"one row":    {"aggregate: {compute: {v: sum(v)}}", "topic: shops", "table: {key: record_key}"},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				s.createShops("delete")
				s.start(fmt.Sprintf(shopsWriter, test.operator, test.sink), Options{})
				time.Sleep(5 * time.Second)
				for range 4 {
					s.order("a", "1", 100)
				}
				table, changes := remediesIn(t, s.refused(shopsReader(), Options{}, test.want))
				s.expectShopsTotal(400, table...)
				if test.operator == shopTotals {
					s.expectShopsTotal(1000, changes...)
				}
			})
		})
	}
}

func TestAReaderThatStartsFirstCountsNoVersion(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.createShops("delete")
		reader := s.start(shopsReader(), Options{})
		s.await(reader, StatusRunning)
		s.start(fmt.Sprintf(shopsWriter, shopTotals, "topic: shops"), Options{})
		s.order("a", "1", 100)
		if err := reader.wait(); !strings.Contains(fmt.Sprint(err), "table: {key: [shop]}") {
			t.Errorf("the run has returned %v", err)
		}
		if rows := s.results(); slices.Contains(rows, `{"total":100}`) {
			t.Errorf("the results are %q", rows)
		}
	})
}

// The records of v0.3.0 have no header that marks a table.
func TestTheWritersDescriptionShowsATable(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.createShops("delete")
		s.start(fmt.Sprintf(shopsWriter, shopTotals, "topic: shops"), Options{})
		time.Sleep(5 * time.Second)
		s.sendWhole("shops", client.Message{Key: []byte("a"), Value: []byte(`{"shop":"a","v":1}`)})
		_ = s.refused(shopsReader(), Options{}, "pipeline writer writes a table", "table: {key: [shop]}")
	})
}

func TestAnotherProducersCompactedTopicIsATable(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.createShops("compact")
		reader := s.start(shopsReader(), Options{})
		s.await(reader, StatusRunning)
		record := func(key string, value []byte) client.Message {
			return client.Message{TimestampMs: time.Now().UnixMilli(), Key: []byte(key), Value: value}
		}
		s.sendWhole("shops", record("a", []byte(`{"v":1}`)), record("a", []byte(`{"v":2}`)), record("b", []byte(`{"v":4}`)), record("b", nil))
		table, _ := remediesIn(t, reader.wait())
		s.deletePipeline()
		_ = s.refused(shopsReader(), Options{}, "it is compacted")
		s.expectShopsTotal(2, table...)

		copier := s.start("pipeline: copier\nsources: {s: {topic: shops}}\nsinks: {out: {from: s, topic: {name: copy, forward: true}}}", Options{})
		time.Sleep(5 * time.Second)
		s.must(copier.stop())
		if got := s.readWhole("copy"); len(got) != 4 {
			t.Errorf("the copy has %q", got)
		}
	})
}

func TestACompactedStreamStaysReadable(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.createShops("compact")
		first := s.start(strings.NewReplacer("pipeline: p", "pipeline: first", "topic: out", "topic: first").Replace(shopsReader()), Options{})
		s.await(first, StatusRunning)
		// No description names the topics of a sink with suffix, so only the header can show the stream.
		s.start(fmt.Sprintf(shopsWriter, allOrders, `topic: {name: shop, suffix: '"s"'}, key: till`), Options{})
		s.order("a", "1", 100)
		s.order("a", "1", 100)
		s.expectShopsTotal(200)
		s.must(first.stop())
	})
}

// A reader with only `table` kept the rows that the writer had deleted.
func TestATableAppliesTheTombstonesOfASink(t *testing.T) {
	for _, test := range []struct{ written, read string }{
		{"shop", "shop"}, {"n", "n"}, {"at", "at"}, {"shop, at", "shop, at"}, {"shop, till", "till, shop"},
	} {
		t.Run(test.read, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				s.createShops("compact")
				s.start(fmt.Sprintf(shopsWriter, "table: {key: ["+test.written+"], delete: v == 0}", "topic: shops"), Options{})
				s.order("a", `"b"`, 1)
				s.order(`"b"`, "a", 2)
				s.order("", "a", 4)
				s.order(`"b"`, "a", 0)
				s.order("", "a", 0)
				s.expectShopsTotal(1, "table: {key: ["+test.read+"]}")
			})
		})
	}
}

func TestATombstoneOfAnotherKeyDeletesNoRow(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.createShops("compact")
		s.start(fmt.Sprintf(shopsWriter, "table: {key: shop, delete: v == 0}", "topic: shops"), Options{})
		s.order("a", "b", 1)
		s.order("b", "a", 2)
		s.order("b", "a", 0)
		err := s.start(shopsReader("table: till", "on_error: fail"), Options{}).wait()
		if !strings.Contains(fmt.Sprint(err), "write table: {key: [shop]}") {
			t.Errorf("the run has returned %v", err)
		}
	})
}

// Another producer's records can have any key, so a tombstone could name an unrelated row.
func TestAnotherProducersKeysMustBeTheTables(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.createShops("compact")
		record := func(key string, value []byte) client.Message {
			return client.Message{TimestampMs: time.Now().UnixMilli(), Key: []byte(key), Value: value}
		}
		s.sendWhole("shops", record("a", []byte(`{"shop":"a","till":"b","v":1}`)), record("b", []byte(`{"shop":"b","till":"a","v":2}`)), record("b", nil))
		s.expectShopsTotal(1, "table: shop")
		err := s.start(shopsReader("table: till", "on_error: fail"), Options{}).wait()
		if !strings.Contains(fmt.Sprint(err), "an earlier record's key differs from its till") {
			t.Errorf("the run has returned %v", err)
		}
		s.deletePipeline()
		s.expectShopsTotal(1, "record: {record_key: key}", "table: record_key")
	})
}

// A reader that might not describe its writer took it for gone, and passed its rows after 10 s.
func TestAReaderMustDescribeItsWriter(t *testing.T) {
	t.Parallel()
	const (
		source = "schema: {v: int64, at: timestamp(ms)}, event_time: {field: at, out_of_order: 5s}"
		writer = "pipeline: p\nsources: {s: {topic: in, " + source + "}}\nsinks: {out: {from: s, topic: out}}"
		reader = "pipeline: q\nsources: {s: {topic: out, " + source + "}}\nsinks: {copy: {from: s, topic: copy}}"
	)
	admin, anna := guarded(t)
	s := &site{t: t, cluster: admin, client: client.New(admin, client.Options{})}
	s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "in", Partitions: 1}, client.TopicSpec{Name: "copy", Partitions: 1}))
	s.addText(`{"v":1,"at":1000}`)
	commitARow(s, s.optionsAs(writer, admin))
	grant(t, admin, []string{allowAnna + "read --topic out", allowAnna + "write --topic copy", allowAnna + "read --group q", allowAnna + "write --transactional-id q/0",
		allowAnna + "create,read,write,describe_configs --topic q.splits --topic q.pipeline-status"})
	want := []string{allowAnna + "describe --group p", allowAnna + "describe --topic p.splits --topic p.shards"}
	for _, command := range want {
		p, err := open(s.optionsAs(reader, anna))
		s.must(err)
		ended := make(chan error, 1)
		go func() { ended <- errors.Join(p.Run(t.Context()), p.Close()) }()
		err = testwait.Receive(t, "a refusal", ended)
		if missing, ok := errors.AsType[*access.RightsMissing](err); !ok || !slices.Equal(missing.Commands(), want) {
			t.Fatalf("the run has returned %v", err)
		}
		grant(t, admin, []string{command})
	}
	commitARow(s, s.optionsAs(reader, anna))
	if rows := readTopic(t, admin, "copy"); len(rows) != 1 {
		t.Errorf("the copy has %q", rows)
	}
}
