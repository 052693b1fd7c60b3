package pgclients

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	_ "github.com/jackc/pgx/v5/stdlib"
)

// endless runs until it is stopped.
const endless = "SELECT count(*) FROM sales a, sales b, sales c, sales d WHERE a.id + b.id + c.id + d.id = 0"

func init() {
	goScripts["pgx_values"] = pgxValues
	goScripts["pgx_session"] = pgxSession
	goScripts["pgx_stdlib"] = pgxStdlib
}

// pgxValues tries each of pgx's ways to send a query: they differ in who types the parameters, and in the formats.
func pgxValues(t *testing.T, at server, out io.Writer) {
	conn := connect(t, at.url("shop"))
	moment := time.Date(2026, 7, 1, 12, 34, 56, 789e6, time.UTC)
	for _, mode := range []pgx.QueryExecMode{pgx.QueryExecModeCacheStatement, pgx.QueryExecModeDescribeExec, pgx.QueryExecModeExec, pgx.QueryExecModeSimpleProtocol} {
		fmt.Fprintln(out, "== values by", mode)
		printRows(t, out, conn, "SELECT *, at - timestamptz '2026-01-01 00:00Z' AS span FROM things ORDER BY id", mode)
		fmt.Fprintln(out, "== parameters by", mode)
		for _, c := range []struct {
			condition string
			value     any
		}{
			{"id = $1", 4}, {"n < $1", int64(-1 << 62)}, {"ok = $1", true}, {"ratio = $1", 0.1}, {"price = $1", 12.3}, {"price = $1", "-0.05"},
			{"raw = $1", []byte{0, 255, 16}}, {"day = $1", time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)}, {"at = $1", moment}, {"n = $1", nil},
			{"at - timestamptz '2026-01-31 00:00Z' = $1", 10 * time.Hour}, {"id = ANY($1)", []int64{1, 3}}, {"at = ANY($1)", []time.Time{moment}},
			{"name = ANY($1)", []string{"plain", `a"b`}}, {"name = $1", "'; DROP TABLE things; -- $1"}, {"name = $1", `\' OR true --`},
		} {
			fmt.Fprint(out, c.condition, ": ")
			printRows(t, out, conn, "SELECT array_agg(id ORDER BY id) FROM things WHERE "+c.condition, mode, c.value)
		}
		printRows(t, out, conn, "SELECT id FROM sales ORDER BY id LIMIT $1 OFFSET $2", mode, 2, 10)
	}
	described, err := conn.Prepare(t.Context(), "", "SELECT * FROM things WHERE id = ANY($1) AND at > $2 AND price < $3 LIMIT $4")
	must(t, err)
	fmt.Fprintln(out, "== a description\n", described.ParamOIDs)
	for _, f := range described.Fields {
		fmt.Fprintln(out, f.Name, f.DataTypeOID, f.DataTypeSize, f.TypeModifier)
	}
}

func pgxSession(t *testing.T, at server, out io.Writer) {
	ctx, conn := t.Context(), connect(t, at.url("shop")+"&timezone=Asia/Tokyo&max_protocol_version=latest")
	run := func(statements ...string) {
		for _, statement := range statements {
			tag, err := conn.Exec(ctx, statement)
			fmt.Fprintf(out, "%s: %q %s %c\n", statement, tag, stateOf(err), conn.PgConn().TxStatus())
		}
	}
	fmt.Fprintln(out, "== the start\n", conn.PgConn().ParameterStatus("TimeZone"), conn.Ping(ctx))
	fmt.Fprintln(out, "== transactions")
	run("BEGIN", "SAVEPOINT a", "DELETE FROM things", "SELECT 1", "ROLLBACK TO a", "SELECT * FROM totals", "FROBNICATE", "COMMIT", "", ";")

	fmt.Fprintln(out, "== a batch stops at its fault")
	var batch pgx.Batch
	for _, id := range []int{1, 2} {
		batch.Queue("SELECT id FROM things WHERE id = $1", id)
		batch.Queue("ROLLBACK TO nowhere")
	}
	results := conn.SendBatch(ctx, &batch)
	for range batch.Len() {
		tag, err := results.Exec()
		fmt.Fprintln(out, tag, stateOf(err))
	}
	fmt.Fprintln(out, stateOf(results.Close()))

	fmt.Fprintln(out, "== named statements")
	for range 2 {
		_, err := conn.PgConn().Prepare(ctx, "sale", "SELECT amount FROM sales WHERE id = $1", nil)
		fmt.Fprintln(out, stateOf(err))
	}
	for _, value := range [][]byte{{7: 8}, {1, 2, 3}} {
		result := conn.PgConn().ExecPrepared(ctx, "sale", [][]byte{value}, []int16{pgx.BinaryFormatCode}, nil).Read()
		fmt.Fprintf(out, "%s %v\n", result.Rows, result.Err != nil)
	}
	run("DEALLOCATE sale", "DEALLOCATE sale")

	fmt.Fprintln(out, "== limits")
	run("BEGIN", "SET LOCAL statement_timeout = 300", endless, "ROLLBACK")
	fmt.Fprintln(out, stateOf(runCanceled(t, conn, func() {})))
	run("SELECT * FROM totals")
}

func pgxStdlib(t *testing.T, at server, out io.Writer) {
	db, err := sql.Open("pgx", at.url("shop"))
	must(t, err)
	defer db.Close()
	tx, err := db.BeginTx(t.Context(), &sql.TxOptions{ReadOnly: true, Isolation: sql.LevelReadCommitted})
	must(t, err)
	statement, err := tx.Prepare("SELECT name, price, at FROM things WHERE id = $1")
	must(t, err)
	fmt.Fprintln(out, "== a prepared statement")
	for id := range 3 {
		var name, price sql.NullString
		var at sql.NullTime
		err := statement.QueryRow(id).Scan(&name, &price, &at)
		fmt.Fprintln(out, name, price, at.Time.UTC(), err)
	}
	must(t, tx.Commit())
}

// connect opens a session for the rest of the test.
func connect(t *testing.T, url string) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	must(t, err)
	t.Cleanup(func() { _ = conn.Close(context.Background()) })
	return conn
}

func printRows(t *testing.T, out io.Writer, conn *pgx.Conn, query string, args ...any) {
	t.Helper()
	rows, _ := conn.Query(t.Context(), query, args...)
	for rows.Next() {
		values, err := rows.Values()
		must(t, err)
		for _, value := range values {
			fmt.Fprintf(out, "%T:%[1]v ", value)
		}
		fmt.Fprintln(out)
	}
	if rows.Err() != nil {
		t.Errorf("%s with %v: %v", query, args, rows.Err())
	}
}

// runCanceled returns the error of an endless query, which it cancels after a call of meanwhile.
// A request that arrives before its statement has no effect, so there are more.
func runCanceled(t *testing.T, conn *pgx.Conn, meanwhile func()) error {
	ended := make(chan error, 1)
	go func() {
		_, err := conn.Exec(t.Context(), endless)
		ended <- err
	}()
	meanwhile()
	for {
		select {
		case err := <-ended:
			return err
		case <-time.After(200 * time.Millisecond):
			must(t, conn.PgConn().CancelRequest(t.Context()))
		}
	}
}

// stateOf returns the SQLSTATE of an error, or else its text.
func stateOf(err error) string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Code
	}
	return fmt.Sprint(err)
}
