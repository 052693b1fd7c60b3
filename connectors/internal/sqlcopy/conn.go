package sqlcopy

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/flat"
	"github.com/millrace/millrace/connectors/internal/sqlsink"
	"github.com/millrace/millrace/internal/contract/dbcopy"
)

// Conn is one sink's connection to its target. What the server refuses is a *connectors.SetupError.
type Conn interface {
	Dialect
	Run(ctx context.Context, sql string) error
	Query(ctx context.Context, sql string) ([][]string, error)
	Close()

	// Check returns the faults of the setup, or else the database as in dbcopy.Survey. It changes nothing.
	Check(ctx context.Context) (database string, err error)
	// Prepare creates the home schema, the table of markers and another, where they are missing.
	Prepare(ctx context.Context, records Name, columns []Column) error
	// Lock waits for any other attempt of the sink, and keeps later ones waiting until Unlock.
	// With TransactionalDDL the two begin and commit a transaction.
	Lock(ctx context.Context, sink string) (Marker, error)
	Unlock(ctx context.Context) error
	MoveMarker(ctx context.Context, sink string, to Marker) error
	// Remedy returns the statements that remove the cause of a refusal, or "". Only Close follows it.
	Remedy(ctx context.Context, table Name, refusal error) string

	// Catalog returns a schema's tables and views by name.
	Catalog(ctx context.Context, schema string) (map[string]*Relation, error)
	// CreateSchema does nothing if it exists.
	CreateSchema(ctx context.Context, schema string) error
	// Create creates a table with a primary key, or without one with an index on its last column.
	Create(ctx context.Context, name Name, columns []Column, key []string) error
	// LockTables precedes the alterations of tables that may have readers.
	LockTables(ctx context.Context, names []Name) error
	// Alter makes all of an alteration or none of it.
	Alter(ctx context.Context, a Alteration) error

	// Load is a faster Upsert, in which keys can be absent or repeat. If one exists, it may do nothing and return false.
	Load(ctx context.Context, rows Rows) (bool, error)
	Upsert(ctx context.Context, rows Rows) error
	// Delete removes one row for each line. The lines have the key, or else the hash.
	Delete(ctx context.Context, rows Rows) error
}

// Dialect is a server's names, types and expressions.
type Dialect interface {
	TransactionalDDL() bool
	Ident(name string) string
	// Text returns the literal of a text.
	Text(text string) string
	// CheckName returns the rule that the name of a schema, table or column breaks.
	CheckName(name string) error
	// Fold returns the name of a schema or table as the server stores it.
	Fold(name string) string
	// Type returns that of a column's copy, spelled as in Catalog.
	Type(t *dbcopy.Table, column int) string
	// Renderer renders a column's values and nulls as cells, which have no tab.
	Renderer(t *dbcopy.Table, column int, v *flat.Values) sqlsink.Renderer
	// Literal returns that of a cell, and LiteralOf an expression for that of a column's value.
	Literal(cell []byte) string
	LiteralOf(c Column) string
	// Differs returns the condition that two values are not exactly the same.
	Differs(a, b string) string
	// Lower returns an ASCII text in lower case, and Matches the condition that a text has a match of a regular
	// expression. Neither depends on a collation.
	Lower(text string) string
	Matches(text, pattern string) string
	// UpdateFrom returns the statement that sets columns of the table t to those of s. All names are quoted.
	UpdateFrom(t, s string, columns []string, where string) string
}

// Marker is the end of the last delivery that the database has. It is zero if there is none.
type Marker struct {
	Outbox    string // a connectors.UID
	Delivered int64
	Nonce     string
}

// Name names a table of the target.
type Name struct{ Schema, Table string }

// String returns the name for a message.
func (n Name) String() string { return dbcopy.Display(n.Schema, n.Table) }

// SQL returns the name for a statement.
func (n Name) SQL(d Dialect) string { return d.Ident(n.Schema) + "." + d.Ident(n.Table) }

// Column is a column of the target.
type Column struct {
	Name, Type string
	Key        bool `json:",omitempty"`
}

// Relation is what the catalog says of a table.
type Relation struct {
	Columns []Column
	// Identity changes if the table is dropped and created again, and may change at other times.
	Identity string
	// Version is that of its last Alteration. It is not needed with TransactionalDDL.
	Version string
	// Traits changes with whatever else can make the server refuse a statement.
	Traits string
	// Fault, unless it is zero, says why the sink cannot write to it.
	Fault connectors.SetupError
}

// Alteration is a change of one table. Its parts take effect in the order of the fields.
type Alteration struct {
	Table   Name
	Version string
	// Refilled is set if all rows are about to be written, so that a retyped column can lose its values.
	Refilled bool

	DropKey bool
	Drop    []string
	Change  []Change // all at once, so names can be swapped
	Add     []Addition
	AddKey  []string
	Index   []Column // one index for each
	Rename  Name
}

// Change gives a column another name or type, or takes it out of the key. It then allows nulls.
type Change struct{ From, To Column }

// Addition is a new column. With TransactionalDDL its default is the literal Default, unless that is "".
type Addition struct {
	Column
	Default string
}

// Rows is lines of cells with tabs between them. The key's columns come first.
type Rows struct {
	Table   Name
	Columns []Column
	Lines   [][]byte
}

// Idents returns the quoted names of columns, and of those in the key.
func Idents(d Dialect, columns []Column) (all, key []string) {
	for _, c := range columns {
		all = append(all, d.Ident(c.Name))
		if c.Key {
			key = append(key, d.Ident(c.Name))
		}
	}
	return all, key
}

// Each formats each of some names.
func Each(format string, names []string) (texts []string) {
	for _, name := range names {
		texts = append(texts, fmt.Sprintf(format, name))
	}
	return texts
}

// NoTable returns the Fault of a view or the like.
func NoTable(name Name) connectors.SetupError {
	return connectors.SetupError{Problem: name.String() + " exists, and is not a table", Fix: "rename or drop it in the target"}
}
