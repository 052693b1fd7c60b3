package lifecycle

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// A bankQuery is a sink of a bank's pipeline, and its model.
type bankQuery struct {
	sink, from, operators string
	// answer returns the sink's rows after the last of some commits.
	answer func(commits []books, now books) []string
}

func (p posting) String() string { return fmt.Sprint(p.id, p.k, p.v) }

func copyOf(table string) bankQuery {
	return bankQuery{table, table, "", func(_ []books, now books) (rows []string) {
		for _, r := range now[table] {
			rows = append(rows, r.String())
		}
		return rows
	}}
}

var (
	// A change of a branch is a burst.
	withBranches = bankQuery{"placed", "placed", `
  placed: {from: {left: accounts, right: branches}, join: {on: {left: k, right: id}, prefix: b_}}`,
		func(_ []books, now books) (rows []string) {
			for _, a := range now["accounts"] {
				if b, ok := now["branches"][a.k]; ok {
					rows = append(rows, fmt.Sprint(a, b.k, b.v))
				}
			}
			return rows
		}}
	// Its two paths have different lengths.
	sumsOfBranches = bankQuery{"sums", "sums", `
  held: {from: accounts, aggregate: {by: k, compute: {total: sum(v)}}}
  sums: {from: {left: held, right: branches}, join: {on: {left: k, right: id}, prefix: b_}}`,
		func(_ []books, now books) (rows []string) {
			totals := map[int64]int64{}
			for _, a := range now["accounts"] {
				totals[a.k] += a.v
			}
			for k, total := range totals {
				if b, ok := now["branches"][k]; ok {
					rows = append(rows, fmt.Sprint(k, total, b.k, b.v))
				}
			}
			return rows
		}}
	withAccounts = bankQuery{"paid", "paid", `
  paid: {from: {left: history, right: accounts}, join: {on: {left: k, right: id}, keep: left, prefix: a_}}`,
		func(commits []books, now books) (rows []string) {
			for _, h := range now["history"] {
				if a, ok := commits[h.commit]["accounts"][h.k]; ok {
					rows = append(rows, fmt.Sprint(h, a.k, a.v))
				} else {
					rows = append(rows, fmt.Sprint(h, " (null) (null)"))
				}
			}
			return rows
		}}
	// The stream's rows move, the table is filtered, and the join is not by its key.
	withNeighbours = bankQuery{"near", "near", `
  listed: {from: history, map: {id: id, ks: "[k % 3, 3]"}}
  each: {from: listed, unnest: ks}
  rich: {from: accounts, filter: v > 700}
  near: {from: {left: each, right: rich}, join: {on: {left: ks, right: k}, prefix: a_}}`,
		func(commits []books, now books) (rows []string) {
			for _, h := range now["history"] {
				for _, a := range commits[h.commit]["accounts"] {
					if a.v > 700 && (a.k == h.k%3 || a.k == 3) {
						rows = append(rows, fmt.Sprint(h.id, a.k, a.id, a.v))
					}
				}
			}
			return rows
		}}
	// A window behind a join must wait for the rows that wait for their transaction.
	windowsOfPairs = bankQuery{"windows", "windows", `
  pairs: {from: {left: history, right: branches}, join: {on: {left: k, right: id}, keep: left, prefix: b_}}
  windows: {from: pairs, aggregate: {window: {tumbling: 4s}, compute: {first: min(id), n: count()}}}`,
		func(_ []books, now books) (rows []string) {
			for first := 0; first+4 < len(now["history"]); first += 4 {
				rows = append(rows, fmt.Sprint(first, 4))
			}
			return rows
		}}
)

// A banking is a world whose pipeline reads a bank.
type banking struct {
	*world
	bank    *bank
	random  *rand.Rand // of transactions
	queries []bankQuery
	entries int64 // of the history
}

const bankAccounts = 24

func inBank(t *testing.T, workers int, seed uint64, queries []bankQuery, do func(*banking)) {
	t.Helper()
	t.Parallel()
	if v := inWorld(t, scenario{pipeline: pipeline{endless: true, tasks: 2, statePartitions: 3, workers: workers, seed: seed}}, func(w *world) {
		b := &banking{world: w, bank: &bank{targets: map[string]*bankTarget{}}, random: rand.New(rand.NewPCG(seed, 1))}
		banks.Store(w.dir, b.bank)
		t.Cleanup(func() { banks.Delete(w.dir) })
		b.bank.commit(b.load()...)
		b.ask(queries...)
		do(b)
	}); v != nil {
		t.Errorf("%s\n%s", v.symptom, v.detail)
	}
}

