package dsl

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/translate"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// A draft is a node under construction, before names are resolved and schemas are known.
type draft struct {
	*Node
	from    map[string][]reference // by input; "" is the only input of most verbs
	fromPos spec.Pos
	verbPos spec.Pos
	options *tree     // the verb's value
	tableOf *tableRef // of a source with `from`
	format  *tree
	schema  *columnar.Schema // as declared; nil if it is not
	record  spec.Value       // as declared
	table   *tree            // a source's `table` value; nil for a stream
	tableOp *draft           // a table source's implicit table operator
	own     *Policy          // the node's own on_error
	ownPos  spec.Pos
	broken  bool // it or an upstream node has an error, so it is not planned
	decided bool // lateness is already decided for its output
	late    bool // its rows come from a `.late` port
	time    exactTime
	classes translate.Classes
	before  []*draft // of an sql operator: its other parts, until insertParts

	maxAgePos     spec.Pos
	correction    correction
	statesHistory bool // its `table` has `history`, true or false
}

// reference is a name in `from`.
type reference struct {
	text string
	pos  spec.Pos
}

var nodeName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_-]*$`)

const (
	maxNameLength = 64
	errorsName    = "errors"
	latePort      = "late"
	errorsPort    = "errors"
)

// section reads the nodes of one kind, continuing past errors.
func (r *reader) section(k Kind, t *tree) {
	what := k.String() + "s"
	switch {
	case t == nil:
	case t.shape != isMapping && t.shape != isNull:
		r.errorf(t.pos, "type", "%s takes a mapping from names to %s, not %s", what, what, t.shape)
	case len(t.entries) == 0 && k != Operator:
		r.errorf(t.pos, "missing-key", "%s is empty; a pipeline needs at least one %s", what, k)
	default:
		for _, heirs := range []bool{false, true} { // they need the others
			for _, m := range t.entries {
				if inherits(k, m.value) == heirs {
					r.node(k, m)
				}
			}
		}
	}
}

// node reads one node: the common keys of its kind and exactly one verb.
func (r *reader) node(k Kind, m member) {
	before := r.count
	d := &draft{Node: &Node{Name: m.key, Kind: k, Pos: m.pos}, fromPos: m.pos, verbPos: m.pos}
	r.checkName(d)
	t := m.value
	t.unordered = true
	if inherits(k, t) {
		t = r.inherit(d, t)
	}
	switch {
	case t == nil:
	case t.shape != isMapping:
		r.errorf(t.pos, "type", "%s takes a mapping with its type as a key, not %s", m.key, t.shape).Hint = r.verbHint(k)
	default:
		r.nodeKeys(d, t)
	}
	d.broken = r.count != before || t == nil || t.bad
	r.drafts = append(r.drafts, d)
	if d.table != nil {
		r.sourceTable(d)
	}
	switch {
	case k == Sink:
		r.sinks[m.key] = d
	case r.byName[m.key] == nil:
		r.byName[m.key] = d
	}
}

func (r *reader) checkName(d *draft) {
	switch {
	case !nodeName.MatchString(d.Name) || len(d.Name) > maxNameLength:
		r.errorf(d.Pos, "name", "%q is not a valid name", d.Name).Hint =
			fmt.Sprintf("use letters, digits, _ and -, at most %d, beginning with a letter", maxNameLength)
	case d.Kind != Sink && d.Name == errorsName:
		r.errorf(d.Pos, "name", "errors is the name of the pipeline's error output").Hint = "choose another name"
	case d.Kind == Operator && r.byName[d.Name] != nil:
		r.errorf(d.Pos, "name", "%s is already a source; sources and operators share one namespace", d.Name)
	}
}

// nodeKeys divides a node's keys into common ones and the verb.
func (r *reader) nodeKeys(d *draft, t *tree) {
	common := commonFor(d.Kind)
	names := fieldNames(common)
	var verb *member
	for i, m := range t.entries {
		if slices.Contains(names, m.key) {
			continue
		}
		if _, known := r.catalog.verb(d.Kind, m.key); !known {
			r.unknownKey(d, t, m, names)
			continue
		}
		if verb != nil {
			r.errorf(m.pos, "one-verb", "%s has two types, %s and %s", d.Name, verb.key, m.key).Hint = "give each type a component of its own"
			continue
		}
		verb = &t.entries[i]
	}
	if verb != nil && r.catalog.isSQL(d.Kind, verb.key) {
		d.query = &query{name: d.Name}
		common = slices.DeleteFunc(common, func(f spec.Field) bool { return f.Name == "from" })
	}
	r.common(d, common, t)
	if verb == nil {
		if !slices.ContainsFunc(t.entries, func(m member) bool { return !slices.Contains(names, m.key) }) {
			r.errorf(d.Pos, "one-verb", "%s has no key that names its type", d.Name).Hint = r.verbHint(d.Kind)
		}
		d.broken = true
		return
	}
	d.Verb, d.verbPos = verb.key, verb.pos
	d.options = verb.value
	v, _ := r.catalog.verb(d.Kind, verb.key)
	before := r.count
	if d.query != nil {
		r.quoteArguments(queryText(verb.value), syntax.Escaper)
	}
	d.Config = r.config(v.fields, verb.value, verb.pos, verb.key)
	if d.query != nil && r.count == before && !verb.value.bad {
		r.parseQuery(d, t)
	}
	r.readFormat(d, v)
}

// unknownKey explains a key of the node t that is neither common nor a verb here.
func (r *reader) unknownKey(d *draft, t *tree, m member, common []string) {
	for _, other := range t.entries {
		v, _ := r.catalog.verb(d.Kind, other.key)
		primary := primaryField(v.fields)
		if primary != nil && !takesUserMap(v.fields) && slices.Contains(fieldNames(v.fields), m.key) {
			r.errorf(m.pos, "unknown-key", "%s belongs under %s", m.key, other.key).Hint =
				fmt.Sprintf("write %s: {%s: ..., %s: ...}", other.key, primary.Name, m.key)
			return
		}
	}
	for k := Source; k <= Sink; k++ {
		if _, ok := r.catalog.verb(k, m.key); ok {
			r.errorf(m.pos, "unknown-key", "%s is %s type, not %s type", m.key, article(k), article(d.Kind)).Hint = fmt.Sprintf("put it under %ss", k)
			return
		}
	}
	for _, c := range commonFields {
		if c.Name == m.key {
			r.errorf(m.pos, "unknown-key", "%s has no %q", article(d.Kind), m.key).Hint = "its keys are " + strings.Join(common, ", ") + " and one that names its type"
			return
		}
	}
	known := append(slices.Clone(common), r.catalog.verbs(d.Kind)...)
	e := r.errorf(m.pos, "unknown-key", "%q is neither %s type nor a key of %[2]s", m.key, article(d.Kind))
	e.Hint = r.verbHint(d.Kind)
	if spec.Nearest(m.key, known) != "" {
		e.Hint = spec.DidYouMean(m.key, known)
	}
	e.Hint = cmp.Or(borrowedKeyHint(m.key, known), e.Hint)
}

// article returns the kind's name with "a" or "an".
func article(k Kind) string {
	if k == Operator {
		return "an operator"
	}
	return "a " + k.String()
}

func (r *reader) verbHint(k Kind) string {
	if verbs := r.catalog.verbs(k); len(verbs) > 0 {
		return "use one of the keys " + strings.Join(verbs, ", ")
	}
	return "this program has registered no " + k.String() + "s; " + importHint(k)
}

func importHint(k Kind) string {
	packages := `connectors/builtin"`
	if k == Operator {
		packages = `operators/builtin"`
	}
	return `add import _ "github.com/millrace/millrace/` + packages
}

