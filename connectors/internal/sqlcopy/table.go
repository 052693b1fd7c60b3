package sqlcopy

import (
	"slices"

	"github.com/millrace/millrace/connectors/internal/copysink"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/operators/columnar"
)

const (
	// maxName is a length in bytes that both servers allow.
	maxName = 63
	// noSnapshot is the Snapshot of a table that has missed changes, and takes no more.
	noSnapshot = -1

	// The IDs of columns that the source does not have.
	foreignID = -1
	hashID    = -2
)

// hashColumn finds the rows of a table without a key.
var hashColumn = dbcopy.Column{ID: hashID, Name: "millrace_row", Type: columnar.Type{Kind: columnar.Bytes}}

// table is a table of the target: a copy, or a staging table. The names of its fields are stored.
type table struct {
	Name     Name
	Columns  []column
	Identity string // see Relation; empty from an alteration to the end of its delivery
	// Snapshot is the one whose changes the table takes. If it is Doubtful, it needs another all the same.
	Snapshot int64
	Doubtful bool `json:",omitempty"`
	// ByName is set if the columns' IDs are not those of the source.
	ByName bool `json:",omitempty"`
	// Kept is set once it has the name of a table that the source has dropped.
	Kept bool `json:",omitempty"`
	// PendingKey is the primary key that it is still to get.
	PendingKey []string `json:",omitempty"`
	// Next is the result of an alteration, which has happened if the catalog shows its Version.
	Next    *table `json:",omitempty"`
	Version string `json:",omitempty"`
}

type column struct {
	Column
	ID       int
	Kept     bool `json:",omitempty"` // the source has dropped it, or never had it
	Unfilled bool `json:",omitempty"` // it awaits the Define with the value of the older rows
	Indexed  bool `json:",omitempty"` // for cascades
	Wider    bool `json:",omitempty"` // see adoptWiderKey
}

// withHash returns a definition in which the hash is the key, unless the table has one.
func withHash(source *dbcopy.Table) *dbcopy.Table {
	if len(source.Key) > 0 {
		return source
	}
	return &dbcopy.Table{Columns: append(slices.Clone(source.Columns), hashColumn), Key: []int{len(source.Columns)}}
}

// columnsOf returns the columns of a new copy.
func columnsOf(d Dialect, source *dbcopy.Table) (columns []column) {
	hashed := withHash(source)
	for i, c := range hashed.Columns {
		columns = append(columns, column{Column: Column{c.Name, d.Type(hashed, i), slices.Contains(source.Key, i)}, ID: c.ID})
	}
	return columns
}

func keyOf(source *dbcopy.Table) (names []string) {
	for _, i := range source.Key {
		names = append(names, source.Columns[i].Name)
	}
	return names
}

func (t *table) clone() *table {
	next := *t
	next.Columns = slices.Clone(t.Columns)
	return &next
}

// takes reports whether a table, which may be nil, takes the changes that have a definition.
func (t *table) takes(source *dbcopy.Table) bool { return t != nil && t.Snapshot == source.Snapshot }

func (t *table) find(match func(column) bool) *column {
	if i := slices.IndexFunc(t.Columns, match); i >= 0 {
		return &t.Columns[i]
	}
	return nil
}

func (t *table) column(id int) *column { return t.find(func(c column) bool { return c.ID == id }) }

func (t *table) named(name string) *column {
	return t.find(func(c column) bool { return c.Name == name })
}

func (t *table) keyed() bool { return t.find(func(c column) bool { return c.Key }) != nil }

// identifies reports whether rows are found by the column.
func (c column) identifies() bool { return c.Key || c.ID == hashID }

