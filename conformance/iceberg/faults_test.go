//go:build unix

package iceberg

import (
	"errors"
	"net/http"
	"strings"

	"github.com/millrace/millrace/conformance/rig"
)

const accepted, refused = http.StatusOK, http.StatusConflict

// survivesFaults interrupts an append and a mirror around their commits. Both tables must be exact after each fault.
func survivesFaults(l lake) {
	f := l.newFlow("faults")
	first := f.start("first", "2m")

	l.Log("answers are lost, from the tables' first commits on")
	f.hold().arrive(accepted).answer(noAnswer)
	f.await()
	f.hold().arrive(accepted).answer(http.StatusGatewayTimeout)
	f.await()

	l.Log("a proxy repeats the request, and passes on the second answer")
	f.hold().arrive(accepted).pass(refused)
	f.await()

	l.Log("a request that has timed out overtakes its retry")
	late := f.hold()
	retries := f.catch(func() { late.answer(noAnswer) })
	late.arrive(accepted)
	retries.pass(refused)
	f.await()

	l.Log("kill -9 after the commit")
	f.hold().arrive(accepted)
	first.Kill()
	first.Start()
	f.advance()

	l.Log("kill -9 before the commit, which then overtakes the successor's")
	late = f.hold()
	first.Kill()
	retries = f.catch(first.Start)
	late.arrive(accepted)
	retries.pass(refused)
	f.advance()

	l.Log("the store is killed")
	l.store.Kill()
	f.send()
	rig.Until(l, func() error {
		if !strings.Contains(first.Output(), "connection refused") {
			return errors.New("the worker has not reported the outage")
		}
		return nil
	})
	l.store.Restart()
	f.await()

	l.Log("a frozen worker wakes two deliveries late")
	f.stop(first)
	sleeper := f.start("sleeper", "6s")
	late = f.hold()
	sleeper.Freeze()
	first.Start()
	f.await()
	f.advance()
	late.pass(refused)
	sleeper.Wake()
	f.advance()

	l.Log("it takes over again")
	f.stop(first)
	f.advance()
	f.stop(sleeper)
	l.expect("faults.events", events(0, f.sent))
	l.expect("faults.totals", totals(f.sent))
}

// sharesItsTables lets PyIceberg commit between the sink's reading of a table and its commit.
func sharesItsTables(l lake) {
	const expireAll = "table.maintenance.expire_snapshots().by_ids([s.snapshot_id for s in table.snapshots()[:-1]]).commit()"
	f := l.newFlow("shared")
	worker := f.start("first", "2m")
	f.advance()
	both := func(expressions ...string) {
		l.Helper()
		l.py("shared.events", expressions...)
		l.py("shared.totals", expressions...)
	}

	held := f.hold()
	l.py("shared.events", "table.append(rows('select 0 as n, unnest([-1, -2]) as k'))")
	l.py("shared.totals", "table.append(rows('select unnest([-1, -2]) as k, 0 as seen, 0 as total'))")
	held.pass(refused)
	f.await()

	held = f.hold()
	both("table.overwrite(table.scan('k != -2').to_arrow())", expireAll)
	held.pass(refused)
	f.await()

	// No snapshot of the sink's is left to tell its successor that the delivery has arrived.
	f.hold().arrive(accepted)
	worker.Kill()
	both("table.overwrite(table.scan().to_arrow())", expireAll)
	worker.Start()
	f.advance()

	// A commit to another branch takes the sequence number, but leaves main where it was.
	held = f.hold()
	both("table.manage_snapshots().create_branch(table.current_snapshot().snapshot_id, 'side').commit()", "table.append(table.scan().to_arrow(), branch='side')")
	held.pass(refused)
	f.await()

	l.expect("shared.events", events(0, f.sent)+" union all select 0, -1", "k < 1")
	l.expect("shared.totals", totals(f.sent)+" union all select -1, 0, 0", "k < 1")
}
