package mysql

import (
	"fmt"
	"hash/crc64"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/internal/db/binlog"
	"github.com/millrace/millrace/internal/db/mysqlconn"
)

var actions = map[mysqlconn.Action]dbcopy.Action{mysqlconn.Cascade: dbcopy.Follow, mysqlconn.SetNull: dbcopy.SetNull}

// route is the way on which the deletes of one table, or the updates of its keys, cascade to the tables of a source.
type route struct {
	source  *source
	parent  mysqlconn.Name
	op      binlog.Op
	hops    []hop
	members map[mysqlconn.Name]*member // all of the source
	reached []*member
	inexact map[mysqlconn.Name]bool // the tables in which no sink can repeat it
	columns []mysqlconn.Column      // of the parent, that the first hops refer to

	logged
}

// hop is a foreign key on a route, with only the action that applies there.
type hop struct {
	reference
	deep bool // it starts from rows that another hop has changed
}

// routesTo returns the routes to the members of one source.
func routesTo(s *source, members []*member) (routes []*route) {
	var names []mysqlconn.Name
	c, byName := members[0].facts.catalog, map[mysqlconn.Name]*member{}
	for _, m := range members {
		if m.copied == nil || m.copied.Comparison == 0 {
			names, byName[c.fold(m.Table)] = append(names, m.Table), m
		}
	}
	children := map[mysqlconn.Name][]reference{}
	for _, r := range c.references(names...) {
		children[r.Parent] = append(children[r.Parent], r)
	}
	for parent := range children {
		for _, op := range []binlog.Op{binlog.Delete, binlog.Update} {
			r := &route{source: s, parent: parent, op: op, members: byName}
			r.walk(children, parent, op == binlog.Delete, nil, false)
			r.complete(c.get(parent).table)
			if r.reached != nil {
				routes = append(routes, r)
			}
		}
	}
	return routes
}

// walk adds the hops that follow when rows of a table are deleted, or else updated in some columns.
func (r *route) walk(children map[mysqlconn.Name][]reference, table mysqlconn.Name, deleted bool, updated []string, deep bool) {
	for _, k := range children[table] {
		switch {
		case deleted:
			k.OnUpdate = ""
		case k.child == table, r.op == binlog.Update && k.child == r.parent: // InnoDB refuses to update a table twice
			continue
		case deep && !slices.ContainsFunc(k.ParentColumns, func(name string) bool { return hasName(updated, name) }):
			continue
		default:
			k.OnDelete = ""
		}
		same := func(h hop) bool {
			return h.child == k.child && h.Name == k.Name && h.OnDelete == k.OnDelete && h.deep == deep
		}
		if k.OnDelete+k.OnUpdate != "" && !slices.ContainsFunc(r.hops, same) {
			r.hops = append(r.hops, hop{k, deep})
			r.walk(children, k.child, k.OnDelete == mysqlconn.Cascade, k.Columns, true)
		}
	}
}

// complete derives the other fields from the hops. The parent is nil if it does not exist.
func (r *route) complete(parent *mysqlconn.Table) {
	columns := map[string]mysqlconn.Column{}
	for _, h := range r.hops {
		if m := r.members[h.child]; m != nil && !slices.Contains(r.reached, m) {
			r.reached = append(r.reached, m)
		}
		for _, name := range h.ParentColumns {
			if !h.deep && parent != nil && parent.Column(name) != nil {
				columns[strings.ToLower(name)] = *parent.Column(name)
			}
		}
	}
	r.columns = slices.Collect(maps.Values(columns))
	r.inexact = r.below(func(h hop) bool { return !r.repeatable(h) })
}

// below returns the tables that some hops lead to, directly or through others.
func (r *route) below(is func(hop) bool) (tables map[mysqlconn.Name]bool) {
	tables = map[mysqlconn.Name]bool{}
	for size := -1; size < len(tables); {
		size = len(tables)
		for _, h := range r.hops {
			if h.deep && tables[h.Parent] || is(h) {
				tables[h.child] = true
			}
		}
	}
	return tables
}

func anyHop(hop) bool { return true }

// skips reports whether all that the route reaches have read the transaction.
func (r *route) skips() bool {
	return !slices.ContainsFunc(r.reached, func(m *member) bool { return !m.skips })
}

