package pgsink

import (
	"bytes"
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/connectors/internal/sqlcopy"
)

const (
	uniqueViolation = "23505"
	// deleteByHashSQL deletes as many rows with each hash as the query s has.
	deleteByHashSQL = `DELETE FROM %[1]s WHERE ctid = ANY (ARRAY (SELECT t.ctid FROM (SELECT h, count(*) AS n FROM (%[3]s) s(h) GROUP BY h) s,
	LATERAL (SELECT ctid FROM %[1]s t WHERE t.%[2]s = s.h LIMIT s.n) t))`
)

// inArray turns a cell into the text between an element's quotes.
var inArray = strings.NewReplacer(`\\`, `\\`, `\t`, "\t", `\n`, "\n", `\r`, "\r", `"`, `\"`)

// textLength is left out of casts, which would cut a longer text where an assignment fails.
var textLength = regexp.MustCompile(`^character varying\(\d+\)`)

func (c *copyConn) Load(ctx context.Context, rows sqlcopy.Rows) (bool, error) {
	c.text = c.text[:0]
	for _, line := range rows.Lines {
		c.text = append(append(c.text, line...), '\n')
	}
	all, key := sqlcopy.Idents(c, rows.Columns)
	sql := fmt.Sprintf("COPY %s (%s) FROM STDIN", rows.Table.SQL(c), list(all))
	if key != nil {
		sql = "SAVEPOINT part; " + sql + "; RELEASE part"
	}
	_, err := c.CopyFrom(ctx, bytes.NewReader(c.text), sql)
	if key != nil && pg.Code(err) == uniqueViolation {
		return false, c.Run(ctx, "ROLLBACK TO part; RELEASE part")
	}
	return true, pg.Classify(err)
}

func (c *copyConn) Upsert(ctx context.Context, rows sqlcopy.Rows) error {
	all, key := sqlcopy.Idents(c, rows.Columns)
	action := "NOTHING"
	if len(all) > len(key) {
		action = "UPDATE SET " + list(sqlcopy.Each("%s = excluded.%[1]s", all[len(key):]))
	}
	return c.withArrays(ctx, rows, fmt.Sprintf("INSERT INTO %s AS t (%s) %s ON CONFLICT (%s) DO %s", rows.Table.SQL(c), list(all), unnestSQL(rows), list(key), action))
}

func (c *copyConn) Delete(ctx context.Context, rows sqlcopy.Rows) error {
	all, key := sqlcopy.Idents(c, rows.Columns)
	if key == nil {
		return c.withArrays(ctx, rows, fmt.Sprintf(deleteByHashSQL, rows.Table.SQL(c), all[0], unnestSQL(rows)))
	}
	return c.withArrays(ctx, rows, fmt.Sprintf("DELETE FROM %s WHERE (%s) IN (%s)", rows.Table.SQL(c), list(key), unnestSQL(rows)))
}

// unnestSQL selects rows from an array for each column. A temporary table would take nine locks for each table.
func unnestSQL(rows sqlcopy.Rows) string {
	var columns []string
	for i, column := range rows.Columns {
		columns = append(columns, fmt.Sprintf("pg_catalog.unnest($%d::text[])::%s", i+1, textLength.ReplaceAllString(column.Type, "character varying")))
	}
	return "SELECT " + list(columns)
}

// withArrays runs a statement that has unnestSQL.
func (c *copyConn) withArrays(ctx context.Context, rows sqlcopy.Rows, sql string) error {
	arrays := make([][]byte, len(rows.Columns))
	for _, line := range rows.Lines {
		for i := range arrays {
			var cell []byte
			cell, line, _ = bytes.Cut(line, []byte{'\t'})
			arrays[i] = appendElement(append(arrays[i], ','), cell)
		}
	}
	for i := range arrays {
		arrays[i][0] = '{'
		arrays[i] = append(arrays[i], '}')
	}
	_, err := c.ExecParams(ctx, sql, arrays, nil, nil, nil).Close()
	return pg.Classify(err)
}

func appendElement(array, cell []byte) []byte {
	if string(cell) == nullCell {
		return append(array, "NULL"...)
	}
	if bytes.IndexByte(cell, '\\') >= 0 || bytes.IndexByte(cell, '"') >= 0 {
		cell = []byte(inArray.Replace(string(cell)))
	}
	return append(append(append(array, '"'), cell...), '"')
}
