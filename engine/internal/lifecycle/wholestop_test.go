package lifecycle

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// unfitAccount is one that no other transaction changes.
var unfitAccount = posting{table: "accounts", id: 99, k: 1, v: unfit}

// runUntilRejected runs all workers until they have stopped at a rejected row.
func (b *banking) runUntilRejected() {
	b.fleet.staff()
	time.Sleep(4 * sessionTimeout)
	for _, k := range b.fleet.present() {
		if err := k.stop(); !errors.As(err, new(*engine.RowFailure)) || !strings.Contains(err.Error(), "delete the row at its source") {
			violated("a rejected row does not stop the run", "it returned %v", err)
		}
	}
	clear(b.fleet.on[:])
}

// A run had committed half a transfer before it stopped. Then the row's correction waited behind it for ever.
func TestRunThatStopsAtARejectedRow(t *testing.T) {
	corrected, deleted := unfitAccount, unfitAccount
	corrected.v, deleted.deletes = 1, true
	for name, mend := range map[string]func(*banking){
		"target corrected": func(b *banking) { b.bank.picky = false },
		"row corrected":    func(b *banking) { b.bank.commit(append(b.transfers(200), corrected)...) },
		"row deleted, and a crash": func(b *banking) {
			b.bank.commit(append(b.transfers(3), deleted)...)
			kill{moment{0, 1 + b.random.IntN(60)}, diskKept}.play(b.world)
		},
		"row deleted, and a rewind": func(b *banking) { // which skips the delete, so that only the refresh can replace the row
			b.bank.commit(deleted)
			b.rewindToEarliest()
		},
	} {
		for seed := range testseed.Range(testseed.Size(1, 4)) {
			t.Run(fmt.Sprintf("%s/seed=%d", name, seed), func(t *testing.T) {
				workers := 1 + int(seed%2)
				if strings.Contains(name, "rewind") { // which needs shards that have stopped at a cut
					workers = 1
				}
				inBank(t, workers, seed, []bankQuery{copyOf("accounts"), sumsOfBranches}, func(b *banking) {
					b.bank.picky = true
					b.checkVersions()
					b.bank.commit(append(b.transfers(2), unfitAccount)...)
					for range 2 {
						b.runUntilRejected()
						b.expectVersions("accounts", 1)
						b.bank.commit(b.transfers(2)...)
					}
					mend(b)
					b.trade(4)
					b.checkVersions()
				})
			})
		}
	}
}

// Without a changefeed, no whole epoch tells when the pipeline has caught up.
func TestRejectedRowOfATopicIsCorrected(t *testing.T) {
	for workers := 1; workers <= 2; workers++ {
		t.Run(fmt.Sprint("workers=", workers), func(t *testing.T) {
			inBank(t, workers, 1, nil, func(b *banking) {
				b.pipeline.text = "sources:\n  visits: {topic: visits, schema: {id: int64, v: int64}, table: id}\nsinks:\n  seen: {from: visits, bank: {}}\n"
				visits := source{name: "visits", connector: "topic", splits: 2}
				send := func(v int) {
					visits.deliver(b.world, []record{{source: "visits", split: 1, line: fmt.Sprintf(`{"id": 1, "v": %d}`, v)}})
				}
				visits.create(b.world)
				b.bank.picky = true
				send(unfit)
				b.runUntilRejected()
				send(5)
				b.fleet.staff()
				time.Sleep(time.Duration(workers-1)*time.Minute + 2*sessionTimeout)
				if got := b.bank.versions("seen"); !slices.Equal(got, []string{"1 5"}) {
					violated("a correction does not arrive", "the target has had %q", got)
				}
				b.stop()
			})
		})
	}
}

func TestCorrectionBeyondMaxBacklogNamesIt(t *testing.T) {
	inBank(t, 1, 1, []bankQuery{copyOf("accounts")}, func(b *banking) {
		b.bank.picky = true
		b.checkVersions()
		b.bank.commit(unfitAccount)
		b.runUntilRejected()
		b.bank.commit(b.transfers(900)...)
		b.bank.commit(posting{table: "accounts", id: unfitAccount.id, deletes: true})
		b.rewrite("bank: {}", "bank: {backlog: 200}")
		b.runUntilRejected()
		b.expectWarning("cannot catch up within its max_backlog")
		b.rewrite("bank: {backlog: 200}", "bank: {}")
		b.checkVersions()
	})
}
