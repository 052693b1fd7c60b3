package mysql

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/copysource"
	"github.com/millrace/millrace/internal/db/binlog"
	"github.com/millrace/millrace/internal/db/mysqlconn"
)

// history follows a table of a copy through the binlog's statements, since the server numbers neither tables nor
// columns. Whatever it does not understand makes the table be read again. It is stored as copysource.Definition.State.
type history struct {
	Columns    []trackedColumn `json:"columns"`
	LastID     int             `json:"last_id"`
	Former     []formerNames   `json:"former,omitempty"`     // oldest first, until the stream has passed them
	References string          `json:"references,omitempty"` // see database.describeReferences

	id          string
	name        mysqlconn.Name
	gone        bool
	constrained bool // it has got a foreign key with an action
	reread      string
}

type trackedColumn struct {
	ID        int    `json:"id"`
	Name      string `json:"name"`
	TypeName  string `json:"type"`
	Collation string `json:"collation,omitempty"`
	Generated bool   `json:"generated,omitempty"`
	Key       bool   `json:"key,omitempty"`

	added *binlog.Definition // since it was recorded
	fill  *capture.Value
}

// formerNames are those that a table's changes have in the binlog before a statement.
type formerNames struct {
	Until   binlog.Set     `json:"until"`
	Table   mysqlconn.Name `json:"table"`
	Columns map[int]string `json:"columns"`
}

// decodeHistories forgets what a stream at a position no longer needs.
func decodeHistories(recorded []*copysource.Definition, at position) (all []*history, err error) {
	for _, d := range recorded {
		h := &history{id: d.ID, name: mysqlconn.Name{Database: d.Schema, Table: d.Name}}
		if err := json.Unmarshal(d.State, h); err != nil {
			return nil, fmt.Errorf("the record of the table %v is damaged: %w", d, err)
		}
		h.Former = slices.DeleteFunc(h.Former, func(f formerNames) bool { return !at.started() || at.Read.Covers(f.Until) })
		for i, c := range h.Columns {
			if was := d.Column(c.ID); was != nil && len(h.Former) > 0 {
				h.Columns[i].fill = was.Fill
			}
		}
		all = append(all, h)
	}
	return all, nil
}

// apply follows a statement that migrates the table.
func (h *history) apply(e binlog.Effect, at binlog.GTID) {
	if e.Partitions != nil { // the stream follows that
		return
	}
	moves := e.Becomes != mysqlconn.Name{}
	if moves || len(e.Dropped)+len(e.Added) > 0 {
		former := formerNames{Table: h.name, Columns: map[int]string{}}
		former.Until.Add(at)
		for _, c := range h.Columns {
			former.Columns[c.ID] = c.Name
		}
		h.Former = append(h.Former, former)
	}
	if e.Rewrites || e.Recodes || e.Kind != binlog.Alters && !moves {
		h.doubt("%s may have changed its rows", e.Verb)
	}
	h.name = cmp.Or(e.Becomes, h.name)
	h.gone, h.constrained = e.Removes, h.constrained || e.Cascades
	for _, d := range e.Modified {
		h.modify(d, e.Strict)
	}
	h.dropAndRename(e)
	for _, d := range e.Added {
		h.add(d)
	}
	for _, key := range e.Keys {
		if !slices.ContainsFunc(h.Columns, func(c trackedColumn) bool { return c.Key != hasName(key, c.Name) }) {
			h.doubt("its key was defined anew")
		}
	}
}

func (h *history) modify(d binlog.Definition, strict bool) {
	c := h.column(d.Column)
	switch {
	case c == nil, !strict, c.Generated, c.Key && !d.NotNull, !redefinesSafely(c.TypeName, d):
		h.doubt("a column was altered")
	case d.As != mysqlconn.Enum && d.As != mysqlconn.Set: // only the catalog has their labels
		c.TypeName = d.TypeName
	case c.added != nil:
		h.doubt("a new column was altered")
	}
}

func (h *history) dropAndRename(e binlog.Effect) {
	var kept []trackedColumn
	for _, c := range h.Columns {
		if i := slices.IndexFunc(e.Dropped, c.isNamed); i >= 0 {
			c.Name = e.Renamed[e.Dropped[i]]
		}
		if c.Name != "" {
			kept = append(kept, c)
		}
	}
	if slices.ContainsFunc(e.Dropped, func(name string) bool { return h.column(name) == nil }) {
		h.doubt("an unknown column was dropped or renamed")
	}
	h.Columns = kept
}

func (h *history) add(d binlog.Definition) {
	switch {
	case h.column(d.Column) == nil:
		h.LastID++
		h.Columns = append(h.Columns, trackedColumn{ID: h.LastID, Name: d.Column, TypeName: d.TypeName, added: &d})
	case !d.Optional:
		h.doubt("a column was added twice")
	}
}

// reconciled returns the history with the columns of the catalog, in their order.
func (h *history) reconciled(t *mysqlconn.Table) *history {
	now, key := *h, copyKey(t)
	now.Columns = nil
	for _, column := range t.Columns {
		c := trackedColumn{Name: column.Name, TypeName: column.TypeName, Collation: column.Collation, Generated: column.Generated, Key: hasName(key, column.Name)}
		switch was := h.column(c.Name); {
		case was == nil:
			now.LastID++
			c.ID = now.LastID
		case was.added != nil:
			c.ID, c.fill = was.ID, fillOf(*was.added, column)
		default:
			c.ID, c.fill = was.ID, was.fill
			if was.Collation != c.Collation || !mysqlconn.ParseType(was.TypeName).Continues(mysqlconn.ParseType(c.TypeName)) {
				now.doubt("a column has another type")
			}
		}
		now.Columns = append(now.Columns, c)
	}
	return &now
}

// logged returns the names that the table and some columns have in the changes that follow a place. A column that
// does not exist there has none.
func (h *history) logged(at binlog.Set, columns []mysqlconn.Column) (mysqlconn.Name, []mysqlconn.Column) {
	i := slices.IndexFunc(h.Former, func(f formerNames) bool { return !at.Covers(f.Until) })
	if i < 0 {
		return h.name, columns
	}
	columns = slices.Clone(columns)
	for j := range columns {
		if c := h.column(columns[j].Name); c != nil {
			columns[j].Name = h.Former[i].Columns[c.ID]
		}
	}
	return h.Former[i].Table, columns
}

func (h *history) doubt(format string, args ...any) {
	h.reread = cmp.Or(h.reread, fmt.Sprintf(format, args...))
}

func (h *history) column(name string) *trackedColumn {
	if i := slices.IndexFunc(h.Columns, func(c trackedColumn) bool { return c.isNamed(name) }); i >= 0 {
		return &h.Columns[i]
	}
	return nil
}

func (c trackedColumn) isNamed(name string) bool { return strings.EqualFold(c.Name, name) }
