package mysql

import (
	"context"
	"fmt"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/internal/db/mysqlconn"
	"github.com/millrace/millrace/operators/columnar"
)

const tablesQuery = `SELECT table_schema, table_name FROM information_schema.tables WHERE table_type = 'BASE TABLE'
AND table_schema NOT IN ('mysql', 'sys', 'performance_schema') ORDER BY table_schema <> %s, 1, 2 LIMIT %d`

// describe implements connectors.Describer.
func describe(ctx context.Context, env connectors.Env, url, table string) (*connectors.Description, error) {
	target, err := mysqlconn.ParseTarget(url, table)
	if err != nil {
		return nil, err
	}
	conn, err := target.Connect(ctx, env.Dir)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	switch {
	case table == "" && target.Table.Database == "":
		return nil, listTables(ctx, conn, "", "end the URL with a database's name, or name a table with --table")
	case table == "":
		return capture.DescribeDatabase(url, "MYSQL_URL"), nil
	}
	t, err := conn.Table(ctx, target.Table)
	switch {
	case err != nil:
		return nil, err
	case t == nil:
		return nil, listTables(ctx, conn, target.Table.Database, "the server has no table "+target.Table.String())
	}
	d := &connectors.Description{Name: target.Table.Table, Options: []connectors.Option{{Name: "url", Value: url, Variable: "MYSQL_URL"}, {Name: "table", Value: table}}}
	return d, declare(d, t)
}

// listTables names those of a database first.
func listTables(ctx context.Context, conn *mysqlconn.Conn, database, problem string) error {
	rows, err := conn.Query(ctx, fmt.Sprintf(tablesQuery, mysqlconn.Literal(database), capture.MaxListed+1))
	if err != nil {
		return err
	}
	var names []string
	for _, row := range rows {
		names = append(names, mysqlconn.Name{Database: row[0], Table: row[1]}.String())
	}
	return capture.ChooseTable(problem, names)
}

// declare makes the source a table if there is a key, and otherwise a stream of new rows.
func declare(d *connectors.Description, t *mysqlconn.Table) (err error) {
	note := func(format string, args ...any) { d.Notes = append(d.Notes, fmt.Sprintf(format, args...)) }
	if keys := keysOf(t); keys != nil {
		d.Key = keys[0]
	}
	var columns []columnar.Column
	var zeroDates []string
	for _, c := range t.Columns {
		typ := naturalType(c)
		switch {
		case c.Unreadable != "":
			note("The column %s is left out, because it %s.", c.Name, c.Unreadable)
			continue
		case c.ZeroDefault && hasName(d.Key, c.Name):
			typ = columnar.Type{Kind: columnar.String}
			note("The column %s is read as text, because it defaults to a zero date and a key cannot be null.", c.Name)
		case c.ZeroDefault:
			typ.Nullable = true
			zeroDates = append(zeroDates, c.Name)
		case typ.Kind == columnar.Bool && c.Kind == mysqlconn.Int:
			note("The column %s is %s; a value other than 0 and 1 is an error row, unless you declare it int64.", c.Name, c.TypeName)
		case typ.Kind == columnar.Decimal && c.Size > columnar.DecimalDigits:
			note("The column %s is %s; a value with more than %d digits before the point is an error row, unless you declare it string.", c.Name, c.TypeName, columnar.DecimalDigits-c.Scale)
		case c.Kind == mysqlconn.Int && c.Size == 8 && c.Unsigned, c.Kind == mysqlconn.Bit && c.Size == 64:
			note("The column %s is %s; a value beyond int64 is an error row, unless you declare it string.", c.Name, c.TypeName)
		}
		typ.Narrow = typ.Kind == columnar.Int64 && c.Kind == mysqlconn.Int && (c.Size < 4 || c.Size == 4 && !c.Unsigned)
		columns = append(columns, columnar.Column{Name: c.Name, Type: typ})
	}
	if zeroDates != nil {
		d.Options = append(d.Options, connectors.Option{Name: "zero_dates", Value: asNull})
		note("Zero dates, the default of %s, are read as null.", strings.Join(zeroDates, ", "))
	}
	if d.Key == nil {
		d.Options = append(d.Options, connectors.Option{Name: "changes", Value: "inserts"})
		note("The table has no primary key, so the source reads its rows and then the new ones, but no updates or deletes.")
	} else if len(t.Cascades) > 0 {
		note("The foreign key %s cascades. Only MySQL 9.6 and later log what that changes; on other servers, the source becomes doubtful when it acts.", t.Cascades[0])
	}
	d.Schema, err = columnar.NewSchema(columns...)
	return err
}
