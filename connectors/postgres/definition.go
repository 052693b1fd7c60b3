package postgres

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/copysource"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/operators/columnar"
)

// tableState is the copysource.Definition.State of a table.
type tableState struct {
	Files       string     `json:"files"`
	Publication string     `json:"publication,omitempty"` // its Identity and Version
	Attributes  int        `json:"attributes"`
	KeyIndexes  []keyIndex `json:"key_indexes,omitempty"`
	partitioning
	Columns map[int]columnState `json:"columns"` // by attnum
	// Former has the names that columns have lost, while unread changes may use them.
	Former map[string]formerColumn `json:"former,omitempty"`
}

type columnState struct {
	Type    string `json:"type"`    // see typeIdentity
	Version string `json:"version"` // see tableFacts.Versions
	Labels  labels `json:"labels,omitzero"`
	Nested  string `json:"nested,omitempty"` // in place of Labels; see nestedTypes
}

type formerColumn struct {
	Number int    `json:"number"`
	Type   string `json:"type"`
}

// stateOf returns the zero state for a damaged one, which no table continues.
func stateOf(d *copysource.Definition) (s tableState) {
	_ = json.Unmarshal(d.State, &s)
	return s
}

// define returns the definition that follows a recorded one, which may be nil. behind is set if the stream has not
// reached that one's catalog.
func (t *catalogTable) define(was *copysource.Definition, behind bool) *copysource.Definition {
	d := &copysource.Definition{ID: t.id(), Schema: t.name.Schema, Name: t.name.Table, Key: t.table.Key, Unrenamed: t.migration.Unrenamed}
	for _, oid := range slices.Sorted(maps.Keys(t.migration.Partitions)) {
		d.Partitions = append(d.Partitions, fmt.Sprint(oid))
	}
	for _, c := range t.table.Columns {
		column := copysource.Column{Copy: copyOf(c), Parser: &fieldParser{field: field{Column: c}}}
		column.Printable = slices.Contains([]columnar.Kind{columnar.Date, columnar.Timestamp, columnar.Decimal, columnar.List}, column.Copy.Type.Kind)
		if !t.sends(c) {
			column.Unsent = "it is generated, and the server does not send it"
		}
		d.Columns = append(d.Columns, column)
	}
	state := t.state()
	if was != nil {
		m := migration{catalogTable: t, was: was, now: d, from: stateOf(was), to: &state, behind: behind}
		d.Reread, t.stale = m.judge(), t.staleSince(m.from.partitioning)
	}
	d.State, _ = json.Marshal(state) // it holds only strings and numbers
	return d
}

// copyOf returns a column with a type that loses no digits.
func copyOf(c pg.Column) dbcopy.Column {
	column := dbcopy.Column{ID: c.Number, Name: c.Name, Numeric: c.Type == pg.Numeric, Zoneless: c.Type == pg.Timestamp}
	if digits, scale, bounded := c.Numeric(); bounded {
		column.Digits, column.Scale = max(digits-min(scale, 0), scale), max(scale, 0)
	}
	column.Declared = declaredType(c, column)
	if column.Digits > columnar.DecimalDigits {
		c.Modifier = -1
	}
	column.Type = naturalType(c)
	return column
}

func (t *catalogTable) state() tableState {
	keyed := config{Declaration: capture.Declaration{Mode: capture.AsTable, Key: t.table.Key}}
	s := tableState{Files: t.files(), Attributes: t.migration.Attributes, KeyIndexes: keyed.keyIndexes(t.facts),
		partitioning: t.partitioning(), Columns: map[int]columnState{}, Former: map[string]formerColumn{}}
	if t.isPublished() {
		s.Publication = t.publication.Identity + " " + t.publication.Version
	}
	for _, c := range t.table.Columns {
		column := columnState{Type: typeIdentity(c.Declared, c.DeclaredModifier), Version: t.Versions[c.Name], Nested: t.Nested[c.Name].Version}
		if c.Labels != nil && !c.Array {
			column.Labels, column.Nested = labelsOf(c), ""
		}
		s.Columns[c.Number] = column
	}
	return s
}

