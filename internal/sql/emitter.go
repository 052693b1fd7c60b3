package sql

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/translate"
)

const (
	separator     = "__" // in the names of parts
	maxNameLength = 64   // of an operator
	rowID         = "row_id"
)

// An emitter adds the parts of nodes to a pipeline.
type emitter struct {
	host      Host
	options   Options
	constants translate.Env

	parts  int
	named  map[string]int  // how many parts have each role
	taken  map[string]bool // the options that some part took
	oneRow *rows
}

// env returns the environment of expressions over r.
func (e *emitter) env(r *rows) guardedEnv {
	env := e.constants
	env.Schema = r.Schema
	env.Column = func(id int) (string, translate.Type) { return r.columns[id].name, r.columns[id].typ }
	env.Pieces = r.pieceNames
	return guardedEnv{env, r}
}

func (e *emitter) value(r *rows, x *expr) translate.Value { return must(e.env(r).Expr(x)) }

// held is like value, for a column that only expressions read by its value, or the client. A client's query can hold
// any local time in it. A pipeline's columns have no type for that.
func (e *emitter) held(r *rows, x *expr) translate.Value {
	if !e.options.Client {
		return e.value(r, x)
	}
	return must(e.env(r).Held(r.guarded(x)))
}

// add adds a part that reads r and any others. The result has r's columns, and the caller can modify it.
func (e *emitter) add(h *header, r *rows, role, verb string, config Value, others ...*rows) *rows {
	return e.addPart(h, r, role, Part{Verb: verb, Config: config, ID: partID(h.scope+role, config)}, others...)
}

func partID(role string, settings Value) string { return digest(role + codeOf(settings)) }

// addPart is add for a part that has only its settings.
func (e *emitter) addPart(h *header, r *rows, role string, p Part, others ...*rows) *rows {
	e.parts++
	if e.parts >= maxParts {
		tooManyParts(h.at)
	}
	p.From = append([]string{r.Name}, each(others, func(r *rows) string { return r.Name })...)
	out := r.clone()
	role = h.scope + role
	e.named[role]++
	p.Span, p.Name = h.at, partName(e.options.Name, role, e.named[role])
	if e.options.Was != "" {
		p.Was = partName(e.options.Was, role, e.named[role])
	}
	out.Output = must(e.host.Add(p))
	out.grows = !out.isStream() && (r.isEndless() || slices.ContainsFunc(others, (*rows).isEndless))
	if !out.isTimed() {
		out.time, out.window = "", nil
	}
	return out
}

// partName returns the name of the nth part of a role in a query, counted from 1.
func partName(query, role string, n int) string {
	name := query + separator + role
	// All parts of a role are shortened alike, whatever their number.
	if room := maxNameLength - len(separator+strconv.Itoa(maxParts)); len(name) > room {
		hash := digest(name)
		name = name[:room-len(hash)] + hash
	}
	if n > 1 {
		return name + separator + strconv.Itoa(n)
	}
	return name
}

// set adds columns to r.
func (e *emitter) set(h *header, r *rows, added *addedColumns) *rows {
	if added.entries == nil {
		return r.clone()
	}
	return e.add(h, r, "set_"+h.label, "set", added.flush())
}

// narrow keeps only some columns of r, for a part that stores them all and that adds the reserved ones.
func (e *emitter) narrow(h *header, r *rows, keep []string, reserved ...string) *rows {
	keep = sortedSet(keep)
	names := namerBeside(slices.Concat(keep, reserved)...)
	to := map[string]string{}
	var config Mapping
	for _, name := range keep {
		to[name] = name
		if slices.Contains(reserved, name) {
			to[name] = names.take(name)
		}
		config = append(config, Entry{to[name], read(name)})
	}
	out := e.add(h, r, "columns_"+h.label, "map", atLeastOne(config))
	out.rename(to)
	return out
}

// atLeastOne returns the columns of a map, which needs one even if rows are only counted.
func atLeastOne(columns Mapping) Mapping {
	if columns == nil {
		return Mapping{{"present", text("true")}}
	}
	return columns
}

// numbered returns all rows of r as a table with a key. what names the clause that needs it.
func (e *emitter) numbered(h *header, r *rows, what string) *rows {
	e.permitStoring(h.at, r, what, "group or rank the stream first")
	return e.add(h, r, "rows_"+h.label, "table", Mapping{{rowID, text(newColumns(r).take(rowID))}})
}

// permitStoring refuses to keep every row of an endless stream unasked.
func (e *emitter) permitStoring(at syntax.Span, r *rows, what, instead string) {
	if r.isStream() && !r.Bounded && !e.options.KeepRows {
		refuse(syntax.Errorf(at, "sql-keep-rows", "%s would store every row of an endless stream", what).WithHint("%s; or set keep_rows: true beside query", instead))
	}
}

// option returns the entry for lateness, emit or expire, or nothing if it is not set.
func (e *emitter) option(name string) Mapping {
	value := map[string]translate.Text{"lateness": e.options.Lateness, "emit": e.options.Emit, "expire": e.options.Expire}[name]
	if value.Code == "" {
		return nil
	}
	e.taken[name] = true
	return Mapping{{name, value}}
}

func text(code string) translate.Text { return translate.Text{Code: code} }

// derived returns a setting that was computed from some expressions, which can have variables.
func derived(code string, from ...*expr) translate.Text {
	t := text(code)
	if len(from) == 1 {
		t.Origins = []translate.Origin{{To: utf8.RuneCountInString(code), SQL: from[0].Span}}
		if from[0].Kind == syntax.Number && from[0].Text == code {
			t.Shown = from[0].Shown
			return t
		}
	}
	t.Derived = slices.ContainsFunc(from, func(x *expr) bool { return find(x, func(x *expr) bool { return x.Shown != "" }) != nil })
	return t
}

// read returns the expression that reads a column.
func read(name string) translate.Text { return text(translate.Name(name)) }

func list(names []string) List {
	return append(List{}, each(names, func(name string) Value { return text(name) })...)
}

// byEntry returns the setting by, or nothing if there are no keys.
func byEntry(names []string) Mapping {
	if len(names) == 0 {
		return nil
	}
	return Mapping{{"by", list(sortedSet(names))}}
}

func sortedSet(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

func digest(s string) string {
	sum := sha256.Sum256([]byte(s))
	return hex.EncodeToString(sum[:4])
}

var notInWord = regexp.MustCompile(`[^a-z0-9]+`)

// word returns a name as it can stand in that of a part or a column.
func word(name string) string {
	w := cmp.Or(strings.Trim(notInWord.ReplaceAllString(strings.ToLower(name), "_"), "_"), digest(name))
	if w[0] <= '9' {
		return "t" + w
	}
	return w
}
