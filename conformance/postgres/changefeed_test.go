//go:build unix

package postgres

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/changefeed"
	"github.com/millrace/millrace/connectors"
)

var changefeedTests = map[string]func(*testing.T, *database){
	"changefeed: added": addsMembers, "changefeed: removed": removesAMember, "changefeed: locks": locksEachTableAtItsTurn,
	"changefeed: truncate": truncatesSeveralMembers, "changefeed: lost slot": renewsAllMembers, "changefeed: replaced table": renewsOneMember,
	"changefeed: interrupted": showsOnlyRealStates, "changefeed: edits": judgesEdits, "changefeed: widening": followsAWidening,
}

const createTwo = createPlain + "; create table u (like t including all)"

// feed is a changefeed of the test's database.
type feed struct {
	*changefeed.Feed[*tap]
	t *testing.T
}

func (db *database) feed(members ...*tap) *feed {
	return &feed{changefeed.NewFeed(db.t, members...), db.t}
}

// expect catches up, stops, and compares the events since its last call.
func (f *feed) expect(want ...string) {
	f.t.Helper()
	f.CatchUp()
	f.Interrupt()
	if !slices.Equal(f.Events, want) {
		f.t.Fatalf("got %.2000s, want %s", fmt.Sprint(f.Events), want)
	}
	f.Events = nil
}

func (p *tap) verdict() connectors.Verdict {
	p.t.Helper()
	v, err := p.Plan.Continuity.Verify(p.t.Context(), p.Env, p.Pos)
	if err != nil {
		p.t.Fatal(err)
	}
	return v
}

// renew asks twice, as after a crash.
func (p *tap) renew() {
	p.t.Helper()
	p.interrupt()
	for _, old := range [][]byte{p.Pos, p.Pos} {
		var err error
		if p.Pos, err = p.Plan.Continuity.Renew(p.t.Context(), p.Env, old); err != nil {
			p.t.Fatal(err)
		}
	}
	if v := p.verdict(); v.Reason != "" {
		p.t.Fatalf("a renewed position has the verdict %+v", v)
	}
}

// rebuild replaces the events with those of a new snapshot.
func (p *tap) rebuild() {
	p.t.Helper()
	p.renew()
	renewed := p.Pos
	reader, err := p.Source.(connectors.Replayer).Replay(p.t.Context(), connectors.Split{}, nil, renewed)
	if p.reader, p.Events = reader, nil; err == nil {
		err = p.readUntil(func() bool { return false })
	}
	if p.interrupt(); errors.Is(err, io.EOF) {
		p.Pos, err = p.Plan.Continuity.Replayed(renewed, p.Pos)
	}
	if err != nil {
		p.t.Fatal(err)
	}
}

const (
	ownSlots  = " from pg_replication_slots where database = current_database()"
	slotsIdle = "select not bool_or(active)" + ownSlots
)

// addsMembers: the server fails on a commit that is older than a publication. An added table must precede the backlog,
// and an added stream follow it.
func addsMembers(t *testing.T, db *database) {
	db.must(createTwo, "create table v (id int, n int)")
	f := db.feed(db.tap("", plainTable))
	f.expect()
	db.must("insert into t values (1, 1); insert into u values (2, 1); insert into v values (3, 1)")
	f.Members = []*tap{db.tap("table: v", plainStream), f.Members[0], db.tap("table: u", plainTable), db.tap("snapshot: false", plainStream)}
	f.OnWhole = func() {
		if len(f.Members[0].Events) == 0 {
			t.Fatalf("the changefeed is not Partial after %q", f.Events)
		}
	}
	f.expect("snapshot 2|1", "insert 1|1", "snapshot 3|1")
	f.expect() // it reads the last commit again
	db.must("insert into v values (4, 1); update t set n = 2; insert into t values (5, 1); delete from u")
	f.expect("insert 4|1", "update 1|2", "insert 5|1", "delete 2|(null)", "insert 5|1")
	db.await("select count(*) = 1" + ownSlots)
}

