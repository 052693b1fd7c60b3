// Package copysource is the part of a source of many tables that does not depend on the server.
//
// It gives each table a member of the server's changefeed, and packs their rows into the events of package dbcopy.
// When the catalog changes, it closes the changefeed, compares each table's recorded definition with the present one,
// and opens another. To read a table again is to give it a member without a position.
package copysource

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/internal/contract/dbcopy"
)

// ErrCatalogChanged ends a reader whose members' definitions may be outdated.
var ErrCatalogChanged = errors.New("the catalog has changed")

// Server is the database of one source. One goroutine at a time calls it, and none while its reader is open.
//
// shared is the last capture.Notes.Shared. It is nil at the first start and after Renew, when all tables are read anew.
type Server interface {
	// Check returns the faults that concern all tables, or else dbcopy.Survey.Database.
	Check(ctx context.Context) (database string, err error)
	// Catalog describes the tables that Selection.Matches. recorded is an earlier result, under
	// which the rows up to shared were read. A result is recorded with the first stretch of its reader.
	// Without shared, it changes nothing on the server.
	Catalog(ctx context.Context, shared []byte, recorded []*Definition) ([]*Definition, error)
	// Faults returns a *connectors.SetupError for each reason to suspend a table of the last Catalog, joined.
	Faults(m Member) error
	// Verify is connectors.Continuity.Verify, for what all tables share.
	Verify(ctx context.Context, shared []byte) (connectors.Verdict, error)
	// Renew removes what would keep a reader from starting without positions.
	Renew(ctx context.Context) error
	Close() error
}

// Open starts a reader whose members are the ordinary ones, and then the tables. It must not wait for the server.
//
//  1. The positions may be uncommitted. Committed gets those of the ordinary members, and then each source's shared one.
//  2. A table's chunk has Notes.Shared. Its Next holds only what differs from that, and is mostly nil.
//  3. Stretches are Partial until the log has reached the catalog that the definitions are from, if they have changed.
//  4. After ErrCatalogChanged another reader follows. So it does after a Broken of a table's Env, which has that table
//     read again, and after any other *connectors.MemberError of a table, which suspends it.
type Open func(ctx context.Context, ordinary []connectors.Member, tables []Member) (*capture.Reader, error)

// Member is a table to read. While it is compared, it has a second one.
type Member struct {
	Server Server
	// Declaration is that of a table in UTC, with the columns of Table. It may have no key.
	capture.Declaration
	Env        connectors.Env
	Definition *Definition
	// Table is what events name. Its IDs need not be the Definition's.
	Table *dbcopy.Table
	// New is set if the member begins with a snapshot. Otherwise Own is what its position adds to the shared one.
	New bool
	Own []byte
	// Comparison is as in dbcopy.Event.
	Comparison int64
}

// Definition is a table as the server has it, with its excluded columns. It is stored as JSON.
type Definition struct {
	// ID stays when the table is renamed.
	ID           string
	Schema, Name string
	Columns      []Column
	Key          []string
	// Partitions holds the IDs that these would have if they were detached.
	Partitions []string `json:",omitempty"`
	// Unrenamed is set if the table is known to have been created under its name, and so is not part of a swap.
	Unrenamed bool `json:"-"`
	// Untracked is set if the IDs may have missed renames since the recorded definitions.
	Untracked bool `json:"-"`
	// State is whatever else the server must remember. It holds no value of a column.
	State json.RawMessage `json:",omitempty"`
	// Reread says why the recorded table's rows will not do, where the fields above do not show that.
	Reread string `json:"-"`
	// Options are as in dbcopy.Surveyed.
	Options []connectors.Option `json:"-"`
}

// Column is a column of a Definition.
type Column struct {
	// Copy is the column as it would be copied. Whether its type is nullable is ignored.
	Copy dbcopy.Column
	// Unsent says why the column must be left out, if so.
	Unsent string `json:",omitempty"`
	// Printable is set if a value that does not fit makes the column dbcopy.Column.Printed, and is no error.
	Printable bool `json:",omitempty"`
	// Fill is the value of all rows that are older than the column, if that is known. Parser reads it.
	Fill   *capture.Value `json:",omitempty"`
	Parser capture.Column `json:"-"`
}

// Column returns the column with an ID, or nil.
func (d *Definition) Column(id int) *Column {
	return d.find(func(c Column) bool { return c.Copy.ID == id })
}

// Named returns the column with a name, or nil.
func (d *Definition) Named(name string) *Column {
	return d.find(func(c Column) bool { return c.Copy.Name == name })
}

func (d *Definition) find(is func(Column) bool) *Column {
	if i := slices.IndexFunc(d.Columns, is); i >= 0 {
		return &d.Columns[i]
	}
	return nil
}

func (d *Definition) name() tableName { return tableName{d.Schema, d.Name} }

func (d *Definition) String() string { return dbcopy.Display(d.Schema, d.Name) }
