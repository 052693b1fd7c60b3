// Package dbcopy is what passes between a source of many tables and the sinks that copy them.
//
// The engine sees one stream with a column of bytes. The bytes hold events, each of which names its table and
// that table's columns, so a sink can start anywhere and nobody keeps a history of schemas. The names of the
// fields of Table, Column and Event are stored.
package dbcopy

import (
	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/reread"
	"github.com/millrace/millrace/operators/columnar"
)

// Table is a table of the source as it is copied, without its excluded columns. It is never modified.
type Table struct {
	// ID stays when the table is renamed, and no other table ever gets it.
	ID           string
	Schema, Name string
	Columns      []Column
	// Key holds indexes of Columns. Without any, a delete has the whole old row, and removes one row that equals it.
	Key []int
	// Snapshot numbers the table's latest snapshot, and only grows. Rows build on that snapshot alone.
	Snapshot int64
	// Excluded holds the IDs of the columns that the table has, but the source leaves out on purpose.
	Excluded []int `json:",omitempty"`
}

// Column is a column of a Table.
type Column struct {
	// ID stays when the column is renamed, and no other column of the table ever gets it.
	ID   int
	Name string
	// Type is that of the rows. Only the key's columns are not nullable.
	Type columnar.Type
	// Numeric marks an exact number, which travels as a string if a decimal cannot hold it. Digits and Scale are as
	// declared, or 0 for a number without a limit.
	Numeric       bool `json:",omitempty"`
	Digits, Scale int  `json:",omitempty"`
	// Zoneless marks a timestamp without a time zone. It travels as if it were in UTC.
	Zoneless bool `json:",omitempty"`
	// Printed is set for a string that PostgreSQL has printed, because a value such as infinity did not fit. It is the
	// Type that the column would otherwise have, as a schema writes it.
	Printed string `json:",omitempty"`
	// Declared is the type of the column in a copy between PostgreSQL servers, as their catalogs spell it. It is empty
	// if the source is another server, or an earlier release (ADR 54).
	Declared string `json:",omitempty"`
}

// Kind is what an Event says.
type Kind uint8

// The kinds. Their numbers are stored.
const (
	// Define gives the table's definition: at each start of the source, and after a migration that needs no snapshot.
	// If that has added columns, Event.Rows has one row, whose values in those columns all older rows have.
	Define Kind = iota + 1
	// Begin starts a snapshot, and abandons any unfinished one.
	Begin
	// Change has rows to set and delete, in order. Between Begin and End they add up to the whole table.
	Change
	// Truncate deletes all rows so far.
	Truncate
	// End says that the source's log has passed the snapshot. The rows since Begin now replace the copy's.
	End
	// Drop says that the table is gone from the source.
	Drop
	// Suspend says that nothing follows for the table until a Begin.
	Suspend
	// Cascade follows a Change of keys that other tables' rows have followed, unseen by the source's log. Its rows
	// have only the referenced columns. They are all deletes, or pairs of a delete and the new row.
	Cascade
	// Remove deletes the rows so far in Event.Span, as when a partition is dropped.
	Remove
)

// Event is something that has happened to a table.
type Event struct {
	Kind  Kind
	Table *Table `json:"-"`
	// Rows has the table's columns, with Back and Unchanged as from any table source.
	Rows *columnar.Batch `json:"-"`
	// Reason and Fix explain a Suspend.
	Reason, Fix string `json:",omitempty"`
	// Comparison, unless it is 0, marks a Begin, Change, Truncate or End as part of that comparison. Their rows
	// are compared with the copy's at the End, and replace nothing. The table's other events continue meanwhile.
	Comparison int64 `json:",omitempty"`
	// ForeignKeys has those that a Cascade passes through, at any depth.
	ForeignKeys []ForeignKey `json:",omitempty"`
	// Span is that of a Remove. Its columns need not be in the key of a table that has none.
	Span reread.Span `json:",omitempty"`
	// At is where a Decoder has found the end of the event.
	At connectors.RowID `json:"-"`
}

// ForeignKey is a reference whose actions a sink repeats.
type ForeignKey struct {
	Parent, Child *Table
	// ParentColumns and ChildColumns hold indexes of the tables' Columns.
	ParentColumns, ChildColumns []int
	OnDelete, OnUpdate          Action
	// Equalities has those that are not Exact, by the index in ChildColumns.
	Equalities map[int]Equality `json:",omitempty"`
}

// Equality is when the source takes two values for equal. A text is plain if it is printable ASCII without a trailing space.
type Equality uint8

// The equalities. Their numbers are stored.
const (
	Exact    Equality = iota
	Collated          // plain texts are equal if their bytes are; only the source can compare others
	Caseless          // like Collated, but it ignores case
)

// Action is what happens to a row when its parent goes, or gets another key.
type Action uint8

// The actions. Their numbers are stored.
const (
	NoAction Action = iota
	Follow
	SetNull
)