// removesAMember removes the first one within a transaction, and renames the other.
func removesAMember(t *testing.T, db *database) {
	db.must(createTwo)
	gone, kept := db.tap("", plainTable), db.tap("table: u", plainTable)
	frozen := db.feed(gone, kept)
	frozen.expect()
	db.must("insert into u values (1, 1); insert into t select i, 0 from generate_series(1, 9000) i; insert into u values (2, 1)")
	frozen.Until(func() bool { return len(gone.Events) > 0 })
	gone.replaced.Store(true)
	kept.Env.Node = "renamed"
	kept.edit("table: u", plainTable)
	f := db.feed(kept)
	f.OnWhole = func() { sameRows(t, kept.Events, []string{"insert 1|1", "insert 2|1"}) }
	f.CatchUp()
	frozen.Interrupt()
	f.Until(func() bool { return gone.verdict().Broken })
	f.Interrupt()
	db.await(slotsIdle)
	if _, err := kept.Plan.Cleanup(t.Context(), kept.Env); err != nil {
		t.Fatal(err)
	}
	db.await(nothingLeft)
}

// locksEachTableAtItsTurn: a table that is truncated before its turn would be empty in the snapshot.
func locksEachTableAtItsTurn(t *testing.T, db *database) {
	db.must(createTwo, "insert into t select i, 0 from generate_series(1, 20000) i")
	large, small := db.tap("", plainTable), db.tap("table: u", plainTable)
	f := db.feed(large, small)
	f.Until(func() bool { return len(large.Events) > 0 })
	db.must("lock u nowait; truncate u; insert into u values (1, 1)")
	f.Until(func() bool { return !f.Partial })
	sameRows(t, small.Events, []string{"snapshot 1|1"})
}

func truncatesSeveralMembers(t *testing.T, db *database) {
	db.must(createTwo)
	f := db.feed(db.tap("", plainTable), db.tap("table: u", plainTable))
	f.expect()
	db.must("insert into u values (1, 1); truncate t, u; insert into t values (2, 2); insert into u values (3, 3)")
	f.OnWhole = func() {
		if len(f.Events)%5 != 0 {
			t.Errorf("the changefeed is not Partial after %q", f.Events)
		}
	}
	f.expect("insert 1|1", "truncate", "insert 2|2", "truncate", "insert 3|3")
}

func renewsAllMembers(t *testing.T, db *database) {
	db.must(createTwo)
	table, stream := db.tap("", plainTable), db.tap("table: u", plainStream)
	f := db.feed(table, stream)
	f.expect()
	db.await(slotsIdle)
	db.must("insert into u values (1, 1)", "select pg_drop_replication_slot(slot_name)"+ownSlots)
	if v := table.verdict(); !v.Broken || v.Shared == "" || v != stream.verdict() {
		t.Errorf("the verdicts are %+v and %+v", v, stream.verdict())
	}
	stream.renew()
	db.must("insert into t values (2, 1); insert into u values (3, 1)")
	table.rebuild()
	sameRows(t, table.Events, []string{"snapshot 2|1"})
	f.expect("insert 3|1")
	db.must("update t set n = 2")
	f.expect("update 2|2")
}

// renewsOneMember: the others lose nothing, and neither does a stream whose column has another type.
func renewsOneMember(t *testing.T, db *database) {
	db.must(createTwo)
	table, stream := db.tap("", plainTable), db.tap("table: u", plainStream)
	f := db.feed(table, stream)
	f.expect()
	db.must("insert into u values (1, 1); drop table t; " + createPlain + "; insert into t values (2, 1)")
	if err := table.check(); err != nil || !table.verdict().Broken || stream.verdict().Broken {
		t.Errorf("the verdicts are %+v and %+v, and the check gives %v", table.verdict(), stream.verdict(), err)
	}
	table.rebuild()
	db.must("update t set n = 2")
	f.expect("insert 1|1", "update 2|2")
	db.must("insert into u values (2, 1)", "alter table u alter n type numeric", "insert into u values (3, 1)")
	stream.renew()
	f.expect("insert 2|1", "insert 3|1")
}