// common reads the keys that do not belong to the verb.
func (r *reader) common(d *draft, fields []spec.Field, t *tree) {
	for _, field := range fields {
		value := t.get(field.Name)
		if value == nil || value.shape == isNull {
			if field.Required {
				r.errorf(d.Pos, "missing-key", "%s needs %q", d.Name, field.Name).Hint = exampleHint(field)
			}
			continue
		}
		if field.Name == "format" {
			d.format = value
			continue
		}
		before := r.count
		v := r.value(field, value, field.Name)
		if r.count != before {
			continue
		}
		r.commonValue(d, field.Name, value, v)
	}
}

// commonValue stores the value of one common key.
func (r *reader) commonValue(d *draft, name string, t *tree, v spec.Value) {
	switch name {
	case "from":
		d.fromPos = t.pos
		d.from = r.references(t)
	case "schema":
		d.schema = r.declaredSchema(v)
	case "record":
		d.record = v
	case "table":
		d.table, d.History = t, v.Sub.Get("history").Bool
		d.statesHistory = v.Sub.Get("history").Set
	case "event_time":
		d.TableWait = tableWait(*v.Sub)
		if d.table == nil || !onlyWaits(*v.Sub) { // table precedes event_time in the fields
			d.EventTime = r.eventTime(*v.Sub, v.Pos)
		}
	case "key":
		d.Key = v.Names
	case "max_age":
		d.MaxAge, d.maxAgePos = v.Duration, v.Pos
	case "on_error":
		p := policy(*v.Sub)
		d.own, d.ownPos = &p, v.Pos
	case "parallelism":
		d.Parallelism = int(v.Int)
	case "was":
		d.Was = v.Text
		if !nodeName.MatchString(v.Text) || len(v.Text) > maxNameLength {
			r.errorf(v.Pos, "name", "%q is not a valid component name", v.Text)
		}
	case "description":
		d.Description = v.Text
	}
}

