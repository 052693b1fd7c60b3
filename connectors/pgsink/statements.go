package pgsink

import (
	"fmt"
	"strings"

	"github.com/millrace/millrace/connectors/internal/pg"
)

// stageTable takes the rows of an upsert. Its columns are c0, c1 and so on, then the number of the
// change and whether it is a delete.
const stageTable = "pg_temp.millrace_stage"

// removedTable keeps the rows that are being replaced.
const removedTable = "pg_temp.millrace_removed"

// sortInMemory leaves room to sort chunkBytes, which the server's default does not.
const sortInMemory = "SET LOCAL work_mem = '32MB'; "

// statements write rows to the table. To append, only copy is set.
type statements struct {
	stage, copy, delete, upsert string
	match                       string // compares the keys of a row t and a staged change s
}

// statements takes whether null is a value of the key like any other.
func (t *target) statements(nullKeys bool) statements {
	table, names := t.Table.SQL(), pg.Idents(t.Rows.Names())
	if !t.Upserts() {
		return statements{copy: fmt.Sprintf("COPY %s (%s) FROM STDIN", table, names)}
	}
	var definitions, all, key, equal, match, nulls, set []string
	for i, c := range t.Rows.Columns {
		name, staged := pg.Ident(c.Name), fmt.Sprint("c", i)
		all = append(all, staged)
		if c.Key {
			definitions = append(definitions, name+" AS "+staged)
			same := "t." + name + " = s." + staged
			key, equal = append(key, staged), append(equal, same)
			if nullKeys && c.Type.Nullable { // IS NOT DISTINCT FROM would use no index
				same, nulls = fmt.Sprintf("(%s OR t.%s IS NULL AND s.%s IS NULL)", same, name, staged), append(nulls, "s."+staged+" IS NULL")
			}
			match = append(match, same)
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
	remove := fmt.Sprintf("DELETE FROM %s t USING %s WHERE s.deleted AND ", table, last)
	deletes := remove + strings.Join(equal, " AND ")
	if nulls != nil { // separately, since only the first can be a hash join
		deletes += "; " + remove + "(" + strings.Join(nulls, " OR ") + ") AND " + strings.Join(match, " AND ")
	}
	return statements{
		stage: fmt.Sprintf(sortInMemory+"CREATE TEMPORARY TABLE %s ON COMMIT DROP AS SELECT %s, 0::bigint AS change, false AS deleted FROM %s WITH NO DATA",
			stageTable, list(definitions), table),
		match:  strings.Join(match, " AND "),
		copy:   "COPY " + stageTable + " FROM STDIN",
		delete: deletes,
		upsert: fmt.Sprintf("INSERT INTO %s AS t (%s) OVERRIDING SYSTEM VALUE SELECT %s FROM %s WHERE NOT s.deleted ON CONFLICT (%s) DO %s",
			table, names, list(all), last, pg.Idents(t.Rows.Key), action),
	}
}

// replacement returns the statements that stage some changes and remove the rows of their keys, and those that
// then write the changes. The columns that the sink does not write get their values back.
func (t *target) replacement(table *pg.Table, nullKeys bool) (remove string, restoring statements) {
	var names, values []string
	for _, c := range table.Columns {
		if i := t.Rows.Index(c.Name); i >= 0 {
			names, values = append(names, c.Name), append(values, fmt.Sprint("s.c", i))
		} else if !c.Generated {
			names, values = append(names, c.Name), append(values, "t."+pg.Ident(c.Name))
		}
	}
	s := t.statements(nullKeys)
	remove = fmt.Sprintf("TRUNCATE %s; %s; CREATE TEMPORARY TABLE %s ON COMMIT DROP AS WITH gone AS (DELETE FROM %s t USING %[1]s s WHERE %[5]s RETURNING t.*) TABLE gone; "+
		"CREATE INDEX ON %[3]s (%[6]s)", stageTable, s.copy, removedTable, t.Table.SQL(), s.match, pg.Idents(t.Rows.Key))
	// LIMIT makes the planner use the index. The upsert adds the keys that had no row.
	s.upsert = fmt.Sprintf("INSERT INTO %s (%s) OVERRIDING SYSTEM VALUE SELECT %s FROM %s s, LATERAL (SELECT * FROM %s t WHERE %s LIMIT 1) t; %s",
		t.Table.SQL(), pg.Idents(names), list(values), stageTable, removedTable, s.match, s.upsert)
	return remove, s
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
