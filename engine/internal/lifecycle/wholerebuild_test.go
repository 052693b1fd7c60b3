package lifecycle

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// The rows of the open transaction wait in the outbox, so the target cannot list their keys.
func TestRefreshWithinATransactionIsOneDelivery(t *testing.T) {
	inBank(t, 1, 1, []bankQuery{copyOf("accounts")}, func(b *banking) {
		budget{256 << 20, 300, time.Hour}.play(b.world)
		b.catchUp()
		resume := b.stallWithin(b.row("accounts", 99), posting{table: "accounts", id: 99, deletes: true})
		b.stop()
		b.expectWarning("stopping within a snapshot or a transaction")
		b.bank.commit(b.reload()...)
		b.rewindToEarliest()
		resume()
		b.checkVersions()
		b.expectVersions("accounts", 2)
	})
}

func (b *banking) rewindToEarliest() {
	o := b.options()
	o.FS, o.StateDir = vfstest.NewMem(), "rewind"
	check(engine.Rewind(b.ctx, o, time.Time{}, engine.PauseInfo{}))
}

func TestLostSlotRebuildsAllMembers(t *testing.T) {
	onOneAndTwoWorkers(t, []bankQuery{withBranches, withAccounts}, func(b *banking) {
		b.trade(3)
		b.checkVersions()
		b.bank.commit(b.load()...)
		b.bank.slot++
		b.policy = engine.StatePolicy{Rebuild: []string{"branches"}, AcceptGap: true}
		b.catchUp()
		b.bank.commit(posting{table: "history", id: -1, k: 1}, posting{table: "history", id: -2, k: 2})
		b.trade(3)
		b.checkVersions()
	})
}

// The new sink's table comes from a later snapshot than that in the join, and then gets the same changes.
func TestTableThatIsAheadShowsNoMixedState(t *testing.T) {
	inBank(t, 1, 1, []bankQuery{withAccounts}, func(b *banking) {
		b.checkVersions()
		b.bank.commit(b.transfers(3)...)
		resume := b.stallWithin(b.row("accounts", 1))
		b.bank.commit(b.load()...)
		b.ask(withAccounts, copyOf("accounts"))
		b.policy.Rebuild = []string{"accounts"}
		b.fleet.staff()
		time.Sleep(15 * time.Second)
		resume()
		b.checkVersions()
	})
}

// A renamed source was told an invalid `was`. Once its state was dropped, the target kept a deleted row without a warning.
func TestRenamedTableNamesRemediesThatWork(t *testing.T) {
	inBank(t, 1, 1, []bankQuery{copyOf("accounts")}, func(b *banking) {
		b.bank.commit(b.row("accounts", 99))
		b.checkVersions()
		b.bank.commit(posting{table: "accounts", id: 99, deletes: true})
		b.rewrite("accounts: {bank", "renamed: {bank", "from: accounts", "from: renamed")
		if err := b.tryRun(b.here); !strings.Contains(fmt.Sprint(err), "`was: accounts`") {
			violated("a remedy fails", "the run returned %v", err)
		}
		b.policy.Drop = []string{"accounts.table"}
		b.catchUp()
		b.stop()
		b.expectWarning("--to earliest` with the run's --data or --brokers afterwards")
		b.policy.Drop = nil
		b.rewindToEarliest()
		b.checkVersions()
	})
}
