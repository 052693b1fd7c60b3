package sql

import (
	"slices"
	"strconv"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/operators/columnar"
)

// A join pairs the rows of two nodes that satisfy its terms.
type join struct {
	header
	kind        string // as the verb's keep, but never right
	left, right node
	terms       []*expr
	asOf        *expr
	ofSubquery  bool
	bridge      *header // see noteOrder
	wanted      columns
}

func (b *binder) join(at syntax.Span, kind string, left, right node, terms []*expr) *join {
	j := &join{header: b.above(left, at, nil), kind: kind, left: left, right: right, terms: terms}
	if !j.onlyFilters() {
		j.has = j.has.and(right.head().has)
	}
	return j
}

func (j *join) onlyFilters() bool { return j.kind == "matched" || j.kind == "unmatched" }

// push moves no term of WHERE into a side that gets nulls, and no term of ON into a side that is kept.
func (j *join) push(terms []*expr) node {
	left, right := j.left.head().has, j.right.head().has
	if j.ofSubquery && slices.ContainsFunc(terms, func(term *expr) bool { return nullWith(term, right) }) {
		j.kind = "inner"
	}
	on := j.terms
	if j.kind == "inner" {
		on, terms = nil, slices.Concat(on, terms)
	}
	toLeft, toRight := onlyNoRows(terms), onlyNoRows(terms)
	var above []*expr
	j.terms = nil
	for _, term := range on {
		if j.kind != "full" && right.cover(term) {
			toRight = append(toRight, term)
		} else {
			j.terms = append(j.terms, term)
		}
	}
	for _, term := range terms {
		switch {
		case j.kind == "full", j.asOf != nil && readsClock(term):
			above = append(above, term)
		case left.cover(term):
			toLeft = append(toLeft, term)
		case j.kind == "inner" && right.cover(term):
			toRight = append(toRight, term)
		case j.kind == "inner" && !readsClock(term):
			j.terms = append(j.terms, term)
		default:
			above = append(above, term)
		}
	}
	j.left = j.left.push(toLeft)
	j.right = j.right.push(toRight)
	return filtered(j, above)
}

func (j *join) require(wanted columns) {
	j.wanted = wanted
	all := wanted.and(needs(j.terms...))
	if j.asOf != nil {
		all = all.and(reads(j.asOf))
	}
	j.left.require(all)
	j.right.require(all)
}

func (j *join) emit(e *emitter) *rows {
	var left *rows
	if j.asOf != nil {
		left = e.rowsFor(j.left, j.terms)
	} else {
		left = e.rowsOf(j.left)
	}
	right := e.rowsOf(j.right)
	keys, others := j.keys(e, left, right)
	timing := j.timing(e, left, right, keys)
	if timing == nil {
		j.noteOrder(e, left, right, keys)
	}

	wanted := j.wanted.and(reads(others...))
	left, leftOn := j.prepare(e, 0, left, keys, wanted, timing == nil)
	right, rightOn := j.prepare(e, 1, right, keys, wanted, timing == nil)
	prefix := freePrefix(j.right.head().label, left, right)
	pairs := pairUp(left, right, leftOn, rightOn, prefix)

	config := Mapping{{"on", Mapping{{"left", list(leftOn)}, {"right", list(rightOn)}}}, {"prefix", text(prefix)}, {"keep", text(j.kind)}}
	if keys == nil {
		config[0].Value = List{}
	}
	switch {
	case others != nil:
		config = append(config, Entry{"where", must(e.env(pairs).Condition(chain("and", others))).Text})
	case j.kind == "full": // without a condition, null keys would match
		config = append(config, Entry{"where", text("true")})
	}
	switch {
	case timing != nil:
		config = append(config, timing.config...)
	case left.isStream() || right.isStream():
		config = append(config, Entry{"regular", text("true")})
	}
	out := e.add(&j.header, left, "join_"+j.right.head().label, "join", config, right)
	j.checkAsOf(right, out)
	if j.onlyFilters() {
		return out
	}
	out.columns, out.unique = pairs.columns, nil
	out.prefixes = append(slices.Clone(left.prefixes), prefix)
	if timing != nil {
		out.time, out.window = timing.time, timing.window
	}
	return out
}

// prepare returns one side with the columns of on, and their names. If the side is stored for good, it has no others than the wanted ones.
func (j *join) prepare(e *emitter, side int, r *rows, keys []joinKey, wanted columns, stored bool) (*rows, []string) {
	h := j.header
	h.label = []node{j.left, j.right}[side].head().label
	r = r.clone()
	added := newColumns(r)
	var on []string
	for _, k := range keys {
		name := added.hold(k.values[side]).name
		if slices.Contains(on, name) || name == rowID && r.isStream() {
			name = added.add(name, k.values[side].Text)
		} else if j.loses(side, k) && slices.Contains(r.namesOf(wanted), name) {
			r.move(name, added.add(name, read(name)))
		}
		on = append(on, name)
	}
	r = e.set(&h, r, added)
	// The verb itself leaves out the unread columns of a table, and can refill them after an edit.
	if r.hasKey() || r.isStream() && !stored {
		return r, on
	}
	keep := append(r.namesOf(wanted), on...)
	if !r.isStream() {
		return e.numbered(&h, e.narrow(&h, r, keep), "this join"), on
	}
	instead := "join a table FOR SYSTEM_TIME AS OF the stream's event time, or bound the event times of two streams, as in b.at BETWEEN a.at AND a.at + INTERVAL '1 hour'"
	if r.EventTime && r.time == "" {
		instead = "no column holds its event time, as after another join of streams, so join a table FOR SYSTEM_TIME AS OF proctime(), or find a sequence of events with the operator match"
	}
	e.permitStoring(j.at, r, "this join", instead+r.arrivalHint())
	return e.narrow(&h, r, keep, rowID), on
}

// loses reports whether the result's one column for a key can differ from that of a side.
func (j *join) loses(side int, k joinKey) bool {
	return j.kind == "full" || side == 1 && (j.kind == "left" || !k.sameType())
}

// move records that a column is now read under another name.
func (r *rows) move(from, to string) {
	for id, c := range r.columns {
		if c.name == from {
			c.name = to
			r.columns[id] = c
		}
	}
}

// freePrefix returns the prefix of the right columns. All get one, so that their names do not depend on what else is read.
func freePrefix(label string, left, right *rows) string {
	taken := newColumns(left).namer
	names := append(right.names(), rowID, "join_side")
	prefix := label + separator
	collides := func(name string) bool { return taken[prefix+name] }
	for n := 2; slices.Contains(left.prefixes, prefix) || slices.ContainsFunc(names, collides); n++ {
		prefix = label + "_" + strconv.Itoa(n) + separator
	}
	return prefix
}

// pairUp describes a pair of rows as the verb names it.
func pairUp(left, right *rows, leftOn, rightOn []string, prefix string) *rows {
	pairs := left.clone()
	for id, c := range right.columns {
		if i := slices.Index(rightOn, c.name); i >= 0 {
			c.name = leftOn[i]
		} else {
			c.name = prefix + c.name
		}
		pairs.columns[id] = c
	}
	all := slices.Clone(left.Schema.Columns)
	for _, c := range right.Schema.Columns {
		path := slices.Clone(c.Path())
		if len(path) == 0 {
			path = []string{c.Name}
		}
		path[0] = prefix + path[0]
		all = append(all, columnar.Member(c.Type, path...))
	}
	pairs.Schema = must(columnar.NewSchema(all...))
	return pairs
}
