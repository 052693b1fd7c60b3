package sqlsink

import (
	"context"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/operators/columnar"
)

// Database is a sink's table on its server. It is safe for concurrent use.
type Database interface {
	// Login is equal for tables that can share a connection. It is secret.
	Login() string
	// Dial connects.
	Dial(ctx context.Context, env connectors.Env) (Conn, error)
	// Check is connectors.SinkPlan.Check.
	Check(ctx context.Context, env connectors.Env, conn Conn) error
	// Open checks the setup, and creates the tables that are missing.
	Open(ctx context.Context, env connectors.Env, conn Conn) (Session, error)
	// Survey changes nothing. On a standby, which may only lag, it returns ErrTransient.
	Survey(ctx context.Context, env connectors.Env, conn Conn, d connectors.Delivered) (Survey, error)
	// Pipelines lists the pipelines that have a marker for a table of this name.
	Pipelines(ctx context.Context, env connectors.Env, conn Conn) ([]string, error)
	// HasRows reports whether the table, which must exist, has any row.
	HasRows(ctx context.Context, env connectors.Env, conn Conn) (bool, error)
	// ListKeys is connectors.OutboxPlan.Keys, given the key's columns in its order.
	ListKeys(ctx context.Context, env connectors.Env, key *columnar.Schema, emit func(*columnar.Batch) error) error
}

// Conn is a connection that Database.Dial has returned.
type Conn interface{ Close() }

// Session writes a table, with one transaction at a time. Only Diagnose follows an error.
type Session interface {
	// Use sets the connection of the next transaction.
	Use(conn Conn)
	// Begin starts a transaction, during which the table keeps its columns. It locks the partition's marker,
	// which is at d.Start if it is new. So it waits for any other attempt, and keeps later ones waiting.
	Begin(ctx context.Context, d connectors.Delivery) (Marker, error)
	// NewWriter reads the table's columns anew, since the server would round values for one that was narrowed.
	NewWriter(ctx context.Context) (Writer, error)
	// MoveMarker sets the marker to the delivery's end.
	MoveMarker(ctx context.Context, d connectors.Delivery, o Outcome) error
	Commit(ctx context.Context) error
	Rollback(ctx context.Context) error
	// Diagnose handles a failed attempt, and returns the error that tells the user most.
	Diagnose(ctx context.Context, d connectors.Delivery, err error) error
}

// Writer turns rows into lines of text, and writes those within one transaction.
type Writer interface {
	// Bind selects the batch that Encode reads.
	Bind(ctx context.Context, b *columnar.Batch) error
	// Encode appends a row's line. An error rejects the row, and leaves dst as it was.
	Encode(dst []byte, row int, deleted bool) ([]byte, error)
	// Key returns the key's part of a line.
	Key(line []byte) string
	// Write applies rows whose lines are adjacent in text. Only the last change of each key counts.
	// If the server rejects any, Write undoes them all and returns why.
	Write(ctx context.Context, text []byte, rows []Row) (*RowFault, error)
}

// Replacer is a Writer that can take rows out of the table and put them back changed.
type Replacer interface {
	// Replaceable reports whether that is allowed, and has no side effects.
	Replaceable(ctx context.Context) (bool, error)
	// Remove takes out the rows with the keys of some lines, and returns the Writer that puts them back.
	Remove(ctx context.Context, lines []byte) (Writer, error)
	// EndReplacement keeps or undoes everything from Remove on.
	EndReplacement(ctx context.Context, keep bool) error
}

// Row locates a line in a text.
type Row struct {
	Begin, End int
	Deleted    bool

	id connectors.RowID
}

// RowFault is why the server rejects a row.
type RowFault struct {
	Text     string
	Conflict bool // it depends on other rows, as with a foreign key or a unique index
	Unfit    bool // a column's type cannot hold its value
}

// Marker is what the database has committed of one partition.
type Marker struct {
	Delivered int64 // the offset after its last row
	Replaced  bool  // those rows went to another table of the same name
	Outcome         // of the last delivery; not needed if that precedes the one at hand
}

// Outcome is stored with a marker, so that the repeat of a delivery reports its rejected rows too.
type Outcome struct {
	Nonce    string      `json:"nonce,omitempty"`
	Rejected []Rejection `json:"rows,omitempty"`
}

// Rejection is a row that the table does not take.
type Rejection struct {
	connectors.RowID
	Error string
}

// Survey describes a writer's marker, or else one that stands for rows that the table must have: another of its
// outbox, or with Delivered.Inherits the newest of its pipeline and table.
type Survey struct {
	Marker          // without the rejected rows
	Marked     bool // there is such a marker; otherwise only Absent can be set
	Own        bool // it is the writer's
	Identified bool // it can tell its table from another
	Absent     bool // no table has the name
}
