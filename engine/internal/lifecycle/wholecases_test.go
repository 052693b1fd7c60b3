package lifecycle

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/run/pipetest"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

func (b *banking) expectWarning(text string) {
	if !strings.Contains(b.warnings(), text) {
		violated("a warning is missing", "none says %q", text)
	}
}

func (b *banking) expectVersions(sink string, n int) {
	if got := b.bank.versions(sink); len(got) != n {
		violated("a target has other versions", "%s should have %d, but has\n%s", sink, n, strings.Join(got, "\n"))
	}
}

// stallWithin commits a transaction whose last change nobody can read until the result is called.
func (b *banking) stallWithin(changes ...posting) (resume func()) {
	b.bank.locked(func() { b.bank.stallAt = len(b.bank.log) + len(changes) - 1 })
	b.bank.commit(changes...)
	time.Sleep(5 * time.Second)
	return func() { b.bank.locked(func() { b.bank.stallAt = 0 }) }
}

func onOneAndTwoWorkers(t *testing.T, queries []bankQuery, do func(*banking)) {
	t.Parallel()
	for workers := 1; workers <= testseed.Size(1, 2); workers++ {
		t.Run(fmt.Sprint("workers=", workers), func(t *testing.T) {
			inBank(t, workers, 1, queries, func(b *banking) {
				regroup{}.play(b.world)
				b.catchUp()
				do(b)
			})
		})
	}
}

func TestTruncationAndReloadAreOneDeliveryDespiteAStop(t *testing.T) {
	onOneAndTwoWorkers(t, []bankQuery{withBranches, withAccounts}, func(b *banking) {
		gone := []posting{b.row("accounts", 99), {table: "history", id: -1, k: 99}}
		resume := b.stallWithin(append(gone, b.reload()...)...)
		b.stop()
		b.expectVersions("placed", 1)
		resume()
		b.checkVersions()
		b.expectVersions("placed", 2)
	})
}

func TestDeliveriesContinueUnderABacklog(t *testing.T) {
	onOneAndTwoWorkers(t, []bankQuery{sumsOfBranches}, func(b *banking) {
		for range 3 {
			b.bank.commit(b.transfers(600)...) // each takes longer than an epoch and its barrier's wait
		}
		b.checkVersions()
		b.expectVersions("sums", 4)
	})
}

func TestTransactionBeyondMaxBacklogArrivesInParts(t *testing.T) {
	inBank(t, 1, 1, []bankQuery{copyOf("history")}, func(b *banking) {
		b.rewrite("bank: {}", "bank: {backlog: 200}")
		b.catchUp()
		b.stallWithin(b.transfers(30)...)()
		b.catchUp()
		b.expectWarning("exceed a sink's max_backlog")
		versions, counted := b.bank.versions("history"), b.fleet.on[0].pipeline.Stats().Counters["history"]["partial_deliveries"]
		if counted == 0 || strings.Count(versions[len(versions)-1], ";") != 29 {
			violated("parts are lost or not counted", "it counts %d for %q", counted, versions)
		}
	})
}

// A member that paused for its lookup's table, or for max_skew, would keep the others from being read.
func TestNoMemberPausesAlone(t *testing.T) {
	lookup := bankQuery{"known", "known", `
  held: {from: accounts, aggregate: {by: k, compute: {n: count()}}}
  known: {from: {left: history, right: held}, join: {on: k, lookup: true, keep: unmatched, where: n < 0}}`, copyOf("history").answer}
	inBank(t, 1, 1, []bankQuery{lookup}, func(b *banking) {
		b.pipeline.maxSkew = 1e6
		b.bank.commit(b.transfers(20)...)
		b.checkVersions()
	})
}

func TestRenamedAndRemovedMembersKeepThePosition(t *testing.T) {
	inBank(t, 1, 1, []bankQuery{copyOf("history"), copyOf("accounts")}, func(b *banking) {
		b.trade(3)
		b.checkVersions()
		b.ask(copyOf("history"))
		b.rewrite("history: {bank", "entries: {was: history, bank", "from: history", "from: entries")
		b.policy.Drop = []string{"accounts"}
		b.trade(3)
		b.checkVersions()
	})
}

func TestTwoSpellingsOfOneServerAreRefused(t *testing.T) {
	inBank(t, 1, 1, []bankQuery{withBranches}, func(b *banking) {
		b.rewrite("bank: branches", "bank: {table: branches, address: other}")
		if err := b.tryRun(b.here); err == nil || !strings.Contains(err.Error(), "source branches: it needs the bank's slot, and so does source accounts") {
			violated("two changefeeds share a slot", "the run returned %v", err)
		}
	})
}

// A quiet table follows the watermark of a topic that it is joined with, here far beyond its own commits.
func TestTopicDoesNotMoveTheCommitClock(t *testing.T) {
	inBank(t, 1, 1, []bankQuery{withAccounts}, func(b *banking) {
		visits := source{name: "visits", connector: "topic", splits: 1}
		visits.create(b.world)
		visits.deliver(b.world, []record{{source: "visits", line: `{"id": 1, "k": 1, "v": 1, "at": "1999-01-01T00:00:00Z"}`}})
		b.rewrite("sources:", "sources:\n  visits: {topic: visits, event_time: {field: at, out_of_order: 0s}, "+bankSchema+"}",
			"table: {key: id}", "table: {key: id}, event_time: {idle: 1s}",
			"sinks:", "  seen: {from: {left: visits, right: accounts}, join: {on: id, keep: left, prefix: a_}}\nsinks:\n  seen: {from: seen, bank: {}}")
		b.catchUp()
		b.expectVersions("seen", 1)
		b.trade(8)
		b.checkVersions()
	})
}

func TestEachStepOfAPipelineTestIsATransaction(t *testing.T) {
	b := &banking{world: &world{scenario: scenario{pipeline: pipeline{statePartitions: 2}}}}
	b.ask(withAccounts)
	b.pipeline.text += "tests:\n  - name: balances\n    steps:\n"
	for v := range 2 {
		row := fmt.Sprintf(`[{id: 1, k: 1, v: %d, at: "2026-01-01T00:00:00Z"}]`, v)
		b.pipeline.text += fmt.Sprintf("      - in: {history: %s, accounts: %[1]s}\n      - expect: {paid: [{v: %d, a_v: %[2]d}]}\n", row, v)
	}
	g := must(b.pipeline.parse())
	if report := must(pipetest.Run(t.Context(), g, &g.Tests[0], pipetest.Options{})); !report.Passed() {
		t.Errorf("%+v", report)
	}
}
