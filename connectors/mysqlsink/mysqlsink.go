// Package mysqlsink implements the `mysql` sink, which appends, upserts and deletes rows exactly once. It has the
// types and statements of MySQL and MariaDB; package sqlsink has the protocol.
package mysqlsink

import (
	_ "embed"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/copysink"
	"github.com/millrace/millrace/connectors/internal/sqlcopy"
	"github.com/millrace/millrace/connectors/internal/sqlsink"
	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/internal/db/mysqlconn"
	"github.com/millrace/millrace/operators/spec"
)

func init() { connectors.RegisterSink(naming.Builtin(sinkSpec)) }

//go:embed sink.md
var sinkDoc string

var sinkSpec = &connectors.SinkSpec{
	Name:    "mysql",
	Summary: "Appends, upserts and deletes rows in a MySQL or MariaDB table, exactly once.",
	Doc:     sinkDoc,
	Fields:  sqlcopy.Fields(slices.Concat(mysqlconn.Fields(sqlsink.Fields("foreign keys", "`DATETIME` and `DATE`")...), sqlsink.BatchFields())),
	Tables:  true,
	Example: `minutes: {from: per_minute, mysql: {url: "${MYSQL_URL:mysql://millrace@localhost/ads}", table: minutes, create: true}}`,
	Plan:    plan,
}

// target is a sink's table, and what is written to it. It implements sqlsink.Database.
type target struct {
	mysqlconn.Target
	sqlsink.Config
}

func plan(in connectors.SinkInput) (_ *connectors.SinkPlan, err error) {
	many, err := copysink.Configure(in)
	if err != nil {
		return nil, err
	}
	if many != nil {
		return planCopy(in, *many)
	}
	t := &target{}
	if t.Target, err = mysqlconn.Plan(in.Config); err != nil {
		return nil, err
	}
	if t.Config, err = sqlsink.Configure(in, t.Table.String(), t.markers().String()); err != nil {
		return nil, err
	}
	names := t.Rows.Names()
	for i, name := range names {
		if !validName(name) || hasName(names[:i], name) {
			e := spec.Errorf(in.Config.Pos, "name", "%q cannot be a column in MySQL, whose names have 1 to %d characters "+
				"from U+0001 to U+FFFF, do not end in a space, and differ in more than case", name, mysqlconn.MaxName)
			e.Hint = "rename it first"
			return nil, e
		}
	}
	return t.Plan(in, t, mysqlconn.Idents(t.Rows.Key)), nil
}

func validName(name string) bool {
	return name != "" && utf8.RuneCountInString(name) <= mysqlconn.MaxName && !strings.HasSuffix(name, " ") &&
		!strings.ContainsFunc(name, func(r rune) bool { return r == 0 || r > 0xffff })
}

// hasName compares as the server compares the names of columns.
func hasName(names []string, name string) bool {
	return slices.ContainsFunc(names, func(other string) bool { return strings.EqualFold(name, other) })
}

func list(items []string) string { return strings.Join(items, ", ") }
