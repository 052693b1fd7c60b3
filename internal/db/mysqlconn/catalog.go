package mysqlconn

import (
	"context"
	"slices"
	"strconv"
	"strings"
)

// absent lists the errors for a table that does not exist, or is hidden from the user.
var absent = []int{1044, 1049, 1142, 1146}

// Table is what the catalog says of a table. Of a view it says no more than that.
type Table struct {
	View      bool
	Versioned bool // MariaDB's WITH SYSTEM VERSIONING
	Engine    string
	Rows      int64 // an estimate
	Columns   []Column
	Key       []string     // the primary key
	Unique    []Index      // the other unique indexes
	Cascades  []ForeignKey // its foreign keys with CASCADE or SET NULL

	PartialKey bool // the primary key has only a prefix of a column
}

// Index is a unique index.
type Index struct {
	Name    string
	Columns []string
	Partial bool // it has a prefix, an expression or a hash
}

// Column returns the column with a name in any case, or nil.
func (t *Table) Column(name string) *Column {
	if i := slices.IndexFunc(t.Columns, func(c Column) bool { return strings.EqualFold(c.Name, name) }); i >= 0 {
		return &t.Columns[i]
	}
	return nil
}

// Table describes a table. It returns nil if there is none, or the user has no right on the whole table.
func (c *Conn) Table(ctx context.Context, name Name) (*Table, error) {
	rows, err := c.Query(ctx, "SELECT table_type, engine, table_rows FROM information_schema.tables WHERE table_schema = "+
		Literal(name.Database)+" AND table_name = "+Literal(name.Table))
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	t := &Table{View: strings.HasSuffix(rows[0][0], "VIEW"), Versioned: rows[0][0] == "SYSTEM VERSIONED", Engine: rows[0][1]}
	t.Rows, _ = strconv.ParseInt(rows[0][2], 10, 64)
	if t.View {
		return t, nil
	}
	for _, read := range []func(context.Context, *Conn, Name) error{t.readColumns, t.readIndexes, t.readDefinition} {
		if err := read(ctx, c, name); slices.Contains(absent, Code(err)) {
			return nil, nil
		} else if err != nil {
			return nil, err
		}
	}
	return t, nil
}

func (t *Table) readColumns(ctx context.Context, conn *Conn, name Name) error {
	return conn.Scan(ctx, "SHOW FULL COLUMNS FROM "+name.SQL(), func(row [][]byte) error {
		c, extra := Column{Name: string(row[0]), TypeName: string(row[1]), Collation: string(row[2]), NotNull: string(row[3]) == "NO"}, string(row[6])
		c.Default, c.Generated = row[5] != nil || strings.Contains(extra, "auto_increment"), strings.Contains(extra, " GENERATED")
		c.Type = ParseType(c.TypeName)
		c.ZeroDefault = (c.Kind == Date || c.Kind == DateTime || c.Kind == Timestamp) && IsZeroDate(row[5])
		c.Unreadable = c.obstacle(string(row[4]) == "PRI")
		t.Columns = append(t.Columns, c)
		return nil
	})
}

func (t *Table) readIndexes(ctx context.Context, conn *Conn, name Name) error {
	return conn.Scan(ctx, "SHOW INDEX FROM "+name.SQL(), func(row [][]byte) error {
		unique := string(row[1]) == "0"
		index := string(row[2])
		column := string(row[4])
		partial := column == "" || row[7] != nil || string(row[10]) == "HASH"
		switch {
		case index == "PRIMARY":
			t.Key, t.PartialKey = append(t.Key, column), t.PartialKey || partial
		case unique:
			if string(row[3]) == "1" || t.Unique == nil {
				t.Unique = append(t.Unique, Index{Name: index})
			}
			last := &t.Unique[len(t.Unique)-1]
			last.Columns, last.Partial = append(last.Columns, column), last.Partial || partial
		}
		return nil
	})
}

// readDefinition finds the constraints, which MariaDB's information_schema hides from a user who may only read.
func (t *Table) readDefinition(ctx context.Context, conn *Conn, name Name) error {
	row, err := conn.Row(ctx, "SHOW CREATE TABLE "+name.SQL())
	if err != nil {
		return err
	}
	t.Cascades = parseCascades(row[1], name.Database)
	old := slices.ContainsFunc(t.Columns, func(c Column) bool { return strings.HasSuffix(c.TypeName, "/* mariadb-5.3 */") })
	for i, c := range t.Columns {
		if conn.MariaDB && c.TypeName == "longtext" && strings.Contains(row[1], " CHECK (json_valid("+Ident(c.Name)+"))") {
			t.Columns[i].Kind = JSON
		}
		if old { // the binlog does not give the length of such a value, so it cannot even be skipped
			t.Columns[i].Unreadable = "is in a table with times in an old format (convert them: ALTER TABLE " + name.SQL() + " FORCE;)"
		}
	}
	return nil
}
