//go:build unix

package iceberg

import (
	"fmt"
	"os"
	"path/filepath"
)

const drop = "table.catalog.drop_table(table.name())"

func noticesAnotherTable(l lake) {
	j := l.numbersJob("dropped")
	j.succeeds("run")

	l.py("dropped.totals", drop)
	j.fails("plan", "broken")
	j.fails("run", "dropped.totals was dropped or renamed", "--rebuild-state totals")
	l.must("create", "dropped.totals", "select 9::long as k, 9::long as seen, 9::long as total")
	l.py("dropped.totals", "table.append(rows('select 9 as k, 9 as seen, 9 as total'))")
	j.fails("run", "is not the table that the sink has written to")
	j.succeeds("run --rebuild-state totals")
	l.expect("dropped.totals", totals(10))

	l.py("dropped.events", drop)
	j.fails("run", "--drop-state events", "--to earliest")
	j.succeeds("pipeline rewind --to earliest --yes")
	j.succeeds("run")
	l.expect("dropped.events", events(0, 10))
	l.expect("dropped.totals", totals(10))

	l.py("dropped.totals", "table.append(rows('select 9 as k, 9 as seen, 9 as total'))")
	j.data = l.TempDir()
	j.fails("run", "table dropped.events has the results of an earlier run", "drop the table")
	l.py("dropped.events", drop)
	j.fails("run", "table dropped.totals has the results of an earlier run", "--drop-state totals")
	l.py("dropped.totals", drop)
	j.succeeds("run")
	l.expect("dropped.totals", totals(10))
}

func noticesLostCommits(l lake) {
	j, tables := l.numbersJob("back"), []string{"back.events", "back.totals"}
	j.succeeds("run")

	l.Log("the catalog is restored from a backup")
	backups := map[string]string{}
	for _, table := range tables {
		backups[table] = l.py(table, "table.metadata_location")
	}
	j.add(events(10, 20))
	j.succeeds("run")
	for table, metadata := range backups {
		l.py(table, fmt.Sprintf("%s, table.catalog.register_table(table.name(), %q)", drop, metadata))
	}
	j.succeeds("run", "sending them again")
	l.expect("back.events", events(0, 20))
	l.expect("back.totals", totals(20))

	l.Log("the tables are rolled back, and the abandoned snapshots expire")
	for _, table := range tables {
		l.py(table, "table.manage_snapshots().rollback_to_snapshot(table.snapshots()[0].snapshot_id).commit()",
			"table.transaction().set_properties({'history.expire.max-snapshot-age-ms': 0}).commit_transaction()")
	}
	j.add(events(20, 22))
	j.succeeds("run", "back.events was rolled back", "back.totals was rolled back", "--rebuild-state totals")
	j.succeeds("run --rebuild-state totals")
	l.expect("back.events", events(0, 10)+" union all "+events(20, 22))
	l.expect("back.totals", totals(22))

	l.Log("the log is restored from a backup")
	backup := filepath.Join(l.TempDir(), "data")
	if err := os.CopyFS(backup, os.DirFS(j.data)); err != nil {
		l.Fatal(err)
	}
	j.add(events(22, 30))
	j.succeeds("run")
	j.data = backup
	j.fails("run", "is ahead of the log", "--rebuild-state totals", "--drop-state events")
	j.succeeds("run --rebuild-state totals --drop-state events")
	l.expect("back.totals", totals(30))
}

func followsAlterations(l lake) {
	l.must("create", "altered.events", "select 0::int as n, 0::int as k")
	l.must("create", "altered.totals", "select 0::int as k, 0::int as seen, 0::decimal(9, 0) as total")
	j := l.numbersJob("altered")
	j.succeeds("run")

	l.py("altered.events", "table.update_schema().rename_column('n', 'number').update_column('k', LongType()).move_first('k').commit()",
		"table.update_schema().add_column('n', StringType()).commit()", "table.update_spec().add_identity('k').commit()")
	l.py("altered.totals", "table.update_schema().update_column('k', LongType()).rename_column('seen', 'times').update_column('total', DecimalType(30, 0)).commit()")
	j.add(events(10, 12))
	j.succeeds("run")
	l.expect("altered.events", "select k, n as number, null as n from ("+events(0, 12)+")", "k = 3", "number > 8")
	l.expect("altered.totals", totals(12), "k = 0")

	l.py("altered.totals", "table.update_schema().delete_column('total').commit()")
	j.add(events(12, 13))
	j.fails("run", "ALTER TABLE altered.totals ADD COLUMN total bigint;")
	l.py("altered.totals", "table.update_schema().add_column('total', LongType()).commit()")
	j.succeeds("run", "older rows have lost its values", "--rebuild-state totals")
	j.succeeds("run --rebuild-state totals")
	l.expect("altered.totals", totals(13))
}
