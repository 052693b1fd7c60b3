package dsl

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/operators/spec"
)

// A source of many tables has no columns that a file could know, so only sinks that copy tables read it. Operators
// read one of its tables through a source with `from`, which is an ordinary source with the same connection.

// selectionKeys are the options by which a source chooses many tables.
var selectionKeys = []string{"tables", "exclude", "columns", "exclude_columns"}

const namePattern = "(\"(?:[^\"]|\"\")+\"|`(?:[^`]|``)+`|[^.\"`]+)"

// tableReference matches SOURCE.[schema.]table.
var tableReference = regexp.MustCompile(`^([^.]+)\.(?:` + namePattern + `\.)?` + namePattern + `$`)

// tableRef is a table of a source of many, as `from` names it.
type tableRef struct {
	source, schema, table string // without quotes; the schema can be ""
	pos                   spec.Pos
}

// parseTableRef returns nil if the reference has another form.
func parseTableRef(ref reference) *tableRef {
	m := tableReference.FindStringSubmatch(ref.text)
	if m == nil {
		return nil
	}
	return &tableRef{m[1], unquoteName(m[2]), unquoteName(m[3]), ref.pos}
}

func unquoteName(name string) string {
	if name == "" || name[0] != '"' && name[0] != '`' {
		return name
	}
	quote := name[:1]
	return strings.ReplaceAll(name[1:len(name)-1], quote+quote, quote)
}

func (n *Node) hasManyTables() bool { return n != nil && dbcopy.OriginOf(n.Source) != nil }

// inherits reports whether a definition is that of a source with `from`.
func inherits(k Kind, t *tree) bool { return k == Source && t.get("from") != nil }

// inherit returns the definition that a source with `from` stands for, or nil after an error.
func (r *reader) inherit(d *draft, t *tree) *tree {
	from := t.get("from")
	d.tableOf = parseTableRef(reference{from.text, from.pos})
	var parent *draft
	if d.tableOf != nil {
		parent = r.byName[d.tableOf.source]
	}
	if parent != nil && parent.broken {
		return nil
	}
	if parent == nil || !parent.Config.Values["tables"].Set {
		r.errorf(from.pos, "table-source", "a source's from must name one table of a source that has `tables`, as in shop.orders").Hint =
			"to read another component's rows, put " + d.Name + " under operators"
		return nil
	}
	_, name, _ := strings.Cut(from.text, ".")
	table := &tree{shape: isScalar, pos: from.pos, text: name, locate: from.locate}
	options := parent.options.without(selectionKeys...)
	options.entries = append(options.entries, member{"table", from.pos, table})
	if own := t.get(parent.Verb); own != nil {
		r.addOptions(options, own, parent)
	}
	whole := t.without("from", parent.Verb)
	whole.entries = append(whole.entries, member{parent.Verb, from.pos, options})
	return whole
}

// addOptions adds the own options of a source with `from` to the inherited ones.
func (r *reader) addOptions(options, own *tree, parent *draft) {
	if own.shape != isMapping {
		r.errorf(own.pos, "type", "%s takes a mapping, not %s", parent.Verb, own.shape)
	}
	for _, m := range own.entries {
		if options.get(m.key) != nil || slices.Contains(selectionKeys, m.key) {
			r.errorf(m.pos, "table-source", "a source with from cannot set %s, which follows from %s", m.key, parent.Name).Hint = "remove either key"
		} else {
			options.entries = append(options.entries, m)
		}
	}
}

// checkInherited refuses a source with `from` that reads what its parent leaves out.
func (r *reader) checkInherited(d *draft) {
	ref := d.tableOf
	origin := dbcopy.OriginOf(r.byName[ref.source].Source)
	if origin == nil {
		return // it was not planned
	}
	schema, table := ref.schema, ref.table
	if !origin.Copies(schema, table, "") { // a server can fold the case
		schema, table = strings.ToLower(schema), strings.ToLower(table)
	}
	hint := fmt.Sprintf("change the patterns of %s, or give %s a connection of its own in place of from", ref.source, d.Name)
	if !origin.Copies(schema, table, "") {
		r.errorf(ref.pos, "table-source", "%s leaves out the table %s", ref.source, dbcopy.Display(ref.table)).Hint = hint
		return
	}
	for _, column := range d.Source.Schema.Names() {
		if !origin.Copies(schema, table, column) {
			r.errorf(ref.pos, "table-source", "%s leaves out the column %s", ref.source, dbcopy.Display(ref.table, column)).Hint = hint
		}
	}
}