// repeatable reports whether the sinks would change the same rows as the server, in the same way.
func (r *route) repeatable(h hop) bool {
	parent, child := r.members[h.Parent], r.members[h.child]
	if r.source.database == nil || parent == nil || child == nil || !dbcopy.LinkOf(r.source.env).OnlySQL {
		return false
	}
	virtual := func(c mysqlconn.Column) bool { return c.Generated }
	if h.OnDelete != mysqlconn.Cascade && (child.key == nil || slices.ContainsFunc(child.columns, virtual)) {
		return false
	}
	for i := range h.Columns {
		p, c := parent.columnIndex(h.ParentColumns[i]), child.columnIndex(h.Columns[i])
		if p < 0 || c < 0 {
			return false
		}
		if _, ok := equalityOf(parent.columns[p], child.columns[c]); !ok {
			return false
		}
	}
	return true
}

// plainCollation matches those in which a printable ASCII character equals no other, apart from its case. Those of
// most languages are left out: in Turkish i is not I, and in Danish aa is one letter.
var plainCollation = regexp.MustCompile(`_bin$|^(ascii|latin1|utf8(mb[34])?)_(general|unicode|unicode_520|0900|uca1400)(_nopad)?(_a[is])?_c[is]$|^latin1_swedish(_nopad)?_ci$`)

// equalityOf returns when the server takes values of two columns for equal, if their copies can tell.
func equalityOf(a, b mysqlconn.Column) (_ dbcopy.Equality, ok bool) {
	isText := func(c mysqlconn.Column) bool { return c.Kind == mysqlconn.Char || c.Kind == mysqlconn.Text }
	if isText(a) && isText(b) {
		// Most collations ignore trailing spaces, which a CHAR does not have.
		switch pads := !strings.Contains(a.Collation, "_nopad_") && !strings.Contains(a.Collation, "_0900_"); {
		case !plainCollation.MatchString(a.Collation):
			return 0, false
		case strings.HasSuffix(a.Collation, "_ci"):
			return dbcopy.Caseless, true
		case strings.HasSuffix(a.Collation, "_bin") && a.Kind == b.Kind && pads == (a.Kind == mysqlconn.Char):
			return dbcopy.Exact, true
		}
		return dbcopy.Collated, true
	}
	switch a.Kind {
	case mysqlconn.Int, mysqlconn.Decimal, mysqlconn.Year, mysqlconn.Binary, mysqlconn.Blob, mysqlconn.UUID, mysqlconn.Enum:
		return dbcopy.Exact, a.Continues(b.Type) && b.Continues(a.Type) && slices.Equal(a.Labels, b.Labels)
	}
	return 0, false
}

// foreignKeys returns some repeatable hops as sinks take them.
func (r *route) foreignKeys(hops []int) (keys []dbcopy.ForeignKey) {
	indexes := map[[2]string]int{}
	for _, i := range hops {
		h := r.hops[i]
		id := [2]string{h.child.SQL(), h.Name}
		if _, ok := indexes[id]; !ok {
			indexes[id] = len(keys)
			keys = append(keys, r.foreignKey(h))
		}
		k := &keys[indexes[id]]
		k.OnDelete, k.OnUpdate = max(k.OnDelete, actions[h.OnDelete]), max(k.OnUpdate, actions[h.OnUpdate])
	}
	return keys
}

// foreignKey returns one without its actions.
func (r *route) foreignKey(h hop) dbcopy.ForeignKey {
	parent, child := r.members[h.Parent], r.members[h.child]
	key := dbcopy.ForeignKey{Parent: parent.copied.Table, Child: child.copied.Table, Equalities: map[int]dbcopy.Equality{},
		ParentColumns: parent.columnIndexes(h.ParentColumns), ChildColumns: child.columnIndexes(h.Columns)}
	for n, i := range key.ChildColumns {
		if equality, _ := equalityOf(parent.columns[key.ParentColumns[n]], child.columns[i]); equality != dbcopy.Exact {
			key.Equalities[n] = equality
		}
	}
	return key
}

// digest returns a short text for descriptions of foreign keys in any order, or "" for none.
func digest(keys []string) string {
	if len(keys) == 0 {
		return ""
	}
	slices.Sort(keys)
	return fmt.Sprintf("%x", crc64.Checksum([]byte(strings.Join(keys, "\n")), crc64.MakeTable(crc64.ECMA)))
}
