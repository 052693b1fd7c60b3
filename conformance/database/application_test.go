//go:build unix

package database

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// There are few names, so that they often pass from one table or column to another.
var (
	appTableNames  = []string{"t1", "t2", "t3", "order", "Odd \"t`'"}
	appColumnNames = []string{"a", "b", "c", "d", "e", "select", "Odd.\"c`'"}
)

// appType is a column's type in both dialects, with literals that both take.
type appType struct {
	postgres, mysql string
	values          []string
	becomes         *appType // in a migration
}

var (
	appText     = &appType{"text", "mediumtext", []string{"'short'", "repeat('large ', 2000)", "repeat('größer', 3000)"}, nil}
	appLonger   = &appType{"varchar(80)", "varchar(80)", []string{"'more than the twenty characters'", "'x '"}, appText}
	appVarchar  = &appType{"varchar(20)", "varchar(20)", []string{"''", "'it''s'", "'Köln'", "'NULL'", "'{a,\"b\"}'"}, appLonger}
	appWide     = &appType{"numeric(36,12)", "decimal(36,12)", []string{"123456789012345678901234.000000000001", "-0.5"}, appLonger}
	appBigint   = &appType{"bigint", "bigint", []string{"9223372036854775807", "-1"}, appWide}
	appInt      = &appType{"int", "int", []string{"0", "7", "-2147483647"}, appBigint}
	appDate     = &appType{"date", "date", []string{"'1969-12-31'", "'2024-02-29'"}, appVarchar}
	appAllTypes = []*appType{appText, appText, appVarchar, appVarchar, appWide, appInt, appDate,
		{"numeric(8,2)", "decimal(8,2)", []string{"12.75", "-0.01", "1.005"}, appInt},
		{"timestamp", "datetime(6)", []string{"'2024-03-31 02:30:00.000001'", "'1900-01-01'"}, appDate},
		{"boolean", "boolean", []string{"true", "false"}, appInt},
		{"float8", "double", []string{"0.1", "-1e300"}, nil},
		{"bytea", "varbinary(9)", []string{"'bytes'", "''"}, nil},
	}
)

type appColumn struct {
	name string // quoted
	*appType
}

// appTable has the columns id and ref, and others that come and go.
type appTable struct {
	name    string // quoted
	columns []appColumn
	key     string
	parent  *appTable // to which ref refers
	fixed   bool      // keeps its name and key
}

// application writes and migrates at random. It knows the source's tables, but not their rows.
type application struct {
	*server
	random  *rand.Rand
	all     []*appTable
	lastID  int
	label   string // the second of the enum mood
	history []string
}

func newApplication(source *server, random *rand.Rand) *application {
	a := &application{server: source, random: random, label: "glad"}
	if a.pg != nil {
		a.run("CREATE TYPE mood AS ENUM ('sad', 'glad')")
	}
	a.run("CREATE TABLE parents (id int PRIMARY KEY, ref int, mood %s DEFAULT 'glad')", a.choose("mood", "enum('sad', 'glad')"))
	a.run("CREATE TABLE children (id int PRIMARY KEY, ref int, FOREIGN KEY (ref) REFERENCES parents (id) ON DELETE CASCADE ON UPDATE CASCADE)")
	a.run("CREATE TABLE toys (id int PRIMARY KEY, ref int, FOREIGN KEY (ref) REFERENCES children (id) ON DELETE SET NULL ON UPDATE CASCADE)")
	a.run("CREATE TABLE parted (id int PRIMARY KEY, ref int) PARTITION BY %s", a.choose(`RANGE (id);
		CREATE TABLE negative PARTITION OF parted FOR VALUES FROM (MINVALUE) TO (0);
		CREATE TABLE positive PARTITION OF parted FOR VALUES FROM (0) TO (MAXVALUE) PARTITION BY HASH (id);
		CREATE TABLE p0 PARTITION OF positive FOR VALUES WITH (MODULUS 2, REMAINDER 0);
		CREATE TABLE p1 PARTITION OF positive FOR VALUES WITH (MODULUS 2, REMAINDER 1)`, "HASH (id) PARTITIONS 2"))
	parents := &appTable{name: "parents", fixed: true}
	children := &appTable{name: "children", fixed: true, parent: parents}
	a.all = []*appTable{parents, children, {name: "toys", fixed: true, parent: children}, {name: "parted", fixed: true}}
	for range 3 {
		a.createTable(nil)
	}
	for _, t := range a.all {
		a.addColumn(t)
		a.addColumn(t)
		a.insert(t)
		a.insert(t)
	}
	return a
}

