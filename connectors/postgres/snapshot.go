package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/pg"
)

// rewrittenQuery reports whether a table was rewritten after the snapshot, which would then see no rows. It
// also returns the time.
const rewrittenQuery = members + `SELECT bool_or(c.relfilenode <> pg_relation_filenode(oid)), (extract(epoch FROM now()) * 1000000)::bigint
FROM tree JOIN pg_class c USING (oid)`

var errRewritten = connectors.Transient(errors.New("the table was rewritten while its snapshot began"))

func (s *session) beginSnapshot(ctx context.Context, name string) error {
	conn, err := s.worker(ctx)
	if err != nil {
		return err
	}
	return conn.Run(ctx, "BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY; SET TRANSACTION SNAPSHOT "+pg.Literal(name))
}

// readSnapshot sends the rows after the position's last key, as of an LSN.
func (s *session) readSnapshot(ctx context.Context, at lsn) error {
	if err := s.work.Run(ctx, s.selectRows()+" LIMIT 0"); err != nil { // for its locks
		return err
	}
	found, err := s.work.Row(ctx, rewrittenQuery, fmt.Sprint(s.origin.Table))
	if err != nil {
		return err
	}
	if found[0] == "t" {
		return errRewritten
	}
	if s.key == nil || s.pos.Unkeyed != nil {
		err = s.copyUnkeyed(ctx, pg.Int(found[1]))
	} else {
		err = s.copyByKey(ctx, at, pg.Int(found[1]))
	}
	if err != nil {
		return err
	}
	// First, since a session that resumes after the last chunk has no snapshot whose end it could report.
	s.env.Health().Snapshot(s.pos.Offset, 0)
	if err := s.send(ctx, progress{}); err != nil {
		return err
	}
	return s.work.Run(ctx, "COMMIT")
}

func (s *session) copyByKey(ctx context.Context, at lsn, time int64) error {
	err := s.copyRows(ctx, s.snapshotQuery(), at, time, func() { s.pos.extend(at, s.chunk.texts(len(s.chunk.rows)-1, s.key)) })
	s.pos.extend(at, nil)
	return err
}

func (s *session) copyUnkeyed(ctx context.Context, time int64) error {
	query, first, err := s.unkeyedQuery(ctx)
	if err == nil {
		err = s.copyRows(ctx, query, s.pos.LSN, time, func() { s.pos.Unkeyed = first })
	}
	s.pos.Snapshot, s.pos.Unkeyed = false, nil
	return err
}

// copyRows sends all but the last chunk. Before each, advance records in the position how to resume after it.
func (s *session) copyRows(ctx context.Context, query string, at lsn, time int64, advance func()) error {
	report := func() { s.env.Health().Snapshot(s.pos.Offset, max(s.facts.Rows, s.pos.Offset+1)) }
	report()
	rows := s.work.ExecParams(ctx, query, nil, nil, nil, nil)
	for rows.NextRow() {
		s.beginRow(opSnapshot, time, at)
		for _, text := range rows.Values() {
			if text == nil {
				s.chunk.add(value{presence: null})
			} else {
				s.chunk.add(value{present, text})
			}
		}
		if !s.chunk.exceeds(2) {
			continue
		}
		if advance(); s.send(ctx, progress{}) != nil {
			break // ctx has ended, which also ends the query
		}
		report()
	}
	_, err := rows.Close()
	return errors.Join(ctx.Err(), pg.Classify(err))
}

// selectRows returns a query for the fields of all rows.
func (s *session) selectRows() string {
	var columns []string
	for _, f := range s.fields {
		columns = append(columns, f.Name)
	}
	return "SELECT " + pg.Idents(columns) + " FROM " + s.from()
}

func (s *session) from() string {
	if s.facts.table.Kind == 'r' {
		return "ONLY " + s.Table.SQL() // like the publication, without tables that inherit from it
	}
	return s.Table.SQL()
}

func (s *session) snapshotQuery() string {
	key, where := pg.Idents(s.facts.table.Key), "true"
	limit := func(comparison string, ranges []keyRange) {
		if n := len(ranges); n > 0 {
			where += " AND (" + key + ") " + comparison + " (" + s.typedKey(literals(ranges[n-1].Last)) + ")"
		}
	}
	limit(">", s.pos.Ranges)
	if until := s.reader.until; until != nil && until.Snapshot {
		limit("<=", until.Ranges)
	}
	return s.selectRows() + " WHERE " + where + " ORDER BY " + key
}

// typedKey gives expressions of text the types and collations of the key's columns.
func (s *session) typedKey(expressions []string) string {
	typed := make([]string, len(s.key))
	for i, index := range s.key {
		f := s.fields[index]
		typed[i] = expressions[i] + "::" + f.TypeName
		if collation := s.facts.Collations[f.Name]; collation != "" {
			typed[i] += " COLLATE " + collation
		}
	}
	return strings.Join(typed, ", ")
}

func literals(texts []string) []string {
	quoted := make([]string, len(texts))
	for i, text := range texts {
		quoted[i] = pg.Literal(text)
	}
	return quoted
}

// dropKnownChanges removes the chunk's changes that a later range of the snapshot includes. The server
// compares the keys, since only it knows their order.
func (s *session) dropKnownChanges(ctx context.Context) error {
	query := s.knownChangesQuery()
	if query == "" {
		return nil
	}
	conn, err := s.worker(ctx)
	if err != nil {
		return err
	}
	known, err := conn.Query(ctx, query)
	offsets := make([]int64, len(known))
	for i, row := range known {
		offsets[i] = pg.Int(row[0])
	}
	s.chunk.drop(offsets)
	return err
}

// knownChangesQuery returns a query for the offsets of those changes, or "" if there can be none.
func (s *session) knownChangesQuery() string {
	var values []string
	for i, r := range s.chunk.rows {
		if last := s.pos.lastKeyBefore(r.commit); last != nil && r.op != opTruncate {
			values = append(values, fmt.Sprintf("(%d, %s)", r.offset, strings.Join(literals(append(s.chunk.texts(i, s.key), last...)), ", ")))
		}
	}
	if values == nil {
		return ""
	}
	columns := make([]string, 2*len(s.key)) // the row's key, then its limit
	for i := range columns {
		columns[i] = fmt.Sprint("column", i+2)
	}
	return fmt.Sprintf("SELECT column1 FROM (VALUES %s) v WHERE (%s) > (%s) ORDER BY 1",
		strings.Join(values, ", "), s.typedKey(columns), s.typedKey(columns[len(s.key):]))
}
