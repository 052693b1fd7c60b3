//go:build unix

package mysql

import (
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/db/binlog"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// serverTests change the whole server, so they run alone.
var serverTests = tests{
	"server: restored": noticesARestoredDisk, "server: reset": noticesAResetBinlog, "server: metadata": remembersAWrongSetting,
	"server: unreadable": stopsAtWhatHasNoRows, "server: unlogged": remembersUnloggedChanges, "server: slow commit": waitsForASlowCommit,
	"server: lint": followsLint, "server: silent": reconnectsAfterSilence,
}

// noticesARestoredDisk: the server gives the GTIDs that were read to other transactions.
func noticesARestoredDisk(db *database) {
	db.expectLoss("int", "restored from a backup or a disk snapshot", true, func(f *feed) {
		restore := db.server.Backup()
		db.must("INSERT t VALUES (2, 2)")
		f.Members[0].readSome()
		read := db.must("SELECT UNIX_TIMESTAMP()")[0]
		restore()
		f.expectGap("it was restored")
		db.await("SELECT UNIX_TIMESTAMP() > "+read, yes) // MariaDB logs whole seconds
		db.must("INSERT t VALUES (3, 3); INSERT t VALUES (4, 4)")
	}, func() {})
}

func noticesAResetBinlog(db *database) {
	db.expectLoss("int", "its binlog was reset", true, func(f *feed) {
		f.Interrupt()
		db.await("DELETE FROM t; "+db.either("RESET BINARY LOGS AND GTIDS", "RESET MASTER"), nil) // MariaDB refuses while it has readers
	}, func() {})
}

// remembersAWrongSetting: the printed remedy must not hide what was lost before it.
func remembersAWrongSetting(db *database) {
	db.expectLoss("int", "binlog_row_metadata was not FULL", false, func(f *feed) {
		f.Interrupt()
		db.must("SET GLOBAL binlog_row_metadata = MINIMAL; DELETE FROM t")
		db.obey(fmt.Sprint(f.ReadUntil(f.CaughtUp)))
	}, func() {})
}

// stopsAtWhatHasNoRows: the source reconnected at a transaction without a GTID, and MySQL then skipped it.
func stopsAtWhatHasNoRows(db *database) {
	db.expectLoss("int", db.either("anonymous transaction", "an incident"), false, func(f *feed) {
		f.Interrupt()
		db.must("CREATE TABLE u (n int) ENGINE MyISAM")
		if !db.server.MariaDB {
			db.must("SET GLOBAL gtid_mode = ON_PERMISSIVE; SET gtid_next = ANONYMOUS; DELETE FROM t; SET gtid_next = AUTOMATIC; SET GLOBAL gtid_mode = ON; DROP TABLE u")
			return
		}
		db.must("SET GLOBAL max_binlog_stmt_cache_size = 4096, GLOBAL binlog_stmt_cache_size = 4096")
		_, _ = db.try("INSERT u SELECT i FROM test.numbers") // it fails halfway, and cannot be rolled back
		db.must("SET GLOBAL max_binlog_stmt_cache_size = DEFAULT; DROP TABLE u")
	}, func() {})
}

// remembersUnloggedChanges: the source continued without a word once the setting was corrected.
func remembersUnloggedChanges(db *database) {
	if !db.server.MariaDB {
		db.expectLoss("int", "first correct that: .*gtid_mode", true,
			func(*feed) { db.must("SET GLOBAL gtid_mode = ON_PERMISSIVE") }, func() { db.must("SET GLOBAL gtid_mode = ON") })
		return
	}
	flags := db.server.Flags
	restart := func(more ...string) {
		db.server.Flags = slices.Concat(flags, more)
		db.server.Restart()
	}
	db.expectLoss("int", "first correct that: .*binlog_ignore_db", true, func(f *feed) {
		restart("--skip-log-bin")
		f.expectGap("first correct that: .*log_bin")
		restart("--binlog-ignore-db=" + db.name)
		db.must("DELETE FROM t")
	}, func() { restart() })
}

// waitsForASlowCommit: MySQL sends a transaction before it counts as executed, which looked like a restored server.
func waitsForASlowCommit(db *database) {
	if db.server.MariaDB {
		return
	}
	db.must(createPlain)
	p := db.feed().add("", plainTable)
	p.expect()
	var writer sync.WaitGroup
	defer writer.Wait()
	writer.Go(func() {
		_, _ = db.try("SET GLOBAL binlog_group_commit_sync_delay = 1000000; INSERT t VALUES (1, 1); SET GLOBAL binlog_group_commit_sync_delay = 0")
	})
	p.readSome()
	p.expect("insert 1|1")
}

func reconnectsAfterSilence(db *database) {
	testseed.Long(db.T)
	db.must(createPlain)
	p := db.feed().add("", plainStream)
	p.expect()
	db.server.Freeze()
	defer db.server.Wake()
	p.Until(p.Says("has not answered in time"))
	db.server.Wake()
	db.must("INSERT t VALUES (1, 1)")
	p.readSome()
	p.expect("insert 1|1")
}

// advancesWithOtherTables: otherwise the position of a quiet table would be purged.
func advancesWithOtherTables(db *database) {
	db.must(createPlain)
	p := db.feed().add("", plainTable)
	p.expect()
	var written binlog.Set
	db.check(written.UnmarshalText([]byte(db.must("CREATE TABLE u LIKE t; INSERT u VALUES (1, 1)", db.either(`SELECT REPLACE(@@global.gtid_executed, "\n", "")`, "SELECT @@gtid_binlog_pos"))[0])))
	p.Until(func() bool {
		var at struct{ Read binlog.Set }
		db.check(json.Unmarshal(p.Pos, &at))
		return at.Read.Covers(written) && p.Says("backlog")()
	})
}

// Two servers that write to one domain of MariaDB repeat its numbers.
func TestATransactionOutOfOrder(t *testing.T) {
	db := newDatabase(t, rig.StartMySQL(t, rig.MariaDB))
	db.expectLoss("int", "out of order", false, func(f *feed) {
		f.Interrupt()
		db.must("SET server_id = 5, gtid_seq_no = 2; DELETE FROM t")
		db.must("CREATE TABLE u LIKE t")
	}, func() { db.must("SET GLOBAL gtid_strict_mode = ON") })
}
