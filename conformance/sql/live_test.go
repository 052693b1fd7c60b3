//go:build unix

package sql

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/rig"
)

// The streams t and v get rows in rounds, and u is a table. A row with the ID -1 only moves the watermark past its round.
const liveSources = `pipeline: live
options: {state_partitions: 4}
sources:
  all_t: {topic: t, schema: &columns {id: int64, k: int32, n: int64, at: timestamp}, event_time: &time {field: at, out_of_order: 2m, idle: never}}
  all_v: {topic: v, schema: *columns, event_time: *time}
  u: {topic: u, schema: {k: int32, n: int64, at: timestamp|null}, record: {id: int(key)}, table: id}
operators:
  t: {from: all_t, filter: id >= 0}
  v: {from: all_v, filter: id >= 0}
  counts: {sql: "SELECT k, count(*) AS n FROM t GROUP BY k"}
`

const liveTables = `CREATE TABLE t (id bigint, k int, n bigint, at timestamptz); CREATE TABLE v (LIKE t); CREATE TABLE u (LIKE t);
	CREATE VIEW counts AS SELECT k, count(*) AS n FROM t GROUP BY k`

const firstRows = "SELECT * FROM (SELECT *, row_number() OVER (PARTITION BY id ORDER BY at) AS nth FROM t) numbered WHERE nth = 1"

// beforeWindows has the rows that a window follows, each with the settings of its query.
var beforeWindows = [][2]string{
	{firstRows, ""},
	{firstRows, "expire: 1h"},
	{"SELECT t.n, v.at FROM t JOIN v ON v.id = t.id AND v.at BETWEEN t.at AND t.at + INTERVAL '30 seconds'", ""},
	{"SELECT u.n, t.at FROM t JOIN u ON u.id = t.k", "keep_rows: true"},
	{"SELECT v.n, t.at FROM t JOIN v ON v.id = t.id", "keep_rows: true"},
	{"SELECT * FROM u WHERE at IS NOT NULL", ""},
	{"SELECT * FROM t WHERE at > now() - INTERVAL '36 hours'", ""},
	{"SELECT window_start AS at, count(*) AS n FROM " + fmt.Sprintf(windowForms[0], "t") + " w GROUP BY 1", ""},
}

// liveQueries returns each query with its settings.
func liveQueries() (queries []query, settings []string) {
	add := func(text, setting string) {
		queries, settings = append(queries, query{text: text}), append(settings, setting)
	}
	const results = "window_start, count(*) AS c, sum(n) / 7 AS part, percentile_disc(0.9) WITHIN GROUP (ORDER BY n) AS p"
	for _, form := range windowForms[:2] {
		for _, before := range beforeWindows {
			add(fmt.Sprintf("WITH r AS (%s) SELECT %s FROM %s w GROUP BY 1", before[0], results, fmt.Sprintf(form, "r")), before[1])
		}
		add(fmt.Sprintf("SELECT %s FROM %s w WHERE at > now() - INTERVAL '36 hours' GROUP BY 1", results, fmt.Sprintf(form, "t")), "")
	}
	add("SELECT id, window_start FROM "+fmt.Sprintf(windowForms[1], "u")+" w WHERE at IS NOT NULL", "")
	add(firstRows, "expire: 1h")
	add("SELECT k, n / sum(n) OVER () AS share FROM counts", "")
	add("SELECT sum(k) / 7 AS whole, sum(n) / 7 AS part, percentile_disc(0.07) WITHIN GROUP (ORDER BY at DESC) AS p FROM t", "")
	return queries, settings
}

