// Package pgsink implements the `postgres` sink, which appends, upserts and deletes rows exactly once. It has
// PostgreSQL's types and statements; package sqlsink has the protocol.
package pgsink

import (
	_ "embed"
	"slices"
	"strings"
	"sync"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/copysink"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/connectors/internal/sqlcopy"
	"github.com/millrace/millrace/connectors/internal/sqlsink"
	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/operators/spec"
)

func init() { connectors.RegisterSink(naming.Builtin(sinkSpec)) }

//go:embed sink.md
var sinkDoc string

var sinkSpec = &connectors.SinkSpec{
	Name:    "postgres",
	Summary: "Appends, upserts and deletes rows in a PostgreSQL table, exactly once.",
	Doc:     sinkDoc,
	Fields:  sqlcopy.Fields(slices.Concat(pg.Fields(sqlsink.Fields("foreign keys and ordinary triggers", "`timestamp` and `date`")...), []spec.Field{nulField}, sqlsink.BatchFields())),
	Tables:  true,
	Example: `minutes: {from: per_minute, postgres: {url: "${PG_URL:postgres://localhost/ads}", table: minutes, create: true}}`,
	Plan:    plan,
}

// target is a sink's table, and what is written to it.
type target struct {
	pg.Target
	sqlsink.Config

	removesNULs     bool
	warnedOfMarkers sync.Once
}

func plan(in connectors.SinkInput) (_ *connectors.SinkPlan, err error) {
	many, err := copysink.Configure(in)
	if err != nil {
		return nil, err
	}
	if many != nil {
		return planCopy(in, *many)
	}
	t := &target{removesNULs: removesNULs(in.Config)}
	if t.Target, err = pg.Plan(in.Config); err != nil {
		return nil, err
	}
	if t.Config, err = sqlsink.Configure(in, t.Table.String(), t.markers().String()); err != nil {
		return nil, err
	}
	for _, name := range t.Rows.Names() {
		if name == "" || len(name) > pg.MaxName || strings.Contains(name, "\x00") {
			e := spec.Errorf(in.Config.Pos, "name", "%q cannot be a column in PostgreSQL, whose names have 1 to %d bytes and no NUL", name, pg.MaxName)
			e.Hint = "rename it first"
			return nil, e
		}
	}
	return t.Plan(in, t, pg.Idents(t.Rows.Key)), nil
}
