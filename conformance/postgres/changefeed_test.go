//go:build unix

package postgres

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/connectors"
)

var changefeedTests = map[string]func(*testing.T, *database){
	"changefeed: added": addsMembers, "changefeed: removed": removesAMember, "changefeed: locks": locksAllTablesFirst,
	"changefeed: truncate": truncatesSeveralMembers, "changefeed: lost slot": renewsAllMembers, "changefeed: replaced table": renewsOneMember,
	"changefeed: interrupted": showsOnlyRealStates, "changefeed: edits": judgesEdits, "changefeed: widening": followsAWidening,
}

const createTwo = createPlain + "; create table u (like t including all)"

// feed plays the engine's part for a changefeed, and checks its promises about stamps.
type feed struct {
	t       *testing.T
	members []*tap
	reader  connectors.ChangefeedReader
	last    connectors.ChangefeedRead
	events  []string // of all members, in the order of the reads
	onWhole func()
}

func (db *database) feed(members ...*tap) *feed {
	f := &feed{t: db.t, members: members, onWhole: func() {}}
	db.t.Cleanup(f.interrupt)
	return f
}

func (f *feed) interrupt() {
	if f.reader != nil {
		_ = f.reader.Close()
		f.reader = nil
	}
}

func (f *feed) step(ctx context.Context) (err error) {
	if f.reader == nil {
		var members []connectors.Member
		for _, p := range f.members {
			members = append(members, connectors.Member{Source: p.source, Position: p.pos})
		}
		if f.reader, err = f.members[0].plan.Changefeed.Open(ctx, members); err != nil {
			return err
		}
	}
	read, err := f.reader.Read(ctx)
	if err != nil {
		return err
	}
	var positions [][]byte
	for i, p := range f.members {
		had := len(p.events)
		p.record(read.Members[i])
		positions, f.events = append(positions, p.pos), append(f.events, p.events[had:]...)
		for _, stamp := range p.last.Timestamps {
			if p.plan.Changes && stamp < f.last.Clock || !read.Partial && stamp >= read.Clock {
				f.t.Fatalf("member %d has the stamp %d, between the clocks %d and %d", i, stamp, f.last.Clock, read.Clock)
			}
		}
	}
	if f.last.Partial, f.last.Clock = read.Partial, max(f.last.Clock, read.Clock); !read.Partial {
		f.onWhole()
	}
	return f.reader.Committed(ctx, positions)
}

func (f *feed) readUntil(done func() bool) error {
	ctx, cancel := context.WithTimeout(f.t.Context(), rig.Timeout)
	defer cancel()
	for {
		if err := f.step(ctx); err != nil || done() {
			return err
		}
	}
}

func (f *feed) until(done func() bool) {
	f.t.Helper()
	if err := f.readUntil(done); err != nil {
		f.t.Fatalf("%v; reported: %s", err, f.members[0].reported())
	}
}

func (f *feed) catchUp() {
	f.t.Helper()
	f.interrupt()
	f.until(func() bool { return f.members[0].last.Loaded && !f.last.Partial })
}

// expect catches up, stops, and compares the events since its last call.
func (f *feed) expect(want ...string) {
	f.t.Helper()
	f.catchUp()
	if f.interrupt(); !slices.Equal(f.events, want) {
		f.t.Fatalf("got %.2000s, want %s", fmt.Sprint(f.events), want)
	}
	f.events = nil
}

func (p *tap) verdict() connectors.Verdict {
	p.t.Helper()
	v, err := p.plan.Continuity.Verify(p.t.Context(), p.env, p.pos)
	if err != nil {
		p.t.Fatal(err)
	}
	return v
}

