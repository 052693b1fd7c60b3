package pgsink

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/connectors/internal/sqlsink"
	"github.com/millrace/millrace/operators/columnar"
)

// rowFaults lists the SQLSTATEs and classes that a row causes: invalid data, a violated constraint, a value too
// large for an index or too deep for the stack, and a trigger's RAISE EXCEPTION.
var rowFaults = []string{"22", "23", "54000", "54001", "P0001"}

// conflictCodes lists the SQLSTATEs that depend on other rows: a foreign key, a unique index and an exclusion constraint.
var conflictCodes = []string{"23503", "23505", "23P01"}

// replaceableSQL selects whether the user may delete rows and insert them again without side effects. A foreign
// key shows as an internal trigger on DELETE (8) of the table that it refers to.
const replaceableSQL = `SELECT pg_catalog.has_table_privilege(c.oid, 'DELETE') AND NOT c.relhasrules AND (c.relkind = 'p' OR NOT c.relhassubclass)
	AND NOT EXISTS (SELECT FROM pg_catalog.pg_trigger WHERE (NOT tgisinternal OR tgtype & 8 <> 0)
		AND (tgrelid = c.oid OR tgrelid IN (SELECT relid FROM pg_catalog.pg_partition_tree(c.oid))))
FROM pg_catalog.pg_class c WHERE c.oid = $1`

// writer implements sqlsink.Writer and sqlsink.Replacer.
type writer struct {
	*encoder
	*session
	table *pg.Table
	sql   statements
	used  bool // the staging table may hold rows
}

func (s *session) NewWriter(ctx context.Context) (sqlsink.Writer, error) {
	table, err := s.conn.Table(ctx, s.Table)
	if err != nil {
		return nil, err
	}
	if table == nil { // despite the lock, its schema can be renamed
		return nil, connectors.Transient(fmt.Errorf("%s was renamed", s.Table))
	}
	e, err := s.newEncoder(table)
	if err != nil {
		return nil, err
	}
	if s.NullableKey() != nil {
		indexes, err := uniqueIndexes(ctx, s.conn, table)
		if err != nil {
			return nil, err
		}
		e.nullKeys = s.takesNullKeys(table, indexes)
	}
	w := &writer{encoder: e, session: s, table: table, sql: s.statements(e.nullKeys)}
	if s.Upserts() {
		err = s.conn.Run(ctx, w.sql.stage)
	}
	return w, err
}

func (w *writer) Bind(_ context.Context, b *columnar.Batch) error {
	w.bind(b)
	return nil
}

func (w *writer) Write(ctx context.Context, text []byte, rows []sqlsink.Row) (*sqlsink.RowFault, error) {
	sql := w.sql.write(w.used, slices.ContainsFunc(rows, func(r sqlsink.Row) bool { return r.Deleted }))
	w.used = true
	_, err := w.conn.CopyFrom(ctx, bytes.NewReader(text[rows[0].Begin:rows[len(rows)-1].End]), "SAVEPOINT part; "+sql+"; RELEASE part")
	if err == nil {
		return nil, nil
	}
	server, ok := errors.AsType[*pgconn.PgError](err)
	if !ok || !slices.ContainsFunc(rowFaults, func(code string) bool { return strings.HasPrefix(server.Code, code) }) {
		return nil, pg.Classify(err)
	}
	why := fmt.Sprintf("SQLSTATE %s: %s", server.Code, strings.TrimSuffix(server.Message+": "+server.Detail, ": "))
	unfit := strings.HasPrefix(server.Code, "22") && strings.HasPrefix(server.Where, "COPY ") // and not in a trigger
	return &sqlsink.RowFault{Text: why, Conflict: slices.Contains(conflictCodes, server.Code), Unfit: unfit}, w.conn.Run(ctx, "ROLLBACK TO part; RELEASE part")
}

func (w *writer) Replaceable(ctx context.Context) (bool, error) {
	row, err := w.conn.Row(ctx, replaceableSQL, fmt.Sprint(w.table.OID))
	return err == nil && row[0] == "t", err
}

func (w *writer) Remove(ctx context.Context, lines []byte) (sqlsink.Writer, error) {
	remove, restore := w.replacement(w.table, w.nullKeys)
	if _, err := w.conn.CopyFrom(ctx, bytes.NewReader(lines), "SAVEPOINT cycle; "+remove); err != nil {
		return nil, pg.Classify(err)
	}
	restoring := *w
	restoring.sql = restore
	return &restoring, nil
}

func (w *writer) EndReplacement(ctx context.Context, keep bool) error {
	if keep {
		return w.conn.Run(ctx, "DROP TABLE "+removedTable+"; RELEASE cycle")
	}
	return w.conn.Run(ctx, "ROLLBACK TO cycle; RELEASE cycle")
}

var _ sqlsink.Replacer = (*writer)(nil)