// showsOnlyRealStates interrupts the snapshots of two tables and a stream, which each transaction keeps in balance.
func showsOnlyRealStates(t *testing.T, db *database) {
	db.must(createTwo, "insert into t select i, 0 from generate_series(1, 9000) i; insert into u table t", "create table keyed (id serial primary key, n int); create table log (id int, n int)",
		"insert into keyed (n) select n from t; insert into log table t")
	stop := db.churn(`update t set n = n + 1 where id = (select 1 + (random() * 8999)::int); update u set n = n + 1 where id = (select 1 + (random() * 8999)::int);
		insert into keyed (n) values (1); insert into log values (0, 1)`)
	f := db.feed(db.tap("table: keyed", plainStream), db.tap("table: log", plainStream), db.tap("", plainTable), db.tap("table: u", plainTable))
	f.OnWhole = func() {
		var sums []int
		for _, p := range f.Members {
			sum := 0
			for _, event := range p.Events {
				n := 1
				if strings.HasPrefix(event, "snapshot") {
					_, _ = fmt.Sscan(event[strings.IndexByte(event, '|')+1:], &n)
				}
				sum += n
			}
			sums = append(sums, sum)
		}
		if slices.Min(sums) != slices.Max(sums) {
			t.Fatalf("the changefeed is not Partial at the sums %v", sums)
		}
	}
	for f.Partial = true; f.Partial; f.Interrupt() {
		f.Until(func() bool { // not within the backlog, which can grow faster than short sessions read it
			inSnapshot := len(f.Events) > 0 && strings.HasPrefix(f.Events[0], "snapshot")
			f.Events = nil
			return inSnapshot || !f.Partial
		})
	}
	stop()
	f.CatchUp()
	sameRows(t, replay(t, f.Members[0].Events), db.must("table keyed"))
	sameRows(t, []string{fmt.Sprint(len(f.Members[1].Events))}, db.must("select count(*) from log"))
	sameRows(t, replay(t, f.Members[2].Events), db.must("table t"))
}

// judgesEdits: a zone over a date key doubled the rows, and a snapshot could not be turned on. Undoing an edit costs nothing.
func judgesEdits(t *testing.T, db *database) {
	db.must("create table t (day date primary key); create table u (like t including all); insert into t values ('2026-01-02'); create publication p for all tables")
	const keys = "schema: {day: timestamp}, table: day"
	p := db.tap("snapshot: false", keys)
	db.feed(p).expect()
	for edit, want := range map[string]string{"zone: Europe/Berlin": "in the zone UTC", "slot: other": "set slot: millrace_", "table: u": "not the one", "publication: p": "not p"} {
		p.edit(edit, keys)
		if v := p.verdict(); !v.Broken || !v.Reversible || !strings.Contains(v.Reason, want) {
			t.Errorf("%s gives %+v", edit, v)
		}
	}
	p.edit("", keys)
	if v := p.verdict(); v.Broken || !strings.Contains(v.Reason, "began with snapshot: false") {
		t.Errorf("the verdict is %+v", v)
	}
	p.rebuild()
	sameRows(t, p.Events, []string{"snapshot 2026-01-02T00:00:00Z"})
}

// followsAWidening: int to bigint ended a running pipeline for good.
func followsAWidening(t *testing.T, db *database) {
	db.must(createPlain)
	p := db.tap("", plainTable)
	f := db.feed(p)
	f.CatchUp()
	db.must("insert into t values (1, 1); alter table t alter id type bigint; insert into t values (3000000000, 1)")
	f.Until(func() bool { return len(p.Events) == 2 && p.Says("the column id was altered")() })
	sameRows(t, p.Events, []string{"insert 1|1", "insert 3000000000|1"})

	f.Interrupt() // the next session knows only the new type, and its stream begins with the old
	f.Events = nil
	db.must("insert into t values (2, 1)", "alter table t alter n type bigint", "insert into t values (3, 3000000000)")
	f.expect("insert 2|1", "insert 3|3000000000")
}