func oneOf[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

func isDeadlock(err error) bool {
	return err != nil && strings.Contains(strings.ToLower(err.Error()), "deadlock")
}

func (a *application) run(format string, args ...any) {
	statements := fmt.Sprintf(format, args...)
	a.history = append(a.history, statements+";")
	if _, err := a.rows(statements); err != nil {
		a.t.Fatalf("%s: %v", statements, err)
	}
}

func (a *application) write(t *appTable) {
	oneOf(a.random, a.insert, a.insert, a.update, a.update, a.changeKey, a.delete)(t)
}

// migrateLightly makes a change that mostly needs no snapshot, which would hide earlier faults.
func (a *application) migrateLightly(t *appTable) {
	oneOf(a.random, a.addColumn, a.addColumn, a.dropColumn, a.renameColumn, a.changeDefault, a.renameTable, a.truncate, a.rewrite)(t)
}

func (a *application) migrate(t *appTable) {
	oneOf(a.random, a.migrateLightly, a.migrateLightly, a.migrateLightly, a.createTable, a.recreateTable, a.swapTables, a.replaceByCopy,
		a.addComputedColumn, a.recreateColumn, a.swapColumns, a.retype, a.retype, a.redefineKey, a.renameLabel, a.emptyPartition)(t)
}

func (a *application) value(c appColumn) string {
	if a.random.IntN(5) == 0 {
		return "NULL"
	}
	return oneOf(a.random, c.values...)
}

func (a *application) insert(t *appTable) {
	names := "id, ref"
	for _, c := range t.columns {
		names += ", " + c.name
	}
	var rows []string
	for range 3 {
		a.lastID++
		row := fmt.Sprint(a.lastID, ", 0")
		if t.parent != nil {
			row = fmt.Sprintf("%d, (SELECT max(id) FROM %s WHERE %s)", a.lastID, t.parent.name, a.someRows())
		}
		for _, c := range t.columns {
			row += ", " + a.value(c)
		}
		rows = append(rows, row)
	}
	if t.key == "" && !t.fixed {
		rows = append(rows, rows[0])
	}
	a.run("INSERT INTO %s (%s) VALUES (%s)", t.name, names, strings.Join(rows, "), ("))
}

func (a *application) someRows() string { return fmt.Sprint("abs(id) % 4 = ", a.random.IntN(4)) }

func (a *application) update(t *appTable) {
	c := oneOf(a.random, t.columns...)
	a.run("UPDATE %s SET %s = %s WHERE %s", t.name, c.name, a.value(c), a.someRows())
}

func (a *application) changeKey(t *appTable) {
	a.run("UPDATE %s SET id = -id WHERE %s", t.name, a.someRows())
}

// delete can remove one of two equal rows.
func (a *application) delete(t *appTable) {
	a.run(a.choose("DELETE FROM %[1]s WHERE ctid IN (SELECT ctid FROM %[1]s WHERE %s ORDER BY id LIMIT 1)", "DELETE FROM %s WHERE %s ORDER BY id LIMIT 1"), t.name, a.someRows())
}

// freeName returns a quoted name that is not taken, or "".
func (a *application) freeName(names []string, taken func(string) bool) string {
	for _, i := range a.random.Perm(len(names)) {
		if name := a.quote(names[i]); !taken(name) {
			return name
		}
	}
	return ""
}

func (a *application) freeTableName() string {
	return a.freeName(appTableNames, func(name string) bool {
		return slices.ContainsFunc(a.all, func(t *appTable) bool { return t.name == name })
	})
}

// freeColumnName drops a column if all names are taken.
func (a *application) freeColumnName(t *appTable) string {
	if len(t.columns) == len(appColumnNames) {
		a.dropColumn(t)
	}
	return a.freeName(appColumnNames, func(name string) bool {
		return slices.ContainsFunc(t.columns, func(c appColumn) bool { return c.name == name })
	})
}

func (a *application) createTable(*appTable) {
	if len(a.all) < 8 {
		t := new(appTable)
		a.define(t, a.freeTableName())
		a.all = append(a.all, t)
	}
}

func (a *application) define(t *appTable, name string) {
	*t = appTable{name: name, key: oneOf(a.random, "id", "id", "ref, id", ""), columns: []appColumn{{a.quote("a"), appVarchar}}}
	rest := ", PRIMARY KEY (" + t.key + "))"
	if t.key == "" {
		rest = a.choose("); ALTER TABLE "+name+" REPLICA IDENTITY FULL", ")")
	}
	a.run("CREATE TABLE %s (id int, ref int, a varchar(20)%s", name, rest)
	for range a.random.IntN(3) {
		a.insert(t)
	}
}

func (a *application) recreateTable(t *appTable) {
	if !t.fixed {
		a.run("DROP TABLE %s", t.name)
		a.define(t, oneOf(a.random, t.name, a.freeTableName()))
	}
}

func (a *application) renameTable(t *appTable) {
	if name := a.freeTableName(); !t.fixed {
		a.run("ALTER TABLE %s RENAME TO %s", t.name, name)
		t.name = name
	}
}

func (a *application) swapNames(x, y string) {
	a.run(a.choose("ALTER TABLE %[1]s RENAME TO swap; ALTER TABLE %[2]s RENAME TO %[1]s; ALTER TABLE swap RENAME TO %[2]s",
		"RENAME TABLE %[1]s TO swap, %[2]s TO %[1]s, swap TO %[2]s"), x, y)
}

func (a *application) swapTables(t *appTable) {
	if other := a.all[len(a.all)-1]; !t.fixed && other != t {
		a.swapNames(t.name, other.name)
		t.name, other.name = other.name, t.name
	}
}

// replaceByCopy acts like a tool for online schema changes.
func (a *application) replaceByCopy(t *appTable) {
	if t.fixed {
		return
	}
	a.run(a.choose("CREATE TABLE _t_gho (LIKE %s INCLUDING ALL); ALTER TABLE _t_gho REPLICA IDENTITY FULL", "CREATE TABLE _t_gho LIKE %s"), t.name)
	a.run("INSERT INTO _t_gho SELECT * FROM %s WHERE NOT (%s)", t.name, a.someRows())
	a.swapNames(t.name, "_t_gho")
	a.run("DROP TABLE _t_gho")
}

func (a *application) truncate(t *appTable) {
	if t.name != "parents" && t.name != "children" {
		a.run("TRUNCATE %s", t.name)
		a.insert(t)
	}
}

func (a *application) rewrite(t *appTable) {
	a.run(a.choose("VACUUM FULL %s", "ALTER TABLE %s FORCE"), t.name)
}

func (a *application) redefineKey(t *appTable) {
	if t.key == "" {
		return
	}
	t.key = oneOf(a.random, "id", "ref, id", "id, ref")
	old := "PRIMARY KEY"
	if a.pg != nil {
		old = a.must("SELECT 'CONSTRAINT ' || quote_ident(conname) FROM pg_constraint WHERE contype = 'p' AND conrelid = $$" + t.name + "$$::regclass")
	}
	a.run("ALTER TABLE %s DROP %s, ADD PRIMARY KEY (%s)", t.name, old, t.key)
}

func (a *application) renameLabel(*appTable) {
	old := a.label
	a.label = map[string]string{"glad": "GLAD", "GLAD": "glad"}[old] // MySQL keeps the rows only if the labels compare as equal
	a.run(a.choose("ALTER TYPE mood RENAME VALUE '%s' TO '%s'", "ALTER TABLE parents MODIFY mood enum('sad', '%[2]s') DEFAULT '%[2]s'"), old, a.label)
}

func (a *application) emptyPartition(*appTable) {
	reattach := "ALTER TABLE positive DETACH PARTITION p0; DELETE FROM p0; ALTER TABLE positive ATTACH PARTITION p0 FOR VALUES WITH (MODULUS 2, REMAINDER 0)"
	recreate := "DROP TABLE negative; CREATE TABLE negative PARTITION OF parted FOR VALUES FROM (MINVALUE) TO (0)"
	a.run("%s", a.choose(oneOf(a.random, reattach, recreate, "TRUNCATE p1"), "ALTER TABLE parted TRUNCATE PARTITION p0"))
}

func (a *application) addColumn(t *appTable) {
	c := appColumn{a.freeColumnName(t), oneOf(a.random, appAllTypes...)}
	a.add(t, c)
	t.columns = append(t.columns, c)
}

func (a *application) add(t *appTable, c appColumn) {
	rest := oneOf(a.random, "", " DEFAULT "+a.value(c), " DEFAULT "+a.value(c))
	if c.appType == appText { // uncompressed, large values are stored apart, and updates omit them
		rest = a.choose(rest+", ALTER "+c.name+" SET STORAGE EXTERNAL", "")
	}
	a.run("ALTER TABLE %s ADD %s %s%s%s", t.name, c.name, a.choose(c.postgres, c.mysql), rest, a.choose("", oneOf(a.random, "", "", " FIRST", " AFTER id")))
}

func (a *application) addComputedColumn(t *appTable) {
	c := appColumn{a.freeColumnName(t), appInt}
	a.run("ALTER TABLE %s ADD %s int DEFAULT (%s)", t.name, c.name, a.choose("random() * 1000", "6 * 7"))
	t.columns = append(t.columns, c)
}

func (a *application) dropColumn(t *appTable) {
	if i := a.random.IntN(len(t.columns)); len(t.columns) > 1 {
		a.run("ALTER TABLE %s DROP %s", t.name, t.columns[i].name)
		t.columns = slices.Delete(t.columns, i, i+1)
	}
}

func (a *application) recreateColumn(t *appTable) {
	c := oneOf(a.random, t.columns...)
	a.run("ALTER TABLE %s DROP %s", t.name, c.name)
	a.add(t, c)
}

func (a *application) rename(t *appTable, c *appColumn, name string) {
	a.run("ALTER TABLE %s RENAME COLUMN %s TO %s", t.name, c.name, name)
	c.name = name
}

func (a *application) renameColumn(t *appTable) {
	name := a.freeColumnName(t)
	a.rename(t, &t.columns[a.random.IntN(len(t.columns))], name)
}

func (a *application) swapColumns(t *appTable) {
	if len(t.columns) > 1 {
		first, second := t.columns[0].name, t.columns[1].name
		a.rename(t, &t.columns[0], "swap")
		a.rename(t, &t.columns[1], first)
		a.rename(t, &t.columns[0], second)
	}
}

// changeDefault makes the catalog's default differ from the value of the old rows.
func (a *application) changeDefault(t *appTable) {
	if c := t.columns[len(t.columns)-1]; c.appType != appText {
		a.run("ALTER TABLE %s ALTER %s SET DEFAULT %s", t.name, c.name, a.value(c))
	}
}

func (a *application) retype(t *appTable) {
	if c := &t.columns[a.random.IntN(len(t.columns))]; c.becomes != nil {
		c.appType = c.becomes
		a.run(a.choose("ALTER TABLE %s ALTER %s DROP DEFAULT, ALTER %[2]s TYPE %[3]s USING %[2]s::%[3]s", "SET sql_mode = ''; ALTER TABLE %s MODIFY %s %s"), t.name, c.name, a.choose(c.postgres, c.mysql))
	}
}
