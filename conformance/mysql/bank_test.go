//go:build unix

package mysql

import (
	"fmt"

	"github.com/millrace/millrace/conformance/changefeed"
	"github.com/millrace/millrace/conformance/rig"
)

// The stream shows a row that is lost or repeated, which a table would hide.
const bankPipeline = `pipeline: bank
sources:
  history: {mysql: {url: %[1]q, table: history, changes: inserts}, schema: {n: int64, branch: int64, expected: int64}}
  accounts: {mysql: {url: %[1]q, table: accounts}, schema: {id: string, branch: int64, balance: int64}, table: id}
  branches: {mysql: {url: %[1]q, table: branches}, schema: {branch: int64, total: int64}, table: branch}
operators:
  of_accounts: {from: accounts, aggregate: {by: branch, compute: {accounts: count(), balance: sum(balance)}}}
  both: {from: {left: of_accounts, right: branches}, join: {on: branch}}
  booked: {from: {left: history, right: branches}, join: {on: branch, keep: left}}
sinks:
  sums: {from: both, mysql: {url: %[2]q, table: sums, batch: {every: 50ms}}}
  statement: {from: booked, mysql: {url: %[2]q, table: statement, create: true, batch: {every: 50ms}}}
`

const bankTables = `CREATE TABLE accounts (id varchar(32) PRIMARY KEY, branch int, balance int); INSERT accounts SELECT CONCAT('a', i), 1, 0 FROM test.numbers;
CREATE TABLE branches (branch int PRIMARY KEY, total int); INSERT branches VALUES (1, 0); CREATE TABLE history (n serial, branch int, expected int)`

// Triggers record every version of the result.
const bankResults = `CREATE TABLE sums (branch bigint PRIMARY KEY, accounts bigint, balance bigint, total bigint);
CREATE TABLE versions (accounts bigint, balance bigint, total bigint);
CREATE TRIGGER inserted AFTER INSERT ON sums FOR EACH ROW INSERT versions VALUES (NEW.accounts, NEW.balance, NEW.total);
CREATE TRIGGER updated AFTER UPDATE ON sums FOR EACH ROW INSERT versions VALUES (NEW.accounts, NEW.balance, NEW.total);
CREATE TRIGGER deleted AFTER DELETE ON sums FOR EACH ROW INSERT versions VALUES (0, 0, 0)`

// A booking logs the branch's total before it updates it, like an order that precedes its customer.
const booking = `SET @id = FLOOR(RAND() * 10000), @amount = CEIL(RAND() * 99);
UPDATE accounts SET balance = balance + @amount, id = IF(@amount % 2, UPPER(id), id) WHERE id = CONCAT('a', @id + 0);
SELECT total + @amount INTO @total FROM branches FOR UPDATE; INSERT history (branch, expected) VALUES (1, @total); UPDATE branches SET total = @total`

// bank is a pipeline that reads servers of its own, through a proxy.
type bank struct {
	*database // the present primary's
	target    *database
	proxy     *proxy
	node      *rig.Node
	pipeline  string
	worker    *rig.Process
}

func keepsABankInBalance(target *database) {
	first := newDatabase(target.T, startServer(target.T, target.server.Version))
	b := &bank{target: target, node: rig.StartNode(target.T), proxy: startProxy(target)}
	b.moveTo(first)
	b.pipeline = fmt.Sprintf(bankPipeline, b.urlOf(b.name, b.proxy.Addr().String()), target.url())
	b.must(bankTables)
	b.book()
	target.must(bankResults)
	second := &database{b.T, b.server.StartReplica(b.T), b.name}

	b.interruptWorkers()
	b.awaitALaggingReplica(second)
	b.failOver(second)
	// The results have only had states of the database, and each booking has seen the branch as of its commit.
	b.check(changefeed.Difference(target.must("SELECT * FROM versions WHERE accounts <> 10000 OR balance <> total"), nil))
	b.check(changefeed.Difference(target.must("SELECT * FROM statement WHERE total IS NULL OR total <> expected AND n > (SELECT n FROM streamed)"), nil))
	b.loseAFailover(first)
	b.losePurgedFiles()
}

