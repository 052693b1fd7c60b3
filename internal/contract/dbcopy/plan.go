package dbcopy

import (
	"context"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/operators/spec"
)

// SQLLayout begins the OutboxPlan.Layout of a sink that writes to an SQL database. Only such a sink keeps omitted
// values, takes tables without a key, repeats cascades and compares.
const SQLLayout = "sql tables"

// The queries whose one value tells a database from all others, however its address is spelled.
const (
	PostgresIdentity = "SELECT extract(epoch FROM pg_postmaster_start_time())::text || '/' || current_database()"
	MySQLIdentity    = "SELECT CONCAT_WS('/', @@server_id, @@hostname, @@port)"
)

// Origin is the SourcePlan.Origin of a source of many tables.
type Origin interface {
	// Copies reports whether the patterns include a column, or with "" its table. The schema "" is the default one.
	Copies(schema, table, column string) bool
	// Survey asks the server what a first start would do, and changes nothing there.
	Survey(ctx context.Context, env connectors.Env) (*Survey, error)
}

// Follower is the SourcePlan.Origin of a source of one table that can follow migrations as a copy does.
type Follower interface {
	// Follow makes it do so. used lists the columns that results depend on. It is called once, before the plan is used.
	Follow(used []string)
}

// Survey is what a source's `tables` matches at present.
type Survey struct {
	Database      string // from PostgresIdentity or MySQLIdentity
	DefaultSchema string
	Tables        []Surveyed
	Unmatched     []string // the patterns of exclude_columns with * that match no column
}

// Surveyed is a table of a Survey. If it is excluded or has a Reason, only its names need be set.
type Surveyed struct {
	*Table
	Excluded        bool
	ExcludedColumns []string
	// Reason and Fix are set if it would be suspended.
	Reason, Fix string
	// Options are those that a source of this one table needs, besides its name.
	Options []connectors.Option
}

// UndeclaredError is the errors of a pipeline file that reads tables without declaring their columns.
type UndeclaredError struct {
	spec.Errors
	Tables []Undeclared
	Hide   func(string) string // conceals the file's secrets
}

func (e *UndeclaredError) Unwrap() error { return e.Errors }

// Undeclared is one such table, with what it takes to ask the server for its columns.
type Undeclared struct {
	Error         *spec.Error
	Origin        Origin
	Verb, From    string // as in the file
	Schema, Table string // the schema can be ""
	// MayUse reports whether the table's readers may use a column.
	MayUse func(column string) bool
}

// OriginOf returns the Origin of a source of many tables. For any other plan, or none, it returns nil.
func OriginOf(p *connectors.SourcePlan) Origin {
	if p == nil {
		return nil
	}
	origin, _ := p.Origin.(Origin)
	return origin
}

// WritesTables reports whether a sink that was planned for a source of many tables has understood that: its Target
// is then a template.
func WritesTables(p *connectors.SinkPlan) bool { return strings.Contains(p.Target, "{table}") }

// WritesSQL reports whether a sink copies many tables to an SQL database.
func WritesSQL(p *connectors.SinkPlan) bool {
	return p.Outbox != nil && strings.HasPrefix(p.Outbox.Layout, SQLLayout)
}
