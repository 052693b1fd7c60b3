package binlog

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/mysqlconn"
)

const (
	// slowReader lets backpressure last ten minutes. Then the server disconnects, which also frees what a frozen reader holds.
	slowReader = "SET net_write_timeout = 600"
	// snapshotSettings let a query name every date that a key can hold, and sort by the whole of a long key.
	snapshotSettings = slowReader + ", wait_timeout = 600, sql_mode = CONCAT(@@sql_mode, ',ALLOW_INVALID_DATES'), max_sort_length = 8192"
	beginSnapshot    = "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY"

	// lockSettings bound how long writers wait for us: while we wait for a further table, and if we freeze.
	lockSettings = "SET lock_wait_timeout = 1, wait_timeout = 2"
	oldestWriter = "SELECT trx_mysql_thread_id FROM information_schema.innodb_trx WHERE trx_rows_locked + trx_rows_modified > 0 ORDER BY trx_started LIMIT 1"
)

// Snapshot begins a transaction on conn that sees, in the tables, exactly the transactions of at. now is the server's
// time in µs. MySQL cannot tell a snapshot's position, so there a second connection stops the tables' writers for a moment.
func Snapshot(ctx context.Context, conn *mysqlconn.Conn, connect func(context.Context) (*mysqlconn.Conn, error), tables []mysqlconn.Name) (at Set, now int64, err error) {
	if err := conn.Run(ctx, snapshotSettings+either(conn, ", max_execution_time = 0", ", max_statement_time = 0")); err != nil {
		return at, 0, err
	}
	if err := conn.Run(ctx, "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ"); err != nil {
		return at, 0, err
	}
	if conn.MariaDB {
		return begin(ctx, conn)
	}
	locker, err := connect(ctx)
	if err != nil {
		return at, 0, err
	}
	defer locker.Close()
	if err := lock(ctx, locker, conn, tables); err != nil {
		return at, 0, err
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
	if row, err = conn.Row(ctx, selectNow); err == nil {
		now, err = strconv.ParseInt(row[0], 10, 64)
	}
	return at, now, err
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

func lock(ctx context.Context, locker, reader *mysqlconn.Conn, tables []mysqlconn.Name) error {
	var locks, names []string
	for i, table := range tables {
		if err := CheckSnapshot(ctx, locker, table); err != nil {
			return err
		}
		locks, names = append(locks, fmt.Sprintf("%s AS t%d READ", table.SQL(), i)), append(names, table.String())
	}
	if err := requireOneServer(ctx, locker, reader); err != nil {
		return err
	}
	if err := locker.Run(ctx, lockSettings); err != nil {
		return err
	}
	if err := locker.Run(ctx, "LOCK TABLES "+strings.Join(locks, ", ")); mysqlconn.Code(err) != codeLockTimeout {
		return err
	}
	hint := "an administrator finds it in information_schema.innodb_trx"
	if row, err := reader.Row(ctx, oldestWriter); err == nil { // it needs the right PROCESS
		hint = "the oldest writer is the connection " + row[0]
	}
	return connectors.Transient(fmt.Errorf("the snapshot waits for an open transaction that writes %s; %s", strings.Join(names, " or "), hint))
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
