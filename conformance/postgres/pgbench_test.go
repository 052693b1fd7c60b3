//go:build unix

package postgres

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
)

// Each transaction of pgbench adds one amount to an account, a teller and a branch, and appends it to the history.
const pgbenchPipeline = `pipeline: pgbench
options: {workers: 2}
sources:
  history: {postgres: {url: %[1]q, table: pgbench_history, changes: inserts}, schema: {bid: int64, n: int64, delta: int64}}
  accounts: {postgres: {url: %[1]q, table: pgbench_accounts}, schema: {aid: int64, bid: int64, abalance: int64}, table: aid}
  tellers: {postgres: {url: %[1]q, table: pgbench_tellers}, schema: {tid: int64, bid: int64, tbalance: int64}, table: tid}
  branches: {postgres: {url: %[1]q, table: pgbench_branches}, schema: {bid: int64, bbalance: int64}, table: bid}
operators:
  of_accounts: {from: accounts, aggregate: {by: bid, compute: {n: count(), accounts: sum(abalance)}}}
  of_tellers: {from: tellers, aggregate: {by: bid, compute: {tellers: sum(tbalance)}}}
  two: {from: {left: of_accounts, right: of_tellers}, join: {on: bid}}
  three: {from: {left: two, right: branches}, join: {on: bid}}
  booked: {from: {left: history, right: branches}, join: {on: bid, keep: left}}
sinks:
  sums: {from: three, postgres: {url: %[1]q, table: sums, batch: {every: 50ms}}}
  statement: {from: booked, postgres: {url: %[1]q, table: statement, create: true}}
`

// A deferred trigger records every version of the result that a reader can see.
const pgbenchResults = `alter table pgbench_history add n serial;
create table sums (bid bigint primary key, n bigint, accounts bigint, tellers bigint, bbalance bigint); create table versions (like sums);
create function record() returns trigger language plpgsql as 'begin insert into versions select s.* from (select) x left join sums s on true; return null; end';
create constraint trigger record after insert or update or delete on sums initially deferred for each row execute function record()`

// Readers saw sums that the database never had, and a row missed the table's change from its own transaction.
func TestPgbenchStaysInBalance(t *testing.T) {
	onEachVersion(t, func(t *testing.T, db *database) {
		pgbench := func(args ...string) *rig.Process {
			return rig.Start(t, "pgbench", func() *exec.Cmd {
				return exec.Command(filepath.Join(db.server.Bin, "pgbench"), append(args, db.urlOf("postgres"))...)
			})
		}
		if err := pgbench("--initialize", "--quiet").Wait(); err != nil {
			t.Fatal(err)
		}
		db.must(pgbenchResults)
		node, load := rig.StartNode(t), pgbench("--no-vacuum", "--client=3", "--rate=150", "--time=3600")
		start := func() *rig.Process { return node.Run(t, fmt.Sprintf(pgbenchPipeline, db.urlOf("postgres"))) }
		progress := func(workers ...*rig.Process) {
			t.Helper()
			db.await("select max(n) > "+db.must("select last_value from pgbench_history_n_seq")[0]+" from statement", workers...)
			db.await("select count(*) > "+db.must("select count(*) + 2 from versions")[0]+" from versions", workers...)
		}
		a := start()
		db.await(`select count(*) > 0 from pg_replication_slots`, a)
		a.Kill() // about when the snapshot begins
		a.Start()
		progress(a)
		streamed := db.must("select last_value from pgbench_history_n_seq")[0]
		b := start()
		rig.Until(t, func() error {
			if out, _, err := rig.Millrace(t, "pipeline", "status", "pgbench", "--brokers", node.Brokers); !strings.Contains(out, "in 2 shards") {
				return fmt.Errorf("the status is %s, %v", out, err)
			}
			return nil
		})
		progress(a, b)
		db.must("update pgbench_accounts set abalance = abalance + case when aid <= 10000 then 1 else -1 end where aid <= 20000")
		b.Kill()
		b.Start()
		progress(a, b)
		db.server.Restart()
		load.Kill()
		load.Start()
		progress(a, b)
		a.Freeze()
		progress(b)
		a.Wake()
		progress(a, b)
		load.Kill()

		db.await("select (select bbalance from sums) = (select bbalance from pgbench_branches)", a, b)
		db.await(equal("select n, delta from statement", "select n, delta from pgbench_history"), a, b)
		sameRows(t, db.must("select * from versions where (n = 100000 and accounts = tellers and tellers = bbalance) is not true"), nil)
		// A transaction takes its n while it has the branch locked, so n is in the order of the commits.
		sameRows(t, db.must("select * from (select n, bbalance, sum(delta) over (order by n) from statement) s where bbalance is null or bbalance <> sum and n > "+streamed), nil)
		db.await("select count(*) = 1 from pg_replication_slots")
	})
}
