package pgsink

import (
	"fmt"
	"strings"

	"github.com/millrace/millrace/connectors/internal/pg"
)

// stageTable takes the rows of an upsert. Its columns are c0, c1 and so on, then the number of the
// change and whether it is a delete.
const stageTable = "pg_temp.millrace_stage"

// sortInMemory leaves room to sort chunkBytes, which the server's default does not.
const sortInMemory = "SET LOCAL work_mem = '32MB'; "

// statements write rows to the table. To append, only copy is set.
type statements struct {
	stage, copy, delete, upsert string
}

func (t *target) statements() statements {
	table, names := t.Table.SQL(), pg.Idents(t.rows.Names())
	if !t.upserts() {
		return statements{copy: fmt.Sprintf("COPY %s (%s) FROM STDIN", table, names)}
	}
	var definitions, all, key, match, set []string
	for i, c := range t.rows.Columns {
		name, staged := pg.Ident(c.Name), fmt.Sprint("c", i)
		all = append(all, staged)
		if c.Key {
			definitions = append(definitions, name+" AS "+staged)
			key, match = append(key, staged), append(match, "t."+name+" = s."+staged)
		} else { // coalesce drops a domain, which could forbid the nulls of a delete
			definitions = append(definitions, "coalesce("+name+", NULL) AS "+staged)
			set = append(set, name+" = excluded."+name)
		}
	}
	action := "NOTHING"
	if set != nil {
		action = "UPDATE SET " + list(set)
	}
	// One statement cannot change a row twice, so only the last change of each key counts.
	last := fmt.Sprintf("(SELECT DISTINCT ON (%s) * FROM %s ORDER BY %[1]s, change DESC) s", list(key), stageTable)
	return statements{
		stage: fmt.Sprintf(sortInMemory+"CREATE TEMPORARY TABLE %s ON COMMIT DROP AS SELECT %s, 0::bigint AS change, false AS deleted FROM %s WITH NO DATA",
			stageTable, list(definitions), table),
		copy:   "COPY " + stageTable + " FROM STDIN",
		delete: fmt.Sprintf("DELETE FROM %s t USING %s WHERE s.deleted AND %s", table, last, strings.Join(match, " AND ")),
		upsert: fmt.Sprintf("INSERT INTO %s AS t (%s) OVERRIDING SYSTEM VALUE SELECT %s FROM %s WHERE NOT s.deleted ON CONFLICT (%s) DO %s",
			table, names, list(all), last, pg.Idents(t.rows.Key), action),
	}
}

// write returns the statements for some rows, given whether others were staged before and whether any is a delete.
func (s statements) write(staged, deletes bool) string {
	if s.upsert == "" {
		return s.copy
	}
	sql := s.copy
	if staged {
		sql = "TRUNCATE " + stageTable + "; " + sql
	}
	if deletes {
		sql += "; " + s.delete
	}
	return sql + "; " + s.upsert
}

func list(items []string) string { return strings.Join(items, ", ") }
