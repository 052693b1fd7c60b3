package sinktest

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/internal/reread"
	"github.com/millrace/millrace/operators/columnar"
)

// database is a source of many tables in memory. All values are numbers, and the key is the first column.
type database struct {
	tables []*sourceTable
	events []dbcopy.Event // that are not in the outbox yet
	last   int            // of all IDs, values and snapshots
}

type sourceTable struct {
	*dbcopy.Table
	db   *database
	rows map[int]map[int]int // by key, and then by the column's ID; without nulls
}

func (db *database) next() int {
	db.last++
	return db.last
}

// create adds a table with the columns id and a.
func (db *database) create(name string, keys ...int) *sourceTable {
	t := &sourceTable{db: db, rows: map[int]map[int]int{}, Table: &dbcopy.Table{ID: fmt.Sprint(db.next()), Schema: "public", Name: name, Key: []int{0},
		Columns: []dbcopy.Column{{ID: db.next(), Name: "id", Type: columnar.Type{Kind: columnar.Int64}}, db.column("a")}}}
	for _, key := range keys {
		t.fill(key)
	}
	db.tables = append(db.tables, t)
	t.snapshot()
	return t
}

func (db *database) column(name string) dbcopy.Column {
	return dbcopy.Column{ID: db.next(), Name: name, Type: columnar.Type{Kind: columnar.Int64, Nullable: true}}
}

// emit adds an event with the rows of some keys. Those that the table lacks are deletes.
func (t *sourceTable) emit(kind dbcopy.Kind, keys ...int) {
	schema, _ := t.RowSchema()
	b := &columnar.Batch{Schema: schema, Rows: len(keys)}
	for _, key := range keys {
		b.Back = append(b.Back, t.rows[key] == nil)
	}
	for i, c := range t.Columns {
		values := columnar.NewBuffer(c.Type, len(keys))
		for _, key := range keys {
			value, ok := t.rows[key][c.ID]
			if i == 0 {
				value, ok = key, true
			}
			switch {
			case !ok:
				values.AppendNull()
			case c.Type.Kind == columnar.String:
				values.AppendString(fmt.Sprint("s", value))
			default:
				values.AppendInt64(int64(value))
			}
		}
		b.Cols = append(b.Cols, values.Array())
	}
	t.db.events = append(t.db.events, dbcopy.Event{Kind: kind, Table: t.Table, Rows: b})
}

// edit returns a definition that can be modified.
func (t *sourceTable) edit() *dbcopy.Table {
	t.Table = new(*t.Table)
	t.Columns = slices.Clone(t.Columns)
	return t.Table
}

func (t *sourceTable) snapshot() {
	t.edit().Snapshot = int64(t.db.next())
	t.emit(dbcopy.Begin)
	for keys := range slices.Chunk(slices.Sorted(maps.Keys(t.rows)), 2) {
		t.emit(dbcopy.Change, keys...)
	}
	t.emit(dbcopy.End)
}

func (t *sourceTable) fill(key int) {
	t.rows[key] = map[int]int{t.Columns[0].ID: key}
	for _, c := range t.Columns[1:] {
		t.rows[key][c.ID] = t.db.next()
	}
}

func (t *sourceTable) set(key int) {
	t.fill(key)
	t.emit(dbcopy.Change, key)
}

// remove deletes a key and the next, as if their partition were dropped.
func (t *sourceTable) remove(key int) {
	c := t.Columns[0]
	encode := func(key int) []byte {
		value := columnar.NewBuffer(c.Type, 1)
		if c.Type.Kind == columnar.String {
			value.AppendString(fmt.Sprint("s", key))
		} else {
			value.AppendInt64(int64(key))
		}
		return reread.Encode(c.Type, value.Array())
	}
	bound := reread.Bound{Column: c.Name, From: encode(key), To: encode(key + 2)}
	if c.Type.Kind == columnar.String {
		bound = reread.Bound{Column: c.Name, Values: [][]byte{encode(key), encode(key + 1)}}
	}
	delete(t.rows, key)
	delete(t.rows, key+1)
	t.db.events = append(t.db.events, dbcopy.Event{Kind: dbcopy.Remove, Table: t.Table, Span: reread.Span{{bound}}})
}

func (t *sourceTable) rename(name string) {
	t.edit().Name = name
	t.emit(dbcopy.Define)
}

func (t *sourceTable) drop() {
	t.db.tables = slices.DeleteFunc(t.db.tables, func(other *sourceTable) bool { return other == t })
	t.emit(dbcopy.Drop)
}

func (t *sourceTable) addColumn(name string, withDefault bool) {
	c, anyKey := t.db.column(name), 0
	t.edit()
	t.Columns = append(t.Columns, c)
	for key, row := range t.rows {
		if withDefault {
			row[c.ID], anyKey = c.ID, key
		}
	}
	t.emit(dbcopy.Define, anyKey)
}

func (t *sourceTable) dropColumn(i int) {
	t.edit()
	t.Columns = slices.Delete(t.Columns, i, i+1)
	t.emit(dbcopy.Define)
}

// retype turns an integer into a string, or back.
func (t *sourceTable) retype(i int) {
	kind := &t.edit().Columns[i].Type.Kind
	*kind = map[columnar.Kind]columnar.Kind{columnar.Int64: columnar.String, columnar.String: columnar.Int64}[*kind]
	t.snapshot()
}

// String returns the rows as describe does.
func (t *sourceTable) String() string {
	var rows []map[string]any
	for _, values := range t.rows {
		row := map[string]any{}
		for _, c := range t.Columns {
			if value, ok := values[c.ID]; ok && c.Type.Kind == columnar.String {
				row[c.Name] = fmt.Sprint("s", value)
			} else if ok {
				row[c.Name] = value
			}
		}
		rows = append(rows, row)
	}
	return describe(rows)
}

// describe returns sorted rows such as "a:4 id:1, id:2", without their nulls.
func describe(rows []map[string]any) string {
	var lines []string
	for _, row := range rows {
		maps.DeleteFunc(row, func(_ string, value any) bool { return value == nil })
		lines = append(lines, strings.TrimSuffix(strings.TrimPrefix(fmt.Sprint(row), "map["), "]"))
	}
	slices.Sort(lines)
	return strings.Join(lines, ", ")
}