// renew asks twice, as after a crash.
func (p *tap) renew() {
	p.t.Helper()
	p.interrupt()
	for _, old := range [][]byte{p.pos, p.pos} {
		var err error
		if p.pos, err = p.plan.Continuity.Renew(p.t.Context(), p.env, old); err != nil {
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
	renewed := p.pos
	reader, err := p.source.(connectors.Replayer).Replay(p.t.Context(), connectors.Split{}, nil, renewed)
	if p.reader, p.events = reader, nil; err == nil {
		err = p.readUntil(func() bool { return false })
	}
	if p.interrupt(); errors.Is(err, io.EOF) {
		p.pos, err = p.plan.Continuity.Replayed(renewed, p.pos)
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
	f.members = []*tap{db.tap("table: v", plainStream), f.members[0], db.tap("table: u", plainTable), db.tap("snapshot: false", plainStream)}
	f.onWhole = func() {
		if len(f.members[0].events) == 0 {
			t.Fatalf("the changefeed is not Partial after %q", f.events)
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
	frozen.until(func() bool { return len(gone.events) > 0 })
	gone.replaced.Store(true)
	kept.env.Node = "renamed"
	kept.edit("table: u", plainTable)
	f := db.feed(kept)
	f.onWhole = func() { sameRows(t, kept.events, []string{"insert 1|1", "insert 2|1"}) }
	f.catchUp()
	frozen.interrupt()
	f.until(func() bool { return gone.verdict().Broken })
	f.interrupt()
	db.await(slotsIdle)
	if _, err := kept.plan.Cleanup(t.Context(), kept.env); err != nil {
		t.Fatal(err)
	}
	db.await(nothingLeft)
}

// locksAllTablesFirst: a table that is truncated before its turn would be empty in the snapshot.
func locksAllTablesFirst(t *testing.T, db *database) {
	db.must(createTwo, "insert into t select i, 0 from generate_series(1, 20000) i")
	large, small := db.tap("", plainTable), db.tap("table: u", plainTable)
	small.onConnect = sync.OnceFunc(func() { _, _ = db.try("truncate u; insert into u values (1, 1)") })
	f := db.feed(large, small)
	f.until(func() bool { return len(large.events) > 0 })
	if _, err := db.try("do 'begin lock u nowait; end'"); !strings.Contains(fmt.Sprint(err), "could not obtain lock") {
		t.Errorf("the second table is not locked while the first is read: %v", err)
	}
	f.until(func() bool { return !f.last.Partial })
	sameRows(t, small.events, []string{"snapshot 1|1"})
}

func truncatesSeveralMembers(t *testing.T, db *database) {
	db.must(createTwo)
	f := db.feed(db.tap("", plainTable), db.tap("table: u", plainTable))
	f.expect()
	db.must("insert into u values (1, 1); truncate t, u; insert into t values (2, 2); insert into u values (3, 3)")
	f.onWhole = func() {
		if len(f.events)%5 != 0 {
			t.Errorf("the changefeed is not Partial after %q", f.events)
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
	sameRows(t, table.events, []string{"snapshot 2|1"})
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
	f.onWhole = func() {
		var sums []int
		for _, p := range f.members {
			sum := 0
			for _, event := range p.events {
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
	for f.last.Partial = true; f.last.Partial; f.interrupt() {
		f.until(func() bool { // not within the backlog, which can grow faster than short sessions read it
			inSnapshot := len(f.events) > 0 && strings.HasPrefix(f.events[0], "snapshot")
			f.events = nil
			return inSnapshot || !f.last.Partial
		})
	}
	stop()
	f.catchUp()
	sameRows(t, replay(t, f.members[0].events), db.must("table keyed"))
	sameRows(t, []string{fmt.Sprint(len(f.members[1].events))}, db.must("select count(*) from log"))
	sameRows(t, replay(t, f.members[2].events), db.must("table t"))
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
	sameRows(t, p.events, []string{"snapshot 2026-01-02T00:00:00Z"})
}

// followsAWidening: int to bigint ended a running pipeline for good.
func followsAWidening(t *testing.T, db *database) {
	db.must(createPlain)
	p := db.tap("", plainTable)
	f := db.feed(p)
	f.catchUp()
	db.must("insert into t values (1, 1); alter table t alter id type bigint; insert into t values (3000000000, 1)")
	f.until(func() bool { return len(p.events) == 2 && p.says("the column id was altered")() })
	sameRows(t, p.events, []string{"insert 1|1", "insert 3000000000|1"})

	f.interrupt() // the next session knows only the new type, and its stream begins with the old
	f.events = nil
	db.must("insert into t values (2, 1)", "alter table t alter n type bigint", "insert into t values (3, 3000000000)")
	f.expect("insert 2|1", "insert 3|3000000000")
}
