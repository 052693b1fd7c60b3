package sql

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/translate"
)

// rows is the output of a part, with what the lowering knows about it. Only a clone is modified.
type rows struct {
	Output
	columns  map[int]column
	time     string     // the column that holds the event time, if any
	window   *window    // that each row belongs to, if any
	unique   [][]string // further keys of a table
	prefixes []string   // that joins have given to the columns
	grows    bool       // a table keeps every row of an endless stream
}

// A column is a column or an object of a schema.
type column struct {
	name string
	typ  translate.Type
	sql  string // for messages; set for the columns of inputs and the keys of groups

	aggregated bool // it is computed from the results of aggregates
	dated      bool // it is no time, but computed from one, and has ever new values; see emitter.isDated
}

func (r *rows) clone() *rows {
	c := *r
	c.columns = maps.Clone(r.columns)
	return &c
}

func (r *rows) isStream() bool { return r.Table == nil }

func (r *rows) isTimed() bool { return r.isStream() && r.EventTime }

func (r *rows) hasKey() bool { return r.Table != nil && r.Table.Key != nil }

// names lists the columns and objects.
func (r *rows) names() []string {
	var names []string
	for _, entry := range r.Schema.Entries() {
		names = append(names, entry.Name)
	}
	return names
}

// namesOf returns the names of those columns of a set that r has, and of their flags and pieces, in no order.
func (r *rows) namesOf(ids columns) []string {
	var names []string
	for id, c := range r.columns {
		if ids[id] || ids[ownerOf(id)] {
			names = append(names, c.name)
		}
	}
	return names
}

// nameOf returns the column or the member of an object that x is, or "".
func (r *rows) nameOf(x *expr) string {
	switch x.Kind {
	case syntax.Column:
		return r.columns[x.ID].name
	case syntax.Member:
		if name := r.nameOf(x.Args[0]) + "." + x.Path[0].Name; r.Schema.Find(name) != nil {
			return name
		}
	}
	return ""
}

// keyNames returns the columns and objects that hold a table's key.
func (r *rows) keyNames() []string {
	if r.Table == nil {
		return nil
	}
	return each(r.Table.Key, func(name string) string {
		if path := r.Schema.Columns[r.Schema.Index(name)].Path(); len(path) > 0 {
			return path[0]
		}
		return name
	})
}

// rename records that columns have new names, and that those without one are gone.
func (r *rows) rename(to map[string]string) {
	for id, c := range r.columns {
		c.name = to[c.name]
		r.columns[id] = c
		if c.name == "" {
			delete(r.columns, id)
		}
	}
	r.time = to[r.time]
	if r.window != nil {
		w := *r.window
		w.start, w.end = to[w.start], to[w.end]
		w.last = to[w.last]
		r.window = &w
	}
	r.unique = each(r.unique, func(key []string) []string { return each(key, func(name string) string { return to[name] }) })
}

// A namer hands out names that differ from each other.
type namer map[string]bool

func namerBeside(taken ...string) namer {
	n := namer{}
	for _, name := range taken {
		n[name] = true
	}
	return n
}

// take returns name, or else name_2 and so on.
func (n namer) take(name string) string {
	free := name
	for i := 2; n[free]; i++ {
		free = name + "_" + strconv.Itoa(i)
	}
	n[free] = true
	return free
}

// addedColumns collects the computed columns of one part. Each is named by a hash of its code, so that state
// further down never holds the values of another expression under the same name.
type addedColumns struct {
	namer
	byCode  map[string]string
	entries Mapping
}

// newColumns returns the collection for a part that reads r.
func newColumns(r *rows) *addedColumns {
	names := r.names()
	a := &addedColumns{namer: namerBeside(names...), byCode: map[string]string{}}
	for _, name := range names {
		a.byCode[translate.Name(name)] = name
	}
	if w := r.window; w != nil && w.pending != nil {
		for _, name := range w.names() {
			a.take(name)
		}
	}
	return a
}

// hold returns a column with a value: one of the input, or a new one.
func (a *addedColumns) hold(v translate.Value) column { return a.holdAs("value", v) }

func (a *addedColumns) holdAs(kind string, v translate.Value) column {
	if a.byCode[v.Code] == "" {
		a.byCode[v.Code] = a.add(word(kind)+"_"+digest(v.Code), v.Text)
	}
	v.Type.Untyped = false
	return column{name: a.byCode[v.Code], typ: v.Type}
}

// add adds a column, and returns the name that it got.
func (a *addedColumns) add(name string, value translate.Text) string {
	name = a.take(name)
	a.entries = append(a.entries, Entry{name, value})
	return name
}

// flush returns the columns that were added since the last call, by name.
func (a *addedColumns) flush() Mapping {
	entries := a.entries
	a.entries = nil
	slices.SortFunc(entries, func(x, y Entry) int { return strings.Compare(x.Key, y.Key) })
	return entries
}
