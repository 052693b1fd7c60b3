package pertable

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors/internal/copysink"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/operators/columnar"
)

const stateVersion = 1

// maxNameBytes is within the limits of all targets, for the names of dropped tables and columns.
const maxNameBytes = 200

// State is what a target stores with each copy, as JSON. Its slices are never modified.
type State struct {
	Version int    `json:"millrace"`
	Owner   string // the pipeline and the sink
	// Names has the copy's name, and both after a rename. Under any other it is a backup, or a dropped table.
	Names []Name
	// UID is that of the outbox. The source's IDs and snapshots mean nothing under another.
	UID      string
	Delivery string // the ID of the last one that was recorded
	To       int64  // its end
	Opened   time.Time

	Source *dbcopy.Table // as the copy has last followed it
	Shape  Shape         // of the rows that are written
	// Before is set while a snapshot is unfinished, to the Shape that the copy had.
	Before *Shape `json:",omitempty"`
	// Stale is set if the copy has missed changes.
	Stale bool `json:",omitempty"`
	// Misfits has the source's IDs of the columns that the next complete snapshot leaves without Column.Fitted.
	Misfits []int `json:",omitempty"`
	// Own is for the Target.
	Own json.RawMessage `json:",omitempty"`
}

// ParseState returns the zero State for a text that is none.
func ParseState(text string) (State, error) {
	var s State
	err := json.Unmarshal([]byte(text), &s)
	switch {
	case s.Version == 0:
		return State{}, nil
	case s.Version != stateVersion || err != nil || s.Source == nil:
		return State{}, fmt.Errorf("its state of version %d is damaged, or of a later release; upgrade Millrace, or drop the table", s.Version)
	}
	return s, nil
}

func (s State) String() string {
	text, _ := json.Marshal(s) // it has only numbers and strings
	return string(text)
}

// Matches reports whether a stored text is this State.
func (s State) Matches(text string) bool {
	stored, err := ParseState(text)
	return err == nil && stored.String() == s.String()
}

// Own returns what SetOwn has stored, or the zero value.
func Own[T any](s State) (own T) {
	_ = json.Unmarshal(s.Own, &own) // it can be empty
	return own
}

// SetOwn stores a value of numbers and strings.
func (s *State) SetOwn(own any) { s.Own, _ = json.Marshal(own) }

// shown returns the Shape of the last complete snapshot.
func (s State) shown() Shape {
	if s.Before != nil {
		return *s.Before
	}
	return s.Shape
}

// Shape is the definition of a copy: the source's columns, and then those that it has dropped.
type Shape struct {
	Columns []Column
	Key     []int // indexes of Columns
	LastID  int
}

// Column is a column of a copy.
type Column struct {
	// ID stays through renames, changes of type and fresh starts of the pipeline.
	ID int
	// Def has the name in the copy.
	Def dbcopy.Column
	// Dropped marks a column that only the copy has. A row that is written with a null there keeps its old value.
	Dropped bool `json:",omitempty"`
	// Fitted lets a target hold exact numbers that travel as text in a decimal with less room than the source allows.
	// It is set unless the column has had a MisfitError since its last change of type, or is from an earlier release.
	Fitted bool `json:",omitempty"`
}

// Schema returns that of the rows.
func (s Shape) Schema() *columnar.Schema {
	columns := make([]columnar.Column, len(s.Columns))
	for i, c := range s.Columns {
		columns[i] = columnar.Column{Name: c.Def.Name, Type: c.Def.Type}
	}
	schema, _ := columnar.NewSchema(columns...) // the names are distinct
	return schema
}

// KeyNames returns the names of the key's columns.
func (s Shape) KeyNames() (names []string) {
	for _, i := range s.Key {
		names = append(names, s.Columns[i].Def.Name)
	}
	return names
}

// Dropped returns the indexes of the columns that only the copy has.
func (s Shape) Dropped() (indexes []int) {
	for i, c := range s.Columns {
		if c.Dropped {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// follow returns the Shape for a later definition of the source.
func (s Shape) follow(t *dbcopy.Table, keepDropped bool) Shape {
	next, rest := Shape{Key: t.Key, LastID: s.LastID}, slices.Clone(s.Columns)
	for _, def := range t.Columns {
		if i := slices.IndexFunc(rest, func(c Column) bool { return c.Def.ID == def.ID }); i >= 0 {
			fitted := canFit(def) && (rest[i].Fitted || !sameType(rest[i].Def, def))
			next.Columns = append(next.Columns, Column{ID: rest[i].ID, Def: def, Fitted: fitted})
			rest = slices.Delete(rest, i, i+1)
		} else {
			next.LastID++
			next.Columns = append(next.Columns, Column{ID: next.LastID, Def: def, Fitted: canFit(def)})
		}
	}
	for _, c := range rest {
		if !keepDropped || slices.Contains(t.Excluded, c.Def.ID) {
			continue
		}
		if !c.Dropped || next.has(c.Def.Name) {
			c.Def.Name = copysink.Dropped(c.Def.Name, maxNameBytes, func(name string) bool { return s.has(name) || next.has(name) })
		}
		c.Dropped, c.Def.Type.Nullable = true, true
		next.Columns = append(next.Columns, c)
	}
	return next
}

func canFit(c dbcopy.Column) bool {
	return c.Numeric && c.Printed == "" && c.Type.Kind == columnar.String
}

// matchByName gives the columns the IDs that they have in another history of the source. One that is now
// excluded gets any excluded ID, so that follow does not keep it.
func (s Shape) matchByName(t *dbcopy.Table, excluded func(name string) bool) Shape {
	const noID = -1
	s.Columns = slices.Clone(s.Columns)
	for i, c := range s.Columns {
		s.Columns[i].Def.ID = noID
		if at := slices.IndexFunc(t.Columns, func(def dbcopy.Column) bool { return def.Name == c.Def.Name }); at >= 0 && !c.Dropped {
			s.Columns[i].Def.ID = t.Columns[at].ID
		} else if len(t.Excluded) > 0 && !c.Dropped && excluded(c.Def.Name) {
			s.Columns[i].Def.ID = t.Excluded[0]
		}
	}
	return s
}

func (s Shape) has(name string) bool {
	return slices.ContainsFunc(s.Columns, func(c Column) bool { return c.Def.Name == name })
}

func (s Shape) sameKey(o Shape) bool {
	return slices.EqualFunc(s.Key, o.Key, func(i, j int) bool {
		return s.Columns[i].ID == o.Columns[j].ID && s.Columns[i].Fitted == o.Columns[j].Fitted && sameType(s.Columns[i].Def, o.Columns[j].Def)
	})
}

func sameType(a, b dbcopy.Column) bool {
	return a.Type.SameValues(b.Type) && a.Numeric == b.Numeric && a.Digits == b.Digits && a.Scale == b.Scale && a.Zoneless == b.Zoneless
}

// IsDecimal reports whether a decimal type with a limit on its digits can have the column's own digits and scale.
// A printed column has had a NaN, which no decimal holds.
func (c Column) IsDecimal(maxDigits int) bool {
	d := c.Def
	return d.Numeric && d.Printed == "" && d.Type.Kind != columnar.List && 0 < d.Digits && d.Digits <= maxDigits && 0 <= d.Scale && d.Scale <= d.Digits
}
