package binlog

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/db/mysqlconn"
)

const (
	// slowReader lets backpressure last ten minutes. Then the server disconnects, which also frees what a frozen reader holds.
	slowReader = "SET net_write_timeout = 600"
	// snapshotSettings let a query name every date that a key can hold, and sort by the whole of a long key.
	snapshotSettings = slowReader + ", wait_timeout = 600, sql_mode = CONCAT(@@sql_mode, ',ALLOW_INVALID_DATES'), max_sort_length = 8192"
	beginSnapshot    = "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY"

	// lockSettings bound how long we wait for a table, which delays no writer, and how long writers wait if we freeze.
	lockSettings = "SET lock_wait_timeout = 1, wait_timeout = 2"
	oldestWriter = "SELECT trx_mysql_thread_id FROM information_schema.innodb_trx WHERE trx_rows_locked + trx_rows_modified > 0 ORDER BY trx_started LIMIT 1"
)

// Snapshot begins a transaction on conn that sees, in the tables, exactly the transactions of at. now is the server's
// time in µs. MySQL cannot tell a snapshot's position, so there a second connection stops a table's writers for a moment;
// for several tables see search. parents are those whose changes cascade to the tables, unseen by the binlog.
func Snapshot(ctx context.Context, conn *mysqlconn.Conn, connect func(context.Context) (*mysqlconn.Conn, error), tables []mysqlconn.Name, parents ...mysqlconn.Name) (at Set, now int64, err error) {
	if err := conn.Run(ctx, snapshotSettings+either(conn, ", max_execution_time = 0, lock_wait_timeout = 1", ", max_statement_time = 0, lock_wait_timeout = 0")); err != nil {
		return at, 0, err
	}
	if err := conn.Run(ctx, "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ"); err != nil {
		return at, 0, err
	}
	if conn.MariaDB {
		return begin(ctx, conn)
	}
	before, err := readSet(ctx, conn, "gtid_executed")
	if err != nil {
		return at, 0, err
	}
	locker, err := connect(ctx)
	if err != nil {
		return at, 0, err
	}
	defer locker.Close()
	if err := lockInTurn(ctx, locker, conn, tables); err != nil {
		return at, 0, err
	}
	if len(tables) > 1 {
		if err := locker.Run(ctx, "UNLOCK TABLES"); err != nil {
			return at, 0, err
		}
		return newSearch(connect, before, slices.Concat(tables, parents)).run(ctx, conn, locker)
	}
	if at, now, err = begin(ctx, conn); err != nil {
		return at, 0, err
	}
	if err := locker.Run(ctx, "UNLOCK TABLES"); err != nil {
		return Set{}, 0, fmt.Errorf("the lock for the snapshot may have ended too early: %w", err)
	}
	return at, now, nil
}

func begin(ctx context.Context, conn *mysqlconn.Conn) (at Set, now int64, err error) {
	position := "@@global.gtid_executed"
	if err = conn.Run(ctx, beginSnapshot); err == nil && conn.MariaDB {
		position, err = snapshotPosition(ctx, conn)
	}
	if err != nil {
		return at, 0, err
	}
	row, err := conn.Row(ctx, "SELECT IFNULL("+position+", 'purged')")
	if err != nil {
		return at, 0, err
	}
	if parseSpans(row[0], at.add) != nil {
		return at, 0, connectors.Transient(errors.New("the server cannot find the snapshot's place in its binlog"))
	}
	now, err = readNow(ctx, conn)
	return at, now, err
}

func readNow(ctx context.Context, conn *mysqlconn.Conn) (int64, error) {
	row, err := conn.Row(ctx, selectNow)
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(row[0], 10, 64)
}

// snapshotPosition returns an expression for the GTIDs of MariaDB's snapshot. It asks until the answer repeats, since
// the server passes it through memory that another client's SHOW STATUS can overwrite.
func snapshotPosition(ctx context.Context, conn *mysqlconn.Conn) (string, error) {
	var last variables
	for equal := 0; equal < 3; equal++ {
		status, err := show(ctx, conn, "SHOW SESSION STATUS LIKE 'binlog_snapshot_%'")
		if err != nil {
			return "", err
		}
		if !maps.Equal(status, last) {
			last, equal = status, 0
		}
	}
	return "BINLOG_GTID_POS(" + mysqlconn.Literal(last["binlog_snapshot_file"]) + ", " + mysqlconn.Literal(last["binlog_snapshot_position"]) + ")", nil
}

// lockInTurn waits for each table's open transactions, among them prepared ones. Only the last table stays locked.
func lockInTurn(ctx context.Context, locker, reader *mysqlconn.Conn, tables []mysqlconn.Name) error {
	for _, table := range slices.CompactFunc(slices.Clone(tables), func(a, b mysqlconn.Name) bool { return a.Database == b.Database }) {
		if err := CheckSnapshot(ctx, locker, table); err != nil {
			return err
		}
	}
	if err := requireOneServer(ctx, locker, reader); err != nil {
		return err
	}
	if err := locker.Run(ctx, lockSettings); err != nil {
		return err
	}
	for _, table := range tables {
		if err := lock(ctx, locker, table); mysqlconn.Code(err) == codeLockTimeout {
			return blameWriter(ctx, reader, table)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// lock gives up the connection's last lock before it waits, so it can be part of no deadlock.
func lock(ctx context.Context, conn *mysqlconn.Conn, table mysqlconn.Name) error {
	return conn.Run(ctx, "LOCK TABLES "+table.SQL()+" READ")
}

func blameWriter(ctx context.Context, reader *mysqlconn.Conn, table mysqlconn.Name) error {
	hint := "an administrator finds it in information_schema.innodb_trx"
	if row, err := reader.Row(ctx, oldestWriter); err == nil { // it needs the right PROCESS
		hint = "the oldest writer is the connection " + row[0]
	}
	return connectors.Transient(fmt.Errorf("the snapshot waits for an open transaction that writes %s; %s", table, hint))
}

// requireOneServer guards against a load balancer, behind which the lock would stop another server's writers.
func requireOneServer(ctx context.Context, a, b *mysqlconn.Conn) error {
	id, err := a.Row(ctx, "SELECT @@server_uuid")
	if err != nil {
		return err
	}
	other, err := b.Row(ctx, "SELECT @@server_uuid")
	if err == nil && other[0] != id[0] {
		return connectors.Transient(errors.New("two connections to the url have reached different servers"))
	}
	return err
}

// CheckSnapshot returns a SetupError if the user lacks the right to Snapshot's lock. That is a right on the database,
// so it tries a table that does not exist, and delays no writer.
func CheckSnapshot(ctx context.Context, conn *mysqlconn.Conn, table mysqlconn.Name) error {
	if conn.MariaDB {
		return nil
	}
	database := mysqlconn.Ident(table.Database)
	switch err := conn.Run(ctx, "LOCK TABLES "+database+".`millrace checks its rights` READ"); {
	case err == nil:
		return conn.Run(ctx, "UNLOCK TABLES")
	case mysqlconn.Code(err) == codeDatabaseDenied:
		return denied(conn, err, "lock "+table.String()+" while its snapshot begins", "LOCK TABLES ON "+database+".*")
	case mysqlconn.Code(err) == codeTableDenied, mysqlconn.Code(err) == codeNoTable:
		return nil
	default:
		return err
	}
}
