package sql

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/contract/presence"
	"github.com/millrace/millrace/internal/contract/undeclared"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/translate"
	"github.com/millrace/millrace/operators/columnar"
)

// finish emits a query and its last part, which alone knows the names and the order of the result's columns.
func (e *emitter) finish(q relation, at syntax.Span, result *Result) {
	h := &header{at: at, label: "result"}
	r := e.rowsOf(q.plan)
	if !r.isStream() {
		r = e.identify(h, r, q, result)
	}

	if e.options.KeepsUndeclared {
		checkRecordFields(at, q.fields)
	}
	config, names := resultNames(q.fields)
	byCode := map[string]string{}
	for i, f := range q.fields {
		v := e.held(r, f.value)
		if e.options.Client {
			v = e.forClient(r, f.value, v)
			result.Columns = append(result.Columns, Column{f.name, v.Type.Postgres()})
		}
		if before, after := presence.Removal(v.Type.Type, v.Type.Object); before != "" {
			v.Text = v.Wrap(before, after)
		}
		config[i].Value = v.Text
		result.Classes.Note(config[i].Key, v.Type)
		byCode[v.Code] = config[i].Key
	}
	include := func(name string, value translate.Text) string {
		if byCode[value.Code] == "" {
			name = names.take(name)
			byCode[value.Code] = name
			config = append(config, Entry{name, value})
			if e.options.Prompt {
				result.Hidden = append(result.Hidden, name)
			}
		}
		return byCode[value.Code]
	}
	for _, name := range r.keyNames() {
		include(rowID, read(name))
	}
	for _, o := range q.order {
		key := must(e.env(r).Sortable(o.Expr))
		if key.Type.Local {
			key = e.held(r, o.Expr)
		}
		name := include("sort_key", key.Text)
		result.Order = append(result.Order, Order{Column: name, Desc: o.Desc, NullsFirst: o.NullsFirst})
	}
	must(e.host.Add(Part{Span: at, Name: e.options.Name, From: []string{r.Name}, Verb: "map", Config: config}))

	for _, name := range []string{"lateness", "emit", "expire"} {
		if !e.taken[name] && e.option(name) != nil {
			result.Unused = append(result.Unused, name)
		}
	}
}

// forClient returns the value v of x, as JSON if PostgreSQL has no other type for it.
func (e *emitter) forClient(r *rows, x *expr, v translate.Value) translate.Value {
	if v.Type.Kind != columnar.List || v.Type.Postgres().Array {
		return v
	}
	return e.value(r, call(x.Span, "to_jsonb", x))
}

// checkRecordFields refuses a repeated name in a result that keeps undeclared members, unless both are plain columns.
// The number that resultNames adds would let SELECT *, mask(email) AS email write the address beside its mask.
func checkRecordFields(at syntax.Span, fields []field) {
	if !slices.ContainsFunc(fields, keepsUndeclared) {
		return
	}
	seen := map[string]field{}
	for _, f := range fields {
		first, repeats := seen[f.name]
		seen[f.name] = f
		switch {
		case !repeats:
		case f.name == undeclared.Member:
			refuse(invalid(at, `the result has two columns "*"`).WithHint(`name one with AS; for the members of an object, write contact."*" AS "contact.*"`))
		case first.value.Kind != syntax.Column || f.value.Kind != syntax.Column:
			refuse(invalid(at, "the result has two columns %s, so the old value would leave beside the new one", f.name).
				WithHint(`list the declared columns in place of *, and add "*" for the undeclared ones`))
		}
	}
}

func keepsUndeclared(f field) bool {
	return f.name == undeclared.Member || strings.HasSuffix(f.name, "."+undeclared.Member)
}

// resultNames returns an entry for each field. A repeated name gets a number.
func resultNames(fields []field) (Mapping, namer) {
	names := namerBeside(each(fields, nameOf)...)
	seen := map[string]bool{}
	return each(fields, func(f field) Entry {
		if seen[f.name] {
			return Entry{Key: names.take(f.name)}
		}
		seen[f.name] = true
		return Entry{Key: f.name}
	}), names
}

// identify returns a table whose key the select list holds, or else one with row_id. The prompt hides any key.
func (e *emitter) identify(h *header, r *rows, q relation, result *Result) *rows {
	selected := each(valuesOf(q.fields), r.nameOf)
	lacking := func(key []string) []string {
		_, names := divide(key, func(name string) bool { return name != "" && slices.Contains(selected, name) })
		return names
	}
	missing := lacking(r.keyNames())
	if r.hasKey() && (missing == nil || e.options.Prompt) {
		return r
	}
	wanted := r.namesOf(reads(q.expressions()...))
	for _, key := range r.unique {
		if len(key) > 0 && lacking(key) == nil {
			return e.add(h, e.narrow(h, r, wanted), "key", "table", Mapping{{"key", list(sortedSet(key))}})
		}
	}
	if !e.options.Prompt {
		hint := "make all columns the key with SELECT DISTINCT, or with UNION in place of UNION ALL"
		for _, key := range append([][]string{r.keyNames()}, r.unique...) {
			if written := each(lacking(key), r.written); written != nil && !slices.Contains(written, "") {
				hint = "select " + strings.Join(written, " and ") + " too"
			}
		}
		result.note(syntax.Errorf(h.at, "sql-row-id", "the select list holds no key, so the result gets the column %s", rowID).WithHint("to avoid it, %s", hint))
	}
	return e.numbered(h, e.narrow(h, r, wanted), "the result")
}

// written returns the SQL for a column, or "" if the query cannot name it.
func (r *rows) written(name string) string {
	best := ""
	for _, c := range r.columns {
		if c.name == name {
			best = max(best, c.sql)
		}
	}
	return best
}