// migration is all that has happened to a table between two definitions. The server sends no rows for any of it.
type migration struct {
	*catalogTable
	was, now *copysource.Definition
	from     tableState
	to       *tableState
	behind   bool
}

// judge returns why the table must be read again. Otherwise it notes how to read the changes from before.
func (m *migration) judge() string {
	for _, judge := range []func() string{m.judgeTable, m.judgeColumns, m.judgeNames} {
		if why := judge(); why != "" {
			return why
		}
	}
	return ""
}

// rewritten is for a table without partitions. The rows of a partition are replaced if its file changes.
func (m *migration) rewritten() bool { return m.table.Kind == 'r' && m.from.Files != m.to.Files }

func (m *migration) judgeTable() string {
	switch {
	case m.from.Publication != m.to.Publication:
		return "its publication has changed"
	case len(m.from.KeyIndexes) > 0 && !anyContinues(m.from.KeyIndexes, m.to.KeyIndexes):
		return "its key was defined anew"
	case m.rewritten() && m.isPublished() && strings.HasSuffix(m.publication.Identity, "/"):
		return "it was rewritten, and may have been unlogged" // only a publication that lists the table prevents that
	}
	return ""
}

// judgeColumns also sets each Fill.
func (m *migration) judgeColumns() string {
	added := 0
	for i, c := range m.table.Columns {
		was, now := m.from.Columns[c.Number], m.to.Columns[c.Number]
		switch old := m.was.Column(c.Number); {
		case old == nil:
			added++
			m.now.Columns[i].Fill = m.missingValue(c.Name)
		case was.Type != now.Type, was.Nested != now.Nested:
			return "the type of a column has changed"
		case was.Labels.Count > 0 && was.Labels.renamed(c), was.Labels.altered(c):
			return "a label was renamed"
		case was.Version != now.Version && m.rewritten():
			return "a column was altered and the table rewritten"
		case m.behind:
			m.now.Columns[i].Fill = old.Fill
		}
	}
	if added != m.to.Attributes-m.from.Attributes {
		return "a column was added and dropped again"
	}
	return ""
}

// missingValue returns what all old rows have in a new column, or nil. A rewrite erases that from the catalog.
func (m *migration) missingValue(column string) (value *capture.Value) {
	if m.rewritten() {
		return nil
	}
	for oid, values := range m.migration.Missing {
		if oid != m.table.OID && m.from.Partitions[oid] != m.to.Partitions[oid] {
			continue // it may be younger than the column, or its rows are replaced
		}
		own := capture.Value{Presence: capture.Null}
		if text, ok := values[column]; ok {
			own = capture.Value{Presence: capture.Present, Text: []byte(text)}
		}
		if value != nil && (value.Presence != own.Presence || !slices.Equal(value.Text, own.Text)) {
			return nil
		}
		value = &own
	}
	return value
}

// judgeNames makes sure that a name in an unread change stands for one column, and sets Former.
func (m *migration) judgeNames() string {
	former := map[string]formerColumn{}
	if m.behind {
		maps.Copy(former, m.from.Former)
	}
	for _, c := range m.was.Columns {
		former[c.Copy.Name] = formerColumn{c.Copy.ID, m.from.Columns[c.Copy.ID].Type}
	}
	for name, old := range former {
		mayHaveHadName := func(c copysource.Column) bool {
			return m.was.Column(c.Copy.ID) == nil && m.to.Columns[c.Copy.ID].Type == old.Type
		}
		switch now := m.table.Column(name); {
		case now != nil && now.Number != old.Number:
			return "a name has passed to another column"
		case now != nil:
			delete(former, name)
		case m.now.Column(old.Number) == nil && slices.ContainsFunc(m.now.Columns, mayHaveHadName):
			return "a column was replaced by another of its type"
		}
	}
	m.to.Former = former
	return ""
}
