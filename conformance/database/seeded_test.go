//go:build unix

package database

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

var seededRounds = flag.Int("database.rounds", testseed.Size(16, 100), "the rounds of each seeded history")

// TestSeededHistories migrates and writes at random, while workers run, are stopped, killed and frozen. After each
// round the target equals the source, and so does a query over declared tables. All along, a sum over two of the
// target's tables stays the same.
func TestSeededHistories(t *testing.T) {
	t.Parallel()
	for seed := range testseed.Explore(1) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			eachCopy(t, func(c *copying) { runHistory(c, seed) }, "postgres-postgres", "postgres-mariadb", "mariadb-postgres", "mysql8-mysql8")
		})
	}
}

// The columns a, b and c of the declared tables come and go, and change their types. The query uses none of them.
const (
	seededSources = `  parents: {from: shop.parents, schema: {id: int64, mood: string|null, a: string|null, b: int64}, table: id}
  parted: {from: shop.parted, schema: {id: int64, a: int64|null, b: string, c: string|null}, table: id}
  checking: {from: shop.checking, schema: {id: int64, balance: decimal(2)|null}, table: id}
`
	seededQuery = "SELECT mood, abs(q.id) % 5 AS k, count(*) AS n, sum(q.id) AS ids, sum(CAST(coalesce(balance, 0) AS decimal(12,2))) AS balance " +
		"FROM parents p JOIN parted q ON abs(q.id) % 3 = abs(p.id) % 3 LEFT JOIN checking c ON c.id = abs(p.id) % 2 + 1 GROUP BY 1, 2"
)

type seededHistory struct {
	*copying
	app     *application
	random  *rand.Rand
	brokers string
	name    int        // of the worker
	writing sync.Mutex // held during a transfer, and to keep the source still

	others map[string]otherTarget // by sink, in place of an SQL target
}

func runHistory(c *copying, seed uint64) {
	random := rand.New(rand.NewPCG(seed, uint64(len(c.Name()))))
	h := &seededHistory{copying: c, random: random, app: newApplication(c.source, random), brokers: rig.StartNode(c.T, "--sync", "os").Brokers}
	defer func() {
		if c.Failed() {
			c.Logf("since the target last equalled the source:\n%s", strings.Join(h.app.history, "\n"))
		}
	}()
	for _, table := range []string{"checking", "savings"} {
		h.app.run("CREATE TABLE %s (id int PRIMARY KEY, balance int); INSERT INTO %[1]s VALUES (0, 250), (1, 250)", table)
	}
	if drops := oneOf(random, "drops: apply", ""); c.target == nil {
		h.others = c.addOtherTargets(h.brokers, drops)
	} else {
		c.sinkOption(drops)
	}
	c.edit("sinks:\n", fmt.Sprintf("%soperators:\n  sums: {sql: %q}\nsinks:\n  report: {from: sums, topic: report}\n", seededSources, seededQuery))
	defer inBackground(c.T, h.transfer)()
	h.startWorker()
	h.compare()
	if h.others == nil {
		defer inBackground(c.T, h.checkSum)()
	}
	for round := range *seededRounds {
		h.note(fmt.Sprint("round ", round))
		if round%16 == 10 { // seldom, since a takeover takes seconds
			h.whileFrozen()
		} else {
			oneOf(random, h.work, h.work, h.whileStopped, h.whileStopped, h.withKills)()
		}
		h.compare()
	}
	c.stop()
}

// inBackground repeats a step until it fails or stop is called.
func inBackground(t *testing.T, step func() error) (stop func()) {
	stopping := make(chan struct{})
	var group sync.WaitGroup
	group.Go(func() {
		for {
			if err := step(); err != nil {
				t.Error(err)
				return
			}
			select {
			case <-stopping:
				return
			case <-time.After(40 * time.Millisecond):
			}
		}
	})
	return func() {
		close(stopping)
		group.Wait()
	}
}

