//go:build unix

package postgres

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors"
)

// needsFewRights starts with a user who may do nothing, and runs the statements that the faults name.
func needsFewRights(t *testing.T, db *database) {
	db.must(createPlain, "insert into t values (1, 1); alter table t enable row level security; revoke usage on schema public from public; create role "+db.name+" login")
	db.user = db.name
	p := db.tap("", plainTable)
	expectFault(t, p.check(), "set publication: millrace_"+db.name)
	p.edit("publication: "+db.slot(), plainTable)
	if fixes := db.fix(p.check()); fixes != 5 {
		t.Errorf("%d fixes, want those of USAGE, SELECT, row security, the publication and REPLICATION", fixes)
	}
	p.expect("snapshot 1|1")
	successor := db.tap("publication: "+db.slot(), plainTable)
	p.replaced.Store(true)
	successor.uid, successor.Pos = p.uid, p.Pos
	db.must("delete from t")
	successor.expect("delete 1|(null)")
}

func expectFault(t *testing.T, err error, text string) {
	t.Helper()
	if _, ok := errors.AsType[*connectors.SetupError](err); !ok || errors.Is(err, connectors.ErrTransient) || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want a fault with %q", err, text)
	}
}

var statementInFix = regexp.MustCompile(`(?:;|run:) ((?:ALTER|CREATE|GRANT|SELECT) .*;)`)

// fix runs the statements that faults name, and counts them.
func (db *database) fix(faults error) (n int) {
	for line := range strings.Lines(faults.Error()) {
		if found := statementInFix.FindStringSubmatch(line); found != nil {
			db.must(found[1])
			n++
		}
	}
	return n
}

func faultTests() map[string]func(*testing.T, *database) {
	const body = "schema: {id: int64, body: string}, table: {key: id}"
	tests := map[string]func(*testing.T, *database){}
	for _, c := range []struct{ setup, options, keys, want string }{
		{"select", "", plainTable, "no table public.t"},
		{"create view t as select 1 id, 1 n", "", plainTable, "is not a table"},
		{"create unlogged table t (id int primary key, n int)", "", plainTable, "SET LOGGED"},
		{"create table t (id int primary key, nn int)", "", plainTable, "has no column n"},
		{"create table t (id int primary key, n text)", "", plainTable, "declare it string|null"},
		{createPlain + "; create table child () inherits (t); create table grandchild () inherits (child)", "", plainTable, "public.child, public.grandchild; set only: true"},
		{"create table t (id int, n int)", "", plainTable, "has no primary key"},
		{"create table t (id int, n int)", "snapshot: false", plainTable, "does not include a key"},
		{"create table t (id int, n int primary key)", "", plainTable, "set table: {key: [n]}"},
		{"create table t (id int primary key deferrable, n int)", "", plainTable, "is deferrable"},
		{createPlain + "; alter table t replica identity nothing", "", plainTable, "ALTER TABLE public.t REPLICA IDENTITY USING INDEX t_pkey"},
		{createPlain, "changes: all", plainStream, "a delete would lack the column n"},
		{"create table t (id int primary key, body text)", "", body, "omits a large value of body"},
		{"create table t (id int primary key, body text) partition by list (id); create table rest partition of t default; alter table t replica identity full",
			"", body, "; ALTER TABLE public.rest REPLICA IDENTITY FULL;"},
		{"create table t (id int primary key, body text); create publication theirs for table t (id)", "", body, "first make the publication theirs"},
		{createPlain + "; create publication p", "publication: p", plainTable, "ADD TABLE"},
		{createPlain + "; create publication p for table t with (publish = 'insert')", "publication: p", plainTable, "omits some kinds"},
		{createPlain + "; create publication p for table t where (id > 0)", "publication: p", plainTable, "omits rows"},
		{createPlain + "; create publication p for table t (id)", "publication: p", plainTable, "omits the column n"},
		{createPlain + " partition by list (id); create publication p for table t", "publication: p", plainTable, "publish_via_partition_root"},
	} {
		tests["fault: "+c.want] = func(t *testing.T, db *database) {
			db.must(c.setup)
			p := db.tap(c.options, c.keys)
			faults := p.check()
			expectFault(t, faults, c.want)
			expectFault(t, p.readUntil(func() bool { return false }), c.want)
			if left := db.must("select pubname from pg_publication union all select slot_name from pg_replication_slots"); strings.Contains(fmt.Sprint(left), db.slot()) {
				t.Errorf("the source has created %s in spite of the fault", db.slot())
			}
			if db.fix(faults) == 1+strings.Count(faults.Error(), "\n") {
				p.expect()
			}
		}
	}
	return tests
}
