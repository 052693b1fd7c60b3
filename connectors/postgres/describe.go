package postgres

import (
	"context"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/operators/columnar"
)

const tablesQuery = `SELECT n.nspname, c.relname FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind IN ('r', 'p') AND NOT c.relispartition AND n.nspname !~ '^(pg_|information_schema$)' ORDER BY 1, 2`

// describe implements connectors.Describer.
func describe(ctx context.Context, env connectors.Env, url, table string) (*connectors.Description, error) {
	c := &config{Target: pg.Target{URL: url}}
	conn, err := c.connect(ctx, pg.Session{Dir: env.Dir})
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if table == "" {
		return capture.DescribeDatabase(url, "PG_URL"), nil
	}
	if c.Table, err = pg.ParseName(table); err != nil {
		return nil, fmt.Errorf("--table %s: %w", table, err)
	}
	f, err := c.survey(ctx, conn)
	switch {
	case err != nil:
		return nil, err
	case f.table == nil:
		return nil, listTables(ctx, conn, "the database has no table "+c.Table.String())
	}
	return c.description(f)
}

func listTables(ctx context.Context, conn *pg.Conn, problem string) error {
	rows, err := conn.Query(ctx, tablesQuery)
	if err != nil {
		return err
	}
	var names []string
	for _, row := range rows {
		names = append(names, pg.Name{Schema: row[0], Table: row[1]}.String())
	}
	return capture.ChooseTable(problem, names)
}

// description declares a table if there is a primary key or an index as the replica identity, and otherwise a stream of new rows.
func (c *config) description(f *facts) (_ *connectors.Description, err error) {
	if len(f.Unique) > 0 && f.Unique[0].Identity {
		f.table.Key = f.Unique[0].Columns
	}
	d := &connectors.Description{Name: c.Table.Table, Key: f.table.Key, Options: []connectors.Option{
		{Name: "url", Value: c.URL, Variable: "PG_URL"}, {Name: "table", Value: c.Table.String()},
	}}
	note := func(format string, args ...any) { d.Notes = append(d.Notes, fmt.Sprintf(format, args...)) }
	var columns []columnar.Column
	for _, column := range f.table.Columns {
		if !f.sends(column) {
			note("The generated column %s is left out, because the server does not send it.", column.Name)
			continue
		}
		t := naturalType(column)
		t.Narrow = !column.Array && (column.Type == pg.Int2 || column.Type == pg.Int4)
		if text := numericNote(column); text != "" {
			note("The column %s is %s; %s.", column.Name, column.TypeName, text)
		}
		if t.Nested() && slices.Contains(d.Key, column.Name) {
			t = columnar.Type{Kind: columnar.String}
		}
		columns = append(columns, columnar.Column{Name: column.Name, Type: t})
	}
	if d.Schema, err = columnar.NewSchema(columns...); err != nil {
		return nil, err
	}
	if len(f.Heirs) > 0 {
		d.Options = append(d.Options, connectors.Option{Name: "only", Value: "true"})
		note("The source omits the rows of the tables that inherit from this one; read each with a source of its own: %s.", capture.ShortList(f.Heirs))
	}
	c.Schema = d.Schema
	c.Key = d.Key
	c.Snapshot = true
	if d.Key == nil {
		d.Options = append(d.Options, connectors.Option{Name: "changes", Value: "inserts"})
		note("The table has no primary key, so the source reads its rows and then the new ones, but no updates or deletes.")
		return d, nil
	}
	// Without a change to the table, the source runs only if it accepts unknown large values.
	c.Mode = capture.AsTable
	k := &checker{config: c, facts: f}
	if slices.ContainsFunc(f.Relations, func(m relation) bool { return !m.Full && k.needsFull(m) != "" }) {
		d.Options = append(d.Options, connectors.Option{Name: "toast", Value: "error"})
		note("An update that changes the key of a row with a large value is an error row, unless the table has REPLICA IDENTITY FULL.")
	}
	if len(f.Virtual) > 0 && slices.ContainsFunc(f.Relations, func(m relation) bool { return m.Full }) {
		note("This file does not run yet: with REPLICA IDENTITY FULL and the virtual column %s, publishing the table would make its updates fail. "+
			"Make the column STORED, or replace the source's key with changes: inserts to read only new rows.", f.Virtual[0])
	}
	return d, nil
}

// numericNote returns what to check if the natural type of a numeric column, or of its elements, is a compromise.
func numericNote(c pg.Column) string {
	c.Array = false
	precision, scale, _ := c.Numeric()
	switch t := naturalType(c); {
	case c.Type != pg.Numeric:
	case t.Kind == columnar.String:
		return "declare it decimal(2) or the like if all its values fit"
	case precision-min(scale, 0) > columnar.DecimalDigits:
		return fmt.Sprintf("a value with more than %d digits before the point is an error row, unless you declare it string", columnar.DecimalDigits-int(t.Scale))
	}
	return ""
}