func (h *seededHistory) transfer() error {
	h.writing.Lock()
	defer h.writing.Unlock()
	_, err := h.source.rows("BEGIN; UPDATE checking SET balance = balance - 3 WHERE id = 0; UPDATE savings SET balance = balance + 3 WHERE id = 1; COMMIT")
	return err
}

func (h *seededHistory) checkSum() error {
	err := h.target.returns("SELECT round((SELECT sum(balance) FROM shop.checking) + (SELECT sum(balance) FROM shop.savings))", "1000")
	if isDeadlock(err) || err != nil && strings.Contains(err.Error(), "Table definition has changed") { // the target asks the reader to try again
		return nil
	}
	return err
}

func (h *seededHistory) compare() {
	h.writing.Lock()
	defer h.writing.Unlock()
	if h.others == nil {
		h.awaitEqual()
	} else {
		h.until(h.otherDifference)
	}
	report := reporting{copying: h.copying, brokers: h.brokers, query: seededQuery}
	h.until(func() error { return report.answers("reports:report") })
	if h.Failed() {
		h.FailNow()
	}
	h.app.history = nil
}

func (h *seededHistory) note(event string) { h.app.history = append(h.app.history, "-- "+event) }

func (h *seededHistory) startWorker() {
	h.note("start")
	h.start("--brokers", h.brokers, "--worker", fmt.Sprint(h.name))
}

// pause varies how far the worker has come at the next step.
func (h *seededHistory) pause() {
	time.Sleep(oneOf[time.Duration](h.random, 0, 0, 10, 50, 150, 400) * time.Millisecond)
}

// work takes some tables through several migrations each, with writes in between.
func (h *seededHistory) work() {
	for range 3 {
		table, migrate := oneOf(h.random, h.app.all...), oneOf(h.random, h.app.migrate, h.app.migrateLightly)
		for range 1 + h.random.IntN(7) {
			oneOf(h.random, migrate, h.app.write)(table)
		}
		h.app.write(oneOf(h.random, h.app.all...))
		if !h.worker.Ended() {
			h.pause()
		}
	}
	if h.random.IntN(3) == 0 {
		oneOf(h.random, h.app.renameLabel, h.app.emptyPartition, h.app.emptyPartition)(nil)
	}
	if h.random.IntN(3) == 0 { // on PostgreSQL, the log has only the second half of this transfer
		h.app.run(h.source.choose("ALTER TABLE checking ALTER balance TYPE %s USING balance + 5; UPDATE savings SET balance = balance - 5", "ALTER TABLE checking MODIFY balance %s"),
			oneOf(h.random, "int", "bigint", "decimal(12,2)"))
	}
}

func (h *seededHistory) whileStopped() {
	h.note("stop")
	h.stop()
	h.work()
	h.startWorker()
	h.awaitTransfer()
}

func (h *seededHistory) withKills() {
	for range 2 {
		h.work()
		h.pause()
		if h.worker.Ended() {
			h.Fatal("the worker has ended")
		}
		h.note("kill")
		h.worker.Kill()
		h.startWorker()
	}
	h.awaitTransfer()
}

// whileFrozen migrates nothing during the freeze, since the worker can hold a snapshot's locks.
func (h *seededHistory) whileFrozen() {
	h.work()
	h.note("freeze")
	frozen := h.worker
	frozen.Freeze()
	defer frozen.Kill()
	h.name++
	h.data = h.TempDir()
	h.startWorker()
	h.awaitTransfer()
	h.compare()
	h.note("wake")
	frozen.Wake()
	h.work()
	h.compare()
}

// awaitTransfer waits, under writes, until the target has a change that is made now.
func (h *seededHistory) awaitTransfer() {
	h.app.run("BEGIN; UPDATE checking SET balance = balance + 1 WHERE id = 1; UPDATE savings SET balance = balance - 1 WHERE id = 0; COMMIT")
	if h.others != nil {
		h.compare()
		return
	}
	h.await("SELECT balance FROM shop.savings WHERE id = 0", h.source.must("SELECT balance FROM savings WHERE id = 0"))
}