// checkManyTables refuses the keys that describe the rows of one table.
func (r *reader) checkManyTables(d *draft) {
	if d.schema != nil || d.table != nil || d.record.Set || d.EventTime != nil {
		r.errorf(d.Pos, "many-tables", "%s reads many tables, so it has no schema, table, record or event_time", d.Name).Hint = declareHint(d.Name + ".TABLE")
	}
}

// checkCopySink refuses a planned sink that reads a source of many tables, and cannot copy them.
func (r *reader) checkCopySink(d *draft) {
	i := slices.IndexFunc(d.Inputs[0], func(e Edge) bool { return e.Port == "" && e.From.hasManyTables() })
	if i < 0 {
		return
	}
	source := d.Inputs[0][i].From.Name
	switch {
	case len(d.Inputs[0]) > 1:
		r.errorf(d.fromPos, "many-tables", "%s has many tables, and cannot be merged with another input", source).Hint = "give each input a sink of its own"
	case d.Sink.Outbox == nil || !dbcopy.WritesTables(d.Sink) || !d.Sink.Outbox.Atomic || d.Key != nil:
		r.errorf(d.fromPos, "many-tables", "%s has many tables, but %s writes only one", source, d.Name).Hint =
			"use a sink with `tables`, or a topic with {table} in its name, and no key; or " + declareHint(source+".TABLE")
	}
}

func declareHint(from string) string {
	return fmt.Sprintf("read one table through a source such as `NAME: {from: %s, schema: {id: int64}, table: id}`", from)
}

// unknownPort is a reference to a side output that a source lacks.
type unknownPort struct {
	reference
	reader *draft
}

// allColumns matches what makes a query use columns that it does not name.
var allColumns = regexp.MustCompile(`(?i)(select|distinct|all|[,.])\s*\*|\bnatural\b`)

// mayUse goes by the text of the queries that read a table, since they cannot be planned without its columns.
func (r *reader) mayUse(table *tableRef, column string) bool {
	named := regexp.MustCompile(`(?i)(^|\W)` + regexp.QuoteMeta(strings.ReplaceAll(column, `"`, `""`)) + `(\W|$)`)
	for _, port := range r.unknownPorts {
		if other := parseTableRef(port.reference); other == nil || other.table != table.table {
			continue
		}
		if query := port.reader.Config.Values["query"].Text; !port.reader.isQuery() || allColumns.MatchString(query) || named.MatchString(query) {
			return true
		}
	}
	return false
}

// explainUndeclared rewords the errors about side outputs that have turned out to mean tables.
func (r *reader) explainUndeclared() (all []dbcopy.Undeclared) {
	for e, written := range r.unknownPorts {
		ref := parseTableRef(written.reference)
		if ref == nil || !r.byName[ref.source].hasManyTables() {
			continue
		}
		source, from := r.byName[ref.source], r.hidden.hide(written.text, minRedactedLen)
		e.Rule, e.Msg = "many-tables", "the columns of "+from+" are not declared"
		e.Hint = declareHint(from) + "; `millrace lint --connect` prints that line"
		all = append(all, dbcopy.Undeclared{Error: e, Origin: dbcopy.OriginOf(source.Source), Verb: source.Verb, From: from, Schema: ref.schema, Table: ref.table,
			MayUse: func(column string) bool { return r.mayUse(ref, column) }})
	}
	return all
}

// dropUnreadParents removes the sources of many tables that only lend their connection.
func (r *reader) dropUnreadParents() {
	read, lends := readPorts(r.drafts), map[*draft]bool{}
	for _, d := range r.drafts {
		if d.tableOf != nil {
			lends[r.byName[d.tableOf.source]] = true
		}
	}
	r.drafts = slices.DeleteFunc(r.drafts, func(d *draft) bool {
		return lends[d] && !read[Edge{From: d.Node}] && !read[Edge{From: d.Node, Port: errorsPort}]
	})
}

// describeTables returns the patterns of a source of many tables, or the template of its sink.
func describeTables(g *Graph, n *Node) string {
	if n.Kind == Sink {
		return g.show(n.Sink.Target)
	}
	var parts []string
	for _, key := range selectionKeys {
		if v := n.Config.Values[key]; v.Set {
			parts = append(parts, key+" "+strings.Join(texts(v.Names), ", "))
		}
	}
	return g.show(strings.TrimPrefix(strings.Join(parts, "; "), "tables "))
}
