//go:build unix

package postgres

import (
	"fmt"
	"math/rand/v2"
	"os/exec"
	"path"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

const editedPipeline = `pipeline: edits
sources:
  orders:
    postgres: {url: "${PG_URL}", table: orders}
    schema: {id: int64, day: timestamp, country: string, total: decimal(2)%s}
    table: {key: id}
operators:
  sums: {from: orders, aggregate: {by: [day, country], compute: {orders: count(), total: sum(total)}}}
sinks:
  revenue: {from: sums, postgres: {url: "${PG_URL}", table: revenue, zone: Asia/Kolkata}}
  copy: {from: orders, postgres: {url: "${PG_URL}", table: copy}}
`

func TestEdits(t *testing.T) {
	onEachVersion(t, func(t *testing.T, db *database) {
		for name, test := range map[string]func(*testing.T, *database){
			"columns": reloadsAnEditedTable, "join": reloadsAJoinedTable, "unfinished": replaysAnUnfinishedSnapshot, "leftovers": namesLeftovers,
			"corrected target": writesARejectedRowLater, "same types": copiesIntoTheSameTypes, "migrations": followsMigrationsDuringStops, "key": doubtsAReplacedKey,
		} {
			t.Run(name, func(t *testing.T) { test(t, db.another(t)) })
		}
	}, "--max_replication_slots=20")
}

// expectEnd waits for a run to fail with a text.
func expectEnd(t *testing.T, p *rig.Process, text string) {
	t.Helper()
	if err := p.Wait(); err == nil || !strings.Contains(p.Output(), text) || strings.Contains(p.Output(), "out of range") {
		t.Fatalf("the run has ended with %v, and should have said %q:\n%s", err, text, p.Output())
	}
}

// reloadsAnEditedTable: a run refused any edit of the schema, unless the table's rows were dropped for good.
func reloadsAnEditedTable(t *testing.T, db *database) {
	db.must(`create table orders (id int primary key, day timestamptz, country varchar(8), total numeric(8,2));
		create table copy (like orders including all); create table revenue (day timestamp, country text, orders int, total numeric, primary key (day, country));
		insert into orders select i, '2024-01-01'::timestamptz + i % 3 * interval '1 day', i % 100, i from generate_series(1, 20000) i`)
	data := t.TempDir()
	run := func(columns string, flags ...string) *rig.Process {
		return db.runAlone(rig.WriteFile(t, "pipeline.yaml", fmt.Sprintf(editedPipeline, columns)), append(flags, "--data", data)...)
	}
	compare := func(worker *rig.Process) {
		t.Helper()
		db.await(equal("table copy", "table orders"), worker)
		db.await(equal("table revenue", "select day at time zone 'Asia/Kolkata', country, count(*), sum(total) from orders group by 1, 2"), worker)
	}
	worker := run("")
	compare(worker)
	stopCleanly(t, worker)

	db.must("delete from orders where country = '7' or id = 1", "insert into orders values (1, now(), 'again', 1), (-1, now(), 'brief', 1)",
		"update orders set total = 0 where id < 50", "delete from orders where id = -1",
		"alter table orders add note int default 5; alter table copy add note int", "update orders set note = null where id = 2")
	expectEnd(t, run(", note: int64|null"), "run with --rebuild-state orders")
	stop := db.churn(`update orders set note = note + 1, country = (random() * 120)::int where id = (select (random() * 20000)::int);
		delete from orders where id = (select 2 + (random() * 20000)::int)`)
	for _, moment := range []string{"reading the input again", "writing a table to its sink again"} {
		worker = run(", note: int64|null", "--rebuild-state", "orders", "--verbose")
		awaitOutput(t, worker, moment)
		worker.Kill()
	}
	worker = run(", note: int64|null", "--rebuild-state", "orders")
	db.await("select count(*) > 0 from copy where note = 5", worker)
	stop()
	compare(worker)

	db.must("alter table orders drop note", "delete from orders where country = '8'")
	expectEnd(t, worker, "remove it from the schema); undo that, or, to read its table again, run with --rebuild-state orders")
	worker = run("", "--rebuild-state", "orders")
	db.must("alter table copy drop note")
	compare(worker)
	stopCleanly(t, worker)
}

// copyPipeline keeps the table copy a copy of t.
func copyPipeline(t *testing.T, columns string) string {
	return rig.WriteFile(t, "pipeline.yaml", `pipeline: `+strings.ToLower(path.Base(t.Name()))+`
sources:
  t: {postgres: {url: "${PG_URL}", table: t}, schema: {id: int64, `+columns+`}, table: id}
sinks:
  copy: {from: t, postgres: {url: "${PG_URL}", table: copy}}
`)
}

// writesARejectedRowLater: a value was too long, and after the column was widened, every run failed with the old message.
func writesARejectedRowLater(t *testing.T, db *database) {
	db.must(`create table t (id int primary key, name text); alter table t replica identity full; insert into t values (1, 'Ann'), (2, 'Maximilian');
		create table copy (id int primary key, name varchar(5))`)
	pipeline, data := copyPipeline(t, "name: string"), t.TempDir()
	for range 2 {
		expectEnd(t, db.runAlone(pipeline, "--data", data), "10 characters")
	}
	db.must("alter table copy alter name type text")
	worker := db.runAlone(pipeline, "--data", data)
	db.await(equal("table copy", "table t"), worker)
	stopCleanly(t, worker)
}

// copiesIntoTheSameTypes: the sink refused columns of money and time(0).
func copiesIntoTheSameTypes(t *testing.T, db *database) {
	db.must(`create table t (id int primary key, a money, b time(0), c timetz(2), d interval(1), e interval year to month, f interval day to minute, g name, h "char", i money[]);
		alter table t replica identity full; create table copy (like t including all);
		insert into t values (1, -1234567.89, '24:00', '1:02:03.456+05:30', '-1 year 2 days -3.25 s', '14 months', '-3 days 100:05:06', 'pg', 'x', '{1.5}'),
			(2, 0, '0:00', '0:00+0', '0', '0', '0', '', '', '{}')`)
	worker := db.runAlone(copyPipeline(t, "a: string, b: string, c: string, d: string, e: string, f: string, g: string, h: string, i: [string]"))
	db.await(equal("select copy::text from copy", "select t::text from t"), worker)
	stopCleanly(t, worker)
}

const joinedPipeline = `pipeline: joined
sources:
  clicks: {topic: clicks, schema: {n: int64, id: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s, max_ahead: unlimited}}
  ads:
    postgres: {url: %[1]q, table: ads}
    schema: {id: int64, price: int64%[2]s}
    table: {key: id}
    event_time: {idle: 1s}
operators:
  priced: {from: {left: clicks, right: ads}, join: {on: id}}
sinks:
  out: {from: priced, postgres: {url: %[1]q, table: priced}}
`

// reloadsAJoinedTable: a join keeps its own copy of the table, from the source's changes.
func reloadsAJoinedTable(t *testing.T, db *database) {
	db.must("create table ads (id int primary key, price int); insert into ads select i, i from generate_series(1, 5) i",
		"create table priced (n int, id int, at timestamptz, price int, size int)")
	node := rig.StartNode(t)
	click := func(n int) {
		rows := db.must(fmt.Sprintf("select json_build_object('n', %d, 'id', i, 'at', now() + interval '1 second') from generate_series(1, 6) i", n))
		produce := exec.CommandContext(t.Context(), rig.Program(t), "produce", "clicks", "--brokers", node.Brokers)
		produce.Stdin = strings.NewReader(strings.Join(rows, "\n") + "\n")
		if out, err := produce.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	rig.Must(t, "topic", "create", "clicks", "--partitions", "1", "--brokers", node.Brokers)
	click(1)
	worker := node.Run(t, fmt.Sprintf(joinedPipeline, db.urlOf("postgres"), ""))
	db.await("select count(*) = 5 from priced", worker)
	stopCleanly(t, worker)

	db.must("delete from ads where id < 3", "insert into ads values (2, 20), (6, 60)", "alter table ads add size int default 9", "update ads set size = 1 where id = 3")
	worker = node.Run(t, fmt.Sprintf(joinedPipeline, db.urlOf("postgres"), ", size: int64"), "--rebuild-state", "all")
	click(2)
	db.await(equal("select id, price, size from priced where n = 2", "table ads"), worker)
	db.must("update ads set price = price + 1")
	click(3)
	db.await(equal("select id, price, size from priced where n = 3", "table ads"), worker)
	db.await("select count(*) = 15 from priced")
	stopCleanly(t, worker)
}

// replaysAnUnfinishedSnapshot: the new snapshot takes its place.
func replaysAnUnfinishedSnapshot(t *testing.T, db *database) {
	db.must(createPlain, "insert into t select i, 0 from generate_series(1, 10000) i")
	p := db.tap("", plainTable)
	p.until(func() bool { return len(p.Events) > 0 })
	p.interrupt()
	db.must("delete from t where id in (1, 9999)")
	p.rebuild()
	sameRows(t, p.Events, db.must("select 'snapshot ' || id || '|' || n from t"))
	p.Events = nil
	db.must("update t set n = 1 where id = 10000")
	p.expect("update 10000|1")
}

// followsMigrationsDuringStops: a rebuild applied the changes of the stop over its snapshot, and with them the values
// from before a conversion. The first round begins with an empty table, which needs no rebuild.
func followsMigrationsDuringStops(t *testing.T, db *database) {
	db.must("create table t (id int primary key, n int not null default 0); create table copy (like t including all)")
	random, data, schema := rand.New(rand.NewPCG(testseed.Get(t), 0)), t.TempDir(), "n: int64"
	run := func(flags ...string) {
		worker := db.runAlone(copyPipeline(t, schema), append(flags, "--data", data)...)
		db.await(equal("table copy", "table t"), worker)
		db.must("update t set n = n + 1")
		db.await(equal("table copy", "table t"), worker)
		db.await("select bool_or(active)"+ownSlots, worker)
		stopCleanly(t, worker)
	}
	run()
	for round := range 3 {
		column := fmt.Sprint("c", round)
		for _, step := range []string{"alter table t add %s int", "update t set %s = id; alter table t alter %[1]s set default 0, alter %[1]s set not null",
			"alter table t alter %s type bigint using %[1]s * 100 + 1"} {
			db.must(fmt.Sprintf("delete from t where id = %d; insert into t (id) values (%d), (%d), (9) on conflict do nothing; update t set n = n + 1 where id > %d",
				random.IntN(8), random.IntN(8), random.IntN(8), random.IntN(4)), fmt.Sprintf(step, column))
		}
		db.must("alter table copy add " + column + " bigint")
		schema += ", " + column + ": int64"
		if round == 0 {
			run()
		} else {
			run("--rebuild-state", "t")
		}
	}
}

// doubtsAReplacedKey: while the key had two columns, one of two rows with the same id was deleted, and the copy lost both.
func doubtsAReplacedKey(t *testing.T, db *database) {
	db.must("create table t (id varchar(4) primary key, n int not null); insert into t values ('a', 1)")
	p := db.tap("", "schema: {id: string, n: int64}, table: id")
	for _, harmless := range []string{"alter table t alter id type varchar(8)", "reindex table concurrently t", "vacuum full t", "alter table t add unique (n)"} {
		p.catchUp()
		p.interrupt()
		if db.must(harmless); p.verdict().Reason != "" {
			t.Errorf("after %s, the verdict is %+v", harmless, p.verdict())
		}
	}
	db.must("alter table t drop constraint t_pkey, add primary key (id, n)", "insert into t values ('a', 2)", "delete from t where n = 2",
		"alter table t drop constraint t_pkey, add primary key (id)")
	if v := p.verdict(); v.Broken || !strings.Contains(v.Reason, "key was defined anew") {
		t.Errorf("the verdict is %+v", v)
	}
	p.rebuild()
	p.expect("snapshot a|1")
}

// namesLeftovers: the slot of a renamed source kept the server's log after a cleanup that reported no problem.
func namesLeftovers(t *testing.T, db *database) {
	db.must(createPlain)
	// Release a2684968 has named them so, after the pipeline and the source. The checksum is that of "shop_eu/old".
	for _, name := range []string{"millrace_shop_old", "millrace_shop_new", "millrace_shop_eu_old_6526c4e8", "millrace_shops_old"} {
		db.must("create publication "+name+" for table t", "select pg_create_logical_replication_slot('"+name+"', 'pgoutput')")
	}
	out := rig.Must(t, "cleanup", "--yes", rig.WriteFile(t, "pipeline.yaml", fmt.Sprintf(
		"pipeline: shop\nsources:\n  new: {postgres: {url: %q, table: t}, %s}\nsinks:\n  out: {from: new, stdout: {}}\n", db.urlOf("postgres"), plainTable)))
	for line := range strings.Lines(out) {
		if _, statement, ok := strings.Cut(line, "run: "); ok {
			db.must(statement)
		}
	}
	const others = "select count(*) = 2 and bool_and(name ~ '^millrace_shop(s|_eu)_old') from "
	db.await(others + "(select slot_name::text as name from pg_replication_slots where database = current_database()) s")
	db.await(others + "(select pubname::text as name from pg_publication) p")
}