// observe takes the columns from the catalog. If someone has changed one of the source's, the table needs a snapshot.
func (t *table) observe(found *Relation) {
	if t.find(func(c column) bool { return !c.Kept && !slices.Contains(found.Columns, c.Column) }) != nil {
		t.Snapshot = noSnapshot
	}
	var columns []column
	for _, c := range found.Columns {
		now := column{ID: foreignID, Kept: true}
		if known := t.named(c.Name); known != nil {
			now = *known
		}
		now.Column = c
		columns = append(columns, now)
	}
	t.Columns = columns
	t.Doubtful = t.Doubtful || t.Identity != "" && t.Identity != found.Identity
	t.Identity = found.Identity
}

// reshape returns the alteration that gives a table the wanted columns, and its result. It removes the columns
// that drops selects, and keeps others under new names. defaults has literals by ID. A changed key is only dropped.
// The remaining columns keep their order.
func (t *table) reshape(wanted *table, defaults map[int]string, drops func(column) bool) (a Alteration, next *table) {
	next = t.clone()
	next.Columns, next.ByName = nil, false
	wanted = t.adoptWiderKey(wanted)
	keepsKey := t.hasKeyOf(wanted)
	a.DropKey = !keepsKey && t.keyed()
	taken := func(name string) bool {
		return t.named(name) != nil || wanted.named(name) != nil || next.named(name) != nil
	}
	for _, was := range t.Columns {
		now := was
		if t.ByName {
			now.ID = foreignID
		}
		switch match := t.match(was, wanted); {
		case match != nil:
			now.Column, now.ID = match.Column, match.ID
			now.Kept, now.Wider = false, match.Wider
		case was.ID == hashID, drops(now):
			a.Drop = append(a.Drop, was.Name)
			continue
		case !was.Kept, wanted.named(was.Name) != nil:
			now.Name, now.Kept = copysink.Dropped(was.Name, maxName, taken), true
		}
		now.Key = now.Key && keepsKey
		if now.Column != was.Column {
			a.Change = append(a.Change, Change{was.Column, now.Column})
		}
		next.Columns = append(next.Columns, now)
	}
	for _, c := range wanted.Columns {
		if next.column(c.ID) != nil {
			continue
		}
		c.Key, c.Unfilled = false, defaults[c.ID] != ""
		a.Add = append(a.Add, Addition{c.Column, defaults[c.ID]})
		if c.ID == hashID {
			a.Index = append(a.Index, c.Column)
		}
		next.Columns = append(next.Columns, c)
	}
	return a, next
}

// adoptWiderKey returns the wanted columns with the wider types that t's key had when it was taken over. Narrowing
// them would drop the key, and so part the user's columns from their rows.
func (t *table) adoptWiderKey(wanted *table) *table {
	wanted = wanted.clone()
	for _, c := range t.Columns {
		match := t.match(c, wanted)
		if (t.ByName || c.Wider) && c.Key && match != nil && match.Key && match.Type != c.Type && dbcopy.Widens(match.Type, c.Type) {
			match.Type, match.Wider = c.Type, true
		}
	}
	return wanted
}

// match returns the column of another table that stands for one of t, or nil.
func (t *table) match(c column, other *table) *column {
	if t.ByName {
		return other.named(c.Name)
	}
	return other.column(c.ID)
}

// hasKeyOf reports whether two tables find their rows by the same columns.
func (t *table) hasKeyOf(other *table) bool {
	shared := map[int]bool{}
	for _, c := range t.Columns {
		if !c.identifies() {
			continue
		}
		match := t.match(c, other)
		if match == nil || !match.identifies() || match.Type != c.Type && !dbcopy.Widens(c.Type, match.Type) {
			return false
		}
		shared[match.ID] = true
	}
	return other.find(func(c column) bool { return c.identifies() && !shared[c.ID] }) == nil
}

func (a Alteration) changesColumns() bool { return len(a.Drop)+len(a.Change)+len(a.Add) > 0 }

// Retypes reports whether the column gets another type.
func (c Change) Retypes() bool { return c.From.Type != c.To.Type }

// Widens reports whether the new type keeps the column's values, and so a key.
func (c Change) Widens() bool { return dbcopy.Widens(c.From.Type, c.To.Type) }
