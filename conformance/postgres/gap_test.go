//go:build unix

package postgres

import (
	"fmt"
	"strings"
	"testing"
)

// gapTests make each change once while the source is stopped and, if possible, once while it reads.
func gapTests() map[string]func(*testing.T, *database) {
	tests := map[string]func(*testing.T, *database){}
	for _, c := range []struct{ name, sql, want string }{
		{"slot dropped", "select pg_drop_replication_slot('NAME')", "no longer exists"},
		{"slot recreated", "insert into t values (1, 1); commit; select pg_drop_replication_slot('NAME'), pg_create_logical_replication_slot('NAME', 'pgoutput')", "it was recreated"},
		{"table recreated", "drop table t; " + createPlain + "; alter publication NAME add table t", "the table is not the one"},
		{"publication dropped", "drop publication NAME", "the publication"},
		{"table republished", "alter publication NAME drop table t; insert into t values (1, 1); alter publication NAME add table t", "the publication"},
		{"column dropped", "alter table t drop n; insert into t values (1)", "n was dropped"},
		{"column retyped", "alter table t alter n type bigint using n * 100; insert into t values (1, 1)", "n has changed its type"},
		{"column recreated", "alter table t drop n, add n int default 7", "n has changed its type or was recreated"},
	} {
		for _, running := range []bool{false, true} {
			if running && strings.HasPrefix(c.name, "slot") {
				continue
			}
			tests[fmt.Sprintf("gap: %s, running %v", c.name, running)] = func(t *testing.T, db *database) {
				db.must(createPlain)
				p := db.tap("", plainTable)
				if p.expect(); !running {
					p.interrupt()
					db.await("select not active from pg_replication_slots where database = current_database()")
				}
				db.must(strings.ReplaceAll(c.sql, "NAME", db.slot()))
				if p.expectGap(c.want); p.events != nil {
					t.Errorf("the source has read %q", p.events)
				}
			}
		}
	}
	return tests
}
