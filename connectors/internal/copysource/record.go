package copysource

import (
	"encoding/json"
	"fmt"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/dbcopy"
)

// version is that of a position, and of the marks that are committed with it.
const version = 1

// position is what a source's tables share. It is stored as JSON.
type position struct {
	Version int    `json:"tables"`
	Offset  int64  `json:"offset"`           // of the next row
	Shared  string `json:"shared,omitempty"` // the server's
}

// decodePosition returns the zero position for nil.
func decodePosition(data []byte) (p position, err error) {
	if data != nil && (json.Unmarshal(data, &p) != nil || p.Version != version) {
		return p, fmt.Errorf("the position is damaged, or was written by a source of one table or a later version; give the source another name: %.100q", data)
	}
	return p, nil
}

// encode returns nil for the zero position.
func (p position) encode() []byte {
	if p.Version == 0 {
		return nil
	}
	data, _ := json.Marshal(p) // it holds only strings and numbers
	return data
}

func (p position) shared() []byte { return bytesOrNil(p.Shared) }

func bytesOrNil(text string) []byte {
	if text == "" {
		return nil
	}
	return []byte(text)
}

// state is how far a table's copy is.
type state string

const (
	excluded  state = "excluded"
	suspended state = "suspended"
	filling   state = "filling" // between Begin and End
	following state = "following"
)

// record is what a source remembers of a table. It is stored as JSON, in the mark with the definition's ID.
type record struct {
	Definition *Definition `json:"definition"`
	State      state       `json:"state"`
	Own        string      `json:"own,omitempty"`    // the member's part of the position
	Reread     string      `json:"reread,omitempty"` // why the member cannot continue

	Table      *dbcopy.Table `json:"table,omitempty"`      // nil if it is excluded
	ColumnIDs  map[int]int   `json:"column_ids,omitempty"` // those of Table, by those of Definition
	LastColumn int           `json:"last_column,omitempty"`
	Printed    []int         `json:"printed,omitempty"` // the IDs in Definition of the columns that have had a value that did not fit

	// Exclusions also apply to these earlier names.
	FormerNames []tableName    `json:"former_names,omitempty"`
	ExcludedAs  map[int]string `json:"excluded_as,omitempty"` // of each excluded column, by the ID in Definition

	Lacking    bool  `json:"lacking,omitempty"`     // a row has become an error row since the snapshot
	Stale      bool  `json:"stale,omitempty"`       // see capture.Notes
	RereadMs   int64 `json:"reread_ms,omitempty"`   // when it was last read again for that
	SnapshotMs int64 `json:"snapshot_ms,omitempty"` // how long its last snapshot took

	fault   *connectors.SetupError // that has suspended it
	defined bool                   // this reader has sent its definition
}

func (r *record) name() tableName { return r.Definition.name() }

// isRead reports whether the table has a member.
func (r *record) isRead() bool { return r.State == filling || r.State == following }

func (r *record) encode() []byte {
	data, _ := json.Marshal(r) // it holds only strings and numbers
	return data
}

func decodeRecord(data []byte) (*record, error) {
	r := &record{}
	if json.Unmarshal(data, r) != nil || r.Definition == nil || (r.Table == nil) != (r.State == excluded) {
		return nil, fmt.Errorf("the record of a table is damaged: %.100q", data)
	}
	return r, nil
}