func (b *bank) interruptWorkers() {
	stop := b.churn(booking)
	b.worker = b.node.Run(b.T, b.pipeline)
	b.await("SELECT COUNT(*) > 0"+connections, yes, b.worker)
	b.worker.Kill() // about when the snapshot begins
	b.worker.Start()
	b.progress()
	b.target.must("CREATE TABLE streamed (n bigint); INSERT streamed VALUES (" + b.must("SELECT MAX(n) FROM history")[0] + ")")
	b.await("BEGIN; UPDATE accounts SET balance = balance + 1; UPDATE branches SET total = total + 10000; COMMIT", nil)
	b.worker.Kill()
	b.worker.Start()
	b.progress()
	b.await("ALTER TABLE accounts ADD note int DEFAULT 1 FIRST, MODIFY id varchar(40)", nil)
	b.progress()

	frozen := b.worker
	frozen.Freeze()
	b.worker = b.node.Run(b.T, b.pipeline, "--worker", "1")
	b.progress()
	frozen.Wake()
	b.progress()
	b.stop(frozen)
	stop()
	b.compare()
}

func (b *bank) awaitALaggingReplica(replica *database) {
	primary := b.database
	replica.server.CatchUp(primary.server)
	hold := replica.session()
	hold("LOCK TABLES branches READ")
	b.book()
	b.compare()
	b.stop(b.worker) // which would log only the first cause of the outage
	b.moveTo(replica)
	b.worker.Start()
	b.awaitOutput(b.worker, "a replica that has not yet got all")
	primary.book()
	hold("UNLOCK TABLES")
	replica.server.CatchUp(primary.server)
	b.compare()
	b.moveTo(primary)
}

func (b *bank) failOver(replica *database) {
	stop := b.churn(booking)
	b.progress()
	stop()
	replica.server.CatchUp(b.server)
	replica.server.Promote()
	b.moveTo(replica)
	for range 2 { // the second session begins at the new primary's first transaction
		b.disconnect()
		b.book()
		b.compare()
	}
}

// loseAFailover moves back to the old primary, which lacks the latest transaction, and has more of its own.
func (b *bank) loseAFailover(other *database) {
	follow := b.either("CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_USER = 'root', SOURCE_AUTO_POSITION = 1, SOURCE_PORT = ",
		"CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_USER = 'root', MASTER_USE_GTID = current_pos, MASTER_PORT = ")
	other.must(follow+b.server.Port, "START REPLICA")
	other.server.CatchUp(b.server)
	other.server.Promote()
	b.book()
	b.compare()
	b.target.must("DELETE FROM statement WHERE n > " + other.must("SELECT MAX(n) FROM history")[0])
	for range 4 {
		other.book()
	}
	b.moveTo(other)
	b.mend("lost them in a failover")
}

func (b *bank) losePurgedFiles() {
	b.must("BEGIN; UPDATE accounts SET balance = balance + 1 LIMIT 5; UPDATE branches SET total = total + 5; COMMIT")
	b.purge()
	b.book() // which can still be read
	b.worker = b.node.Run(b.T, b.pipeline)
	b.mend("has purged binlog files")
}

// mend waits for the worker to fail, and runs another as its message says.
func (b *bank) mend(reason string) {
	flags := b.expectEnd(b.worker, reason)
	b.expectEnd(b.command("plan", b.pipeline, "--brokers", b.node.Brokers), reason)
	b.worker = b.node.Run(b.T, b.pipeline, flags...)
	b.compare()
	b.book()
	b.compare()
	b.stop(b.worker)
}

func (db *database) book() { db.must("BEGIN", booking, "COMMIT") }

// progress waits until both sinks are beyond the database's present state.
func (b *bank) progress() {
	b.Helper()
	b.target.await("SELECT LEAST((SELECT total FROM sums), MAX(expected)) > "+b.must("SELECT total FROM branches")[0]+" FROM statement", yes, b.worker)
}

func (b *bank) compare() {
	b.Helper()
	b.target.await("SELECT * FROM sums", b.must("SELECT 1, COUNT(*), SUM(balance), (SELECT total FROM branches) FROM accounts"), b.worker)
	b.target.await("SELECT n, expected FROM statement", b.must("SELECT n, expected FROM history"), b.worker)
}

func (b *bank) moveTo(db *database) {
	b.database = db
	b.proxy.leadTo(db.server.Address())
}
