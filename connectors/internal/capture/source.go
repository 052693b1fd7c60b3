// Package capture is what the sources that follow a database's changes have in common.
//
// A Reader runs one session at a time, and starts another after an outage. The session is the database's own. It fills a
// Chunk for each member of the changefeed with rows as text, first from a snapshot and then from the database's log.
// Reader.Read decodes the chunks into columns. Ranges lets a snapshot continue in the next session.
package capture

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// Mode is what a source makes of the changes.
type Mode uint8

// The modes.
const (
	InsertsOnly Mode = iota // a stream of new rows
	AllChanges              // a stream with a row for each change
	AsTable
)

// Fields returns the options snapshot and changes of a verb, followed by more. Those must include zone.
func Fields(verb string, more ...spec.Field) []spec.Field {
	return append([]spec.Field{
		{Name: "snapshot", Type: spec.Boolean, Default: "true", Doc: "whether the rows that the table has at the first start are read too"},
		{Name: "changes", Type: spec.Enum, Values: []string{"inserts", "all"},
			Doc: "required without the key `table` beside `" + verb + "`: the stream has only new rows, or also a row for each update and delete"},
	}, more...)
}

// Declaration is what a pipeline wants of a table.
type Declaration struct {
	Schema   *columnar.Schema
	Key      []string // with AsTable, as the database names its columns
	Mode     Mode
	Zone     spec.Value
	Snapshot bool

	// See Follow.
	follows bool
	unused  []string
}

// Declare reads the options of Fields.
func Declare(verb string, in connectors.SourceInput) (Declaration, error) {
	d := Declaration{Schema: in.Schema, Zone: in.Config.Get("zone"), Snapshot: in.Config.Get("snapshot").Bool}
	switch changes := in.Config.Get("changes"); {
	case in.Schema == nil || len(in.Schema.Columns) == 0:
		e := spec.Errorf(in.Config.Pos, "schema-missing", "the source %s needs a schema", verb)
		e.Hint = "add schema: {column: type, …}, or let `millrace create` write it from the table"
		return d, e
	case in.Table && changes.Set:
		e := spec.Errorf(changes.Pos, "conflict", "changes applies to a stream, but the source is a table, which follows every change")
		e.Hint = "remove changes, or the key table beside " + verb
		return d, e
	case in.Table:
		d.Mode = AsTable
	case !changes.Set:
		e := spec.Errorf(in.Config.Pos, "missing-key", "the source does not state what an update or a delete in the database means")
		e.Hint = fmt.Sprintf("to follow them, add `table: {key: COLUMN}` beside %s; to ignore them and read only new rows, add `changes: inserts` "+
			"in %[1]s; for a row for each change, add `changes: all` there", verb)
		return d, e
	case changes.Text == "all":
		d.Mode = AllChanges
	}
	for _, name := range in.Key {
		i := in.Schema.Index(name)
		if i < 0 {
			return d, spec.Errorf(in.Config.Pos, "unknown-column", "the schema lacks the table's key column %q", name)
		}
		d.Key = append(d.Key, ColumnName(in.Schema.Columns[i]))
	}
	return d, nil
}

// RowOptions returns connectors.SourcePlan.RowOptions, including more. It leaves out `changes: inserts`, which earlier
// releases supplied, so that stating it keeps their state.
func (d *Declaration) RowOptions(more ...string) []string {
	if d.Mode == AllChanges {
		more = append(more, "changes")
	}
	return append(more, "zone")
}

// Replayable reports whether the source's rows are all of the table's, so that a snapshot can replace them.
//
// The server no longer has the table as of the committed position, so a replay is a new snapshot, which is
// ahead of it. The changes in between may be lost, or have values that a migration has replaced since. So the position
// moves to the snapshot, which also takes the place of an unfinished one. Later changes rank after its rows, in time
// and in offset.
func (d *Declaration) Replayable() bool { return d.Mode == AsTable && d.Snapshot }

// BeginsAgain reports whether a source that has yielded so many rows takes a new snapshot by itself, because it has not
// been reading one of its columns. An empty table needs no rebuild for that, but its changes can predate a migration too.
func (d *Declaration) BeginsAgain(rows int64, hasRead func(column string) bool) bool {
	return d.Replayable() && rows == 0 && slices.ContainsFunc(d.NeededNames(), func(name string) bool { return !hasRead(name) })
}

// ColumnName returns the database's name of a column: a_b for the member b of the object a.
func ColumnName(c columnar.Column) string { return cmp.Or(strings.Join(c.Path(), "_"), c.Name) }

// ColumnNames returns the database's names of the schema's columns, followed by those of more that it lacks.
func (d *Declaration) ColumnNames(more ...string) (names []string) {
	for _, column := range d.Schema.Columns {
		names = append(names, ColumnName(column))
	}
	for _, name := range more {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// KeyZone returns the zone in which a table's key is read, or "" if none of its columns holds local times.
func (d *Declaration) KeyZone(isLocal func(column string) bool) string {
	for _, declared := range d.Schema.Columns {
		if name := ColumnName(declared); declared.Type.Kind == columnar.Timestamp && slices.Contains(d.Key, name) && isLocal(name) {
			return d.Zone.Zone.String()
		}
	}
	return ""
}

// Warn logs a warning about a source.
func Warn(env connectors.Env, format string, args ...any) {
	if logger := env.Logger; logger != nil {
		logger.Warn("source " + env.Node + ": " + fmt.Sprintf(format, args...))
	}
}