// references reads `from` in its three forms.
func (r *reader) references(t *tree) map[string][]reference {
	if t.shape != isMapping {
		return map[string][]reference{"": r.referenceList(t)}
	}
	from := map[string][]reference{}
	for _, m := range t.entries {
		from[m.key] = r.referenceList(m.value)
	}
	return from
}

func (r *reader) referenceList(t *tree) []reference {
	var refs []reference
	names, _ := r.names(spec.Field{}, t, "from")
	for _, name := range names {
		ref := reference{name.Text, name.Pos}
		if slices.ContainsFunc(refs, func(o reference) bool { return o.text == ref.text }) {
			r.errorf(ref.pos, "duplicate-input", "%s is named twice; its rows would count twice", ref.text)
			continue
		}
		refs = append(refs, ref)
	}
	if len(refs) == 0 && t.shape == isList {
		r.errorf(t.pos, "missing-key", "from is an empty list")
	}
	return refs
}

// readFormat reads `format`: a name, or a mapping from one name to its options.
func (r *reader) readFormat(d *draft, v verb) {
	name := v.format
	if len(v.formats) == 0 {
		if d.format != nil {
			r.errorf(d.format.pos, "unknown-key", "%s has no format", d.Verb)
		}
		return
	}
	at, pos := (*tree)(nil), d.verbPos
	switch t := d.format; {
	case t == nil && name == "":
		return // the connector needs no format
	case t == nil:
		if s, _ := r.catalog.Connectors.Source(d.Verb); d.Kind == Source && s.FormatFor != nil {
			name = cmp.Or(s.FormatFor(d.Config, d.schema), name)
		}
	case t.shape == isMapping && len(t.entries) == 1:
		name = t.entries[0].key
		pos = t.entries[0].pos
		at = t.entries[0].value
	case t.shape == isScalar:
		name, pos = t.text, t.pos
	default:
		r.errorf(t.pos, "type", "format takes a name, or a mapping from one name to its options")
		return
	}
	format, known := r.catalog.format(name)
	if !known || !slices.Contains(v.formats, name) {
		r.errorf(pos, "unknown-value", "%s has no format %q", d.Verb, name).Hint = r.formatHint(d.Kind, name, v.formats)
		return
	}
	d.Format = connectors.Format{Name: name, Config: r.config(format.Fields, at, pos, "format."+name), Default: d.format == nil}
}

// formatHint answers a format that a verb lacks.
func (r *reader) formatHint(k Kind, name string, own []string) string {
	others := slices.DeleteFunc(r.catalog.verbs(k), func(other string) bool {
		v, _ := r.catalog.verb(k, other)
		return !slices.Contains(v.formats, name)
	})
	if len(others) == 0 {
		return spec.DidYouMean(name, own)
	}
	return fmt.Sprintf("use one of %s; or for %s, another %s: %s", strings.Join(own, ", "), name, k, strings.Join(others, ", "))
}