// TestLive kills the worker in every other round, while it has input.
func TestLive(t *testing.T) {
	server := rig.StartPostgres(t, rig.PostgresVersions[0], "--timezone=UTC", "--jit=off")
	server.Must(liveTables)
	db, err := pgx.Connect(t.Context(), server.URL())
	must(t, err)
	defer db.Close(t.Context())
	node := rig.StartNode(t, "--sync", "os", "--registry-listen", "none")
	for _, name := range inputNames {
		rig.Must(t, "topic", "create", name, "--partitions", "1", "--brokers", node.Brokers)
	}
	producer, err := kgo.NewClient(kgo.SeedBrokers(node.Brokers))
	must(t, err)
	defer producer.Close()

	queries, settings := liveQueries()
	var operators, sinks strings.Builder
	for i, q := range queries {
		fmt.Fprintf(&operators, "  q%d: {sql: {query: %q, %s}}\n", i, q.ours("$1"), settings[i])
		fmt.Fprintf(&sinks, "  out%d: {from: q%[1]d, topic: %s}\n", i, topic("live", i))
		rig.Must(t, "topic", "create", topic("live", i), "--partitions", "1", "--brokers", node.Brokers)
	}
	worker := node.Run(t, liveSources+operators.String()+"sinks:\n"+sinks.String())

	r, d := &trial{t: t, tally: &tally{}}, dice{rand.New(rand.NewPCG(1, 1))}
	for round, hoursAgo := range []time.Duration{60, 48, 24, 12} {
		records := d.liveRound(t, db, round, time.Now().Add(-hoursAgo*time.Hour).Truncate(time.Second))
		must(t, producer.ProduceSync(t.Context(), records...).FirstErr())
		if round%2 == 1 {
			worker.Kill()
			worker.Start()
		}
		var want []answer
		for _, q := range queries {
			rows, _ := db.Query(t.Context(), "SELECT to_json(q)::text FROM ("+q.postgres()+") q")
			lines, err := pgx.CollectRows(rows, pgx.RowTo[string]) // it also returns the error of Query
			must(t, err)
			if round == 3 && len(lines) == 0 {
				t.Errorf("%s has no rows, so it proves nothing", q.ours("$1"))
			}
			want = append(want, newAnswer(t, q, lines))
		}
		rig.Until(t, func() (all error) {
			if worker.Ended() {
				t.Fatal(worker.Output())
			}
			got := r.readTopics(node, "live", len(queries))
			for i, q := range queries {
				if err := r.compare(newAnswer(t, q, got[topic("live", i)], "row_id"), want[i]); err != nil {
					all = errors.Join(all, fmt.Errorf("round %d: %s: %w", round, q.ours("$1"), err))
				}
			}
			return all
		})
	}
}

// liveRound writes a round's rows to PostgreSQL, and returns them as records. No two rows of a stream have the same time.
func (d dice) liveRound(t *testing.T, db *pgx.Conn, round int, start time.Time) (records []*kgo.Record) {
	produce := func(topic string, r row) {
		value, _ := json.Marshal(r) // plain values
		records = append(records, &kgo.Record{Topic: topic, Key: fmt.Append(nil, r["id"]), Value: value})
	}
	insert := func(table string, r row) {
		_, err := db.Exec(t.Context(), fmt.Sprintf("INSERT INTO %s SELECT * FROM json_populate_record(NULL::%[1]s, $1)", table), r)
		must(t, err)
		produce(table, r)
	}
	at := func(seconds int) time.Time { return start.Add(time.Duration(seconds) * time.Second) }
	for _, name := range []string{"t", "v"} {
		for _, second := range d.Perm(100) {
			insert(name, row{"id": 100*round + d.IntN(40), "k": d.IntN(6), "n": d.IntN(1000), "at": at(second)})
		}
		produce(name, row{"id": -1, "k": 0, "n": 0, "at": at(3600)})
	}
	for _, id := range d.Perm(8)[:6] {
		_, err := db.Exec(t.Context(), "DELETE FROM u WHERE id = $1", id)
		must(t, err)
		if d.oneIn(4) {
			records = append(records, &kgo.Record{Topic: "u", Key: fmt.Append(nil, id)})
			continue
		}
		insert("u", row{"id": id, "k": d.IntN(6), "n": d.IntN(1000), "at": pick[any](d, nil, at(d.IntN(60)), at(d.IntN(60)), at(d.IntN(60)))})
	}
	return records
}
