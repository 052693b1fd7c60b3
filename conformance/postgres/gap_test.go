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
		{"slot dropped", "select pg_drop_replication_slot('SLOT')", "no longer exists"},
		{"slot recreated", "insert into t values (1, 1); commit; select pg_drop_replication_slot('SLOT'), pg_create_logical_replication_slot('SLOT', 'pgoutput')", "it was recreated"},
		{"table recreated", "drop table t; " + createPlain + "; alter publication PUBLICATION add table t", "the table is not the one"},
		{"publication dropped", "drop publication PUBLICATION", "the publication"},
		{"table republished", "alter publication PUBLICATION drop table t; insert into t values (1, 1); alter publication PUBLICATION add table t", "the publication"},
		{"publication narrowed", "alter publication PUBLICATION set (publish = 'insert')", "altered to omit changes of public.t (first correct that: ALTER PUBLICATION"},
		{"column narrowed", "alter table t alter n type smallint", "n has changed its type"},
		{"column dropped", "alter table t drop n; insert into t values (1)", "n was dropped"},
		{"column retyped", "alter table t alter n type numeric using n * 100; insert into t values (1, 1)", "n has changed its type"},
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
				db.must(db.withNames(c.sql))
				if p.expectGap(c.want); p.Events != nil {
					t.Errorf("the source has read %q", p.Events)
				}
				if v := p.verdict(); !v.Broken || !strings.Contains(v.Reason, c.want) {
					t.Errorf("the verdict is %+v", v)
				}
			}
		}
	}
	tests["gap: label for a while, stream"] = func(t *testing.T, db *database) {
		p := labelForAWhile(db, "")
		p.renew()
		db.must("insert into t values (3, 'blue')")
		p.expect("insert 2|sad", "insert 3|blue")
	}
	tests["gap: label for a while, table"] = func(t *testing.T, db *database) {
		p := labelForAWhile(db, ", table: {key: id}")
		p.rebuild()
		db.must("insert into t values (3, 'blue')")
		p.expect("snapshot 1|calm", "snapshot 2|blue", "insert 3|blue")
	}
	tests["gap: label for a while, array"] = func(t *testing.T, db *database) {
		db.must("create type mood as enum ('glad'); create table t (id int primary key, m mood[])")
		p := db.tap("", "schema: {id: int64, m: string}")
		p.expect()
		db.must("alter type mood add value 'so, so'", `insert into t values (1, '{{glad,NULL},{"so, so",glad}}')`)
		p.expect(`insert 1|{{glad,NULL},{"so, so",glad}}`)
		p.interrupt()
		db.must("alter type mood add value 'sad'", "insert into t values (2, '{glad,sad}')", "alter type mood rename value 'sad' to 'blue'")
		p.expectGap("a label that was renamed since")
		p.renew()
		p.expect("insert 2|{glad,sad}")
	}
	tests["gap: label in a composite type"] = func(t *testing.T, db *database) {
		db.must("create type mood as enum ('glad'); create type pair as (m mood, n int); create table t (id int primary key, p pair)",
			"alter table t replica identity full", "insert into t values (1, '(glad,1)')")
		p := db.tap("", "schema: {id: int64, p: string}, table: {key: id}")
		p.expect("snapshot 1|(glad,1)")
		p.interrupt()
		for _, sql := range []string{"alter type pair add attribute s text", "alter type mood add value 'sad' before 'glad'"} {
			db.must(sql)
			if v := p.verdict(); v.Broken || !strings.Contains(v.Reason, "a type within the column p was altered") {
				t.Errorf("after %s, the verdict is %+v", sql, v)
			}
		}
		db.must("alter type mood rename value 'glad' to 'calm'")
		p.expectGap("had a label renamed")
		p.rebuild()
		p.expect("snapshot 1|(calm,1,)")
	}
	return tests
}

// labelForAWhile adds one label while a source reads. It adds, uses and renames another while the source is stopped,
// and returns the broken source.
func labelForAWhile(db *database, keys string) *tap {
	db.must("create type mood as enum ('glad'); create table t (id int primary key, m mood)")
	p := db.tap("", "schema: {id: int64, m: string}"+keys)
	p.expect()
	db.must("alter type mood add value 'calm'", "insert into t values (1, 'calm')")
	p.expect("insert 1|calm")
	p.interrupt()
	db.must("alter type mood add value 'sad'", "insert into t values (2, 'sad')", "alter type mood rename value 'sad' to 'blue'")
	p.expectGap("a label that was renamed since")
	return p
}

// renumberLabels adds labels between the same two until the server runs out of sort positions, and renumbers the labels.
func renumberLabels() string {
	sql := "alter type mood add value 'first' before 'glad'"
	for i := range 30 {
		sql += fmt.Sprintf("; alter type mood add value 'label %d' before 'glad'", i)
	}
	return sql
}

// migrationTests make each change while the source is stopped, between two inserts.
func migrationTests() map[string]func(*testing.T, *database) {
	tests := map[string]func(*testing.T, *database){}
	for _, c := range []struct{ name, sql, doubt string }{
		{"more digits", "alter table t alter d type numeric(9,2), alter s type varchar(9), alter d set not null", ""},
		{"vacuum", "vacuum full t, pg_attribute, pg_enum, pg_publication", ""},
		{"new label", "alter type mood add value 'calm' before 'glad'", ""},
		{"label renamed back", "alter type mood rename value 'glad' to 'calm'; alter type mood rename value 'calm' to 'glad'", "may have had another name"},
		{"labels renumbered", renumberLabels(), "may have had another name"},
		{"bigint", "alter table t alter id type bigint", "the column id was altered"},
		{"using", "alter table t alter d type numeric(4,2) using d + 1", "the column d was altered"},
		{"publication", "alter publication PUBLICATION set (publish = ''); alter publication PUBLICATION set (publish = 'insert')", "may have omitted"},
	} {
		tests["migration: "+c.name] = func(t *testing.T, db *database) {
			db.must("create type mood as enum ('glad'); create table t (id int primary key, d numeric(4,2) default 1, s varchar(3) default 'a', m mood default 'glad')")
			p := db.tap("", "schema: {id: int64, d: decimal(2), s: string, m: string}")
			p.expect()
			p.interrupt()
			db.must("insert into t values (1)", db.withNames(c.sql), "insert into t values (2)")
			if v := p.verdict(); v.Broken || (v.Reason == "") != (c.doubt == "") || !strings.Contains(v.Reason, c.doubt) {
				t.Errorf("the verdict is %+v", v)
			}
			if p.expect("insert 1|1|a|glad", "insert 2|1|a|glad"); !p.Says(c.doubt)() || p.verdict().Reason != "" {
				t.Errorf("the source has reported %q, and its verdict is %+v", p.Reported(), p.verdict())
			}
		}
	}
	return tests
}