// ask writes the pipeline file.
func (b *banking) ask(queries ...bankQuery) {
	var sources, operators, sinks string
	for _, q := range queries {
		operators, sinks = operators+q.operators, sinks+fmt.Sprintf("\n  %s: {from: %s, bank: {}}", q.sink, q.from)
	}
	for _, table := range []string{"history", "accounts", "branches", "tellers"} {
		kind := "table: {key: id}"
		if table == "history" {
			kind = "event_time: {field: at, out_of_order: 0s}"
		}
		if strings.Contains(operators+sinks, table) {
			sources += fmt.Sprintf("\n  %s: {bank: %[1]s, %s, %s}", table, bankSchema, kind)
		}
	}
	if operators != "" {
		operators = "\noperators:" + operators
	}
	b.queries, b.pipeline.text = queries, "sources:"+sources+operators+"\nsinks:"+sinks+"\n"
}

func (b *banking) rewrite(pairs ...string) {
	b.pipeline.text = strings.NewReplacer(pairs...).Replace(b.pipeline.text)
}

func (b *banking) row(table string, id int64) posting {
	return posting{table: table, id: id, k: b.random.Int64N(4), v: b.random.Int64N(1000)}
}

// load returns most rows of each table.
func (b *banking) load() (changes []posting) {
	for id := range int64(bankAccounts) {
		if b.random.IntN(5) > 0 {
			changes = append(changes, b.row("accounts", id), b.row("branches", id%4), b.row("tellers", id%8))
		}
	}
	return changes
}

// transfers returns changes of all tables, in which the history precedes the accounts that it names.
func (b *banking) transfers(n int) (changes []posting) {
	for range n {
		account := b.row("accounts", b.random.Int64N(bankAccounts))
		account.deletes = b.random.IntN(6) == 0
		changes = append(changes, posting{table: "history", id: b.entries, k: account.id}, account, b.row("branches", account.k), b.row("tellers", account.id%8))
		b.entries++
	}
	return changes
}

// reload returns changes before and after a truncation of two tables.
func (b *banking) reload() []posting {
	return slices.Concat(b.transfers(b.random.IntN(3)), []posting{{table: "accounts", truncates: true}, {table: "branches", truncates: true}}, b.load(), b.transfers(1))
}

// trade commits transactions while the test goes on.
func (b *banking) trade(transactions int) {
	<-b.fleet.arriving
	done := make(chan struct{})
	b.fleet.arriving = done
	go func() {
		defer close(done)
		for range transactions {
			switch time.Sleep(rand.N(300 * time.Millisecond)); b.random.IntN(10) {
			case 0:
				b.bank.commit(b.reload()...)
			case 1:
				b.bank.commit(b.transfers(15)...)
			default:
				b.bank.commit(b.transfers(1)...)
			}
		}
	}()
}

// checkVersions lets the pipeline catch up, stops it, and holds law 11.
func (b *banking) checkVersions() {
	b.catchUp()
	b.stop()
	for _, q := range b.queries {
		var answers []string
		for _, now := range b.bank.commits {
			answers = append(answers, versionOf(q.answer(b.bank.commits, now)))
		}
		commit := 0
		for i, seen := range b.bank.versions(q.sink) {
			later := slices.Index(answers[commit:], seen)
			if later < 0 {
				violated("a target shows what the database never had", "version %d of %s is\n%s\nafter that of commit %d, which was followed by\n%s",
					i, q.sink, seen, commit, answers[min(commit+1, len(answers)-1)])
			}
			commit += later
		}
		if last := answers[len(answers)-1]; answers[commit] != last || last != "" && len(b.bank.versions(q.sink)) == 0 {
			violated("a target stays behind", "%s is at commit %d of %d", q.sink, commit, len(answers)-1)
		}
	}
}

// TestWholeTransactions holds law 11.
func TestWholeTransactions(t *testing.T) {
	for seed := range testseed.Range(testseed.Size(1, 16)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			d, workers := &drawer{Rand: rand.New(rand.NewPCG(seed, 0))}, 1+int(seed%2)
			queries := []bankQuery{pick(d, withBranches, sumsOfBranches), pick(d, withAccounts, withNeighbours), pick(d, windowsOfPairs, copyOf("history"))}
			inBank(t, workers, seed, queries, func(b *banking) {
				if d.oneIn(2) {
					budget{pick[int64](d, 0, 16<<10), pick[int64](d, 300, 64<<20), time.Hour}.play(b.world)
				}
				if d.oneIn(2) { // or else the first fault may meet the snapshot
					regroup{}.play(b.world)
				}
				for round := range 3 {
					b.trade(8)
					at := moment{d.IntN(workers), 1 + d.IntN(150)}
					e := pick[event](d, kill{at, diskKept}, retire{at}, suspend{at, 8 * time.Second}, disconnect{at, time.Second}, pass(time.Second))
					t.Log(e)
					e.play(b.world)
					b.fleet.boot(at.machine)
					if round == 1 && d.oneIn(2) {
						t.Log("a source is added")
						b.catchUp()
						b.trade(4)
						b.ask(append(queries, copyOf("tellers"))...)
						b.fleet.roll()
					}
					regroup{}.play(b.world)
				}
				b.trade(4)
				b.checkVersions()
			})
		})
	}
}
