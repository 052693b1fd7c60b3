package translate

import (
	"cmp"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/contract/funcnames"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/operators/columnar"
)

// A precedence tells how tightly the outermost operator of some code binds.
type precedence uint8

const (
	loose precedence = iota
	disjunction
	conjunction
	comparison
	addition
	multiplication
	atom
)

var precedences = map[string]precedence{"or": disjunction, "and": conjunction, "+": addition, "-": addition, "*": multiplication, "/": multiplication, "%": multiplication}

// maxRepeatedBytes is the length up to which a constant is repeated, and not named.
const maxRepeatedBytes = 48

var noColumns = &columnar.Schema{}

// A term is a translated part of an expression.
type term struct {
	Text
	Type
	at     syntax.Span // zero if it is only a part of a node's translation
	binds  precedence
	simple bool // repeating it costs nothing
	fixed  bool // it is a constant
	null   bool // it is the literal NULL, perhaps with a type
	fails  bool // it is a call of fail, which takes any type

	parameter *syntax.Parameter // of a literal; see infer
	value     any               // of a literal: a string, an int64 or a bool
	digits    *Text             // of a literal with a fraction, as a float64
	trimmed   *term             // see withoutZeros
	exact     *exactForm        // of some numeric float64
	items     []term            // of an array that is spelled out
	divided   []term            // the operands of /
	joined    []term            // the operands of ||
	interval  *Interval         // of a constant interval
	months    *term             // of an interval that has some; Code is the rest
	local     *localTime        // of some timestamps without time zone
	midnight  bool              // of a timestamp: it is known to begin a day
	current   bool              // it is computed from the current time
	standIn   string            // code of the same type, if no column has that type; see typed
	unwrapped *Text             // of an aggregate call with a condition: without its parentheses
}

// like returns x with what another type says beyond a column's.
func (x term) like(t Type) term {
	t.Type, t.Object = x.Type.Type, x.Object
	t.Untyped = false
	x.Type = t
	return x
}

func (x term) withClass(c Class) term {
	x.Class, x.narrow = c, notNarrow
	return x
}

// operand returns x for a place where code of at least that precedence needs no parentheses.
func (x term) operand(least precedence) term {
	if x.binds >= least {
		x.binds = atom
	}
	return x
}

var (
	placeholder = regexp.MustCompile(`\$[0-9]+`)
	calledName  = regexp.MustCompile(`\w+\(`)
)

// build fills a template, in which $1 is the first argument. A template holds no text of the user's.
//
// An argument that occurs twice gets a name, so that code grows linearly with nesting. So does each argument of a template with
// a closure, in which nulls would compare differently.
func (t *translator) build(template string, args ...term) term {
	if t.err != nil {
		return term{}
	}
	uses := make([]int, len(args))
	for _, p := range placeholder.FindAllString(template, -1) {
		uses[argumentIndex(p)]++
	}
	closure := strings.Contains(template, "#")
	for i, a := range args {
		if !a.repeatable() && (uses[i] > 1 || uses[i] == 1 && closure) {
			return t.let(a, func(name term) term {
				return t.build(template, slices.Replace(slices.Clone(args), i, i+1, name)...)
			})
		}
	}
	t.refuseReplaced(template)
	return t.typed(template, args)
}

// refuseReplaced refuses code that calls a built-in function which the program has replaced.
func (t *translator) refuseReplaced(code string) {
	for _, call := range calledName.FindAllString(code, -1) {
		if name := strings.TrimSuffix(call, "("); funcnames.IsOwn(name) {
			t.refuse(t.at, "sql-unsupported", "register yours under another name", "%s needs the built-in function %s, which this program replaces", t.Quote(t.at), name)
		}
	}
}

// typed fills a template and finds its type. For that it compiles the template with a column in the place of each
// argument but the constants, since an argument can hold aggregate calls and the names of an enclosing let.
func (t *translator) typed(template string, args []term) term {
	if t.err != nil {
		return term{}
	}
	x := term{Text: fill(template, args), binds: precedenceOf(template), fixed: true}
	if len(args) > expr.MaxNodes || !t.limit(x.Code) {
		return t.tooLarge()
	}
	var columns []columnar.Column
	standIns := slices.Clone(args)
	for i, a := range args {
		t.storable(a)
		x.fixed, x.current = x.fixed && a.fixed, x.current || a.current
		if a.fixed {
			continue
		}
		if a.standIn != "" {
			standIns[i].Text = Text{Code: a.standIn}
			continue
		}
		name := "a" + strconv.Itoa(i)
		standIns[i] = term{Text: Text{Code: name}, binds: atom}
		columns = append(columns, columnsOf(name, a.Type)...)
	}
	schema, err := columnar.NewSchema(columns...)
	if err != nil {
		return t.unsupported(t.at, "an object with these members", "select the members that you need")
	}
	p := t.compile(fill(template, standIns).Code, schema)
	if p == nil {
		return term{}
	}
	x.Type = Type{Type: p.Type(), Object: p.Members() != nil}
	return x
}

func columnsOf(name string, t Type) []columnar.Column {
	if !t.Object {
		return []columnar.Column{{Name: name, Type: t.Type}}
	}
	var out []columnar.Column
	for _, c := range t.Elem.Columns {
		path := c.Path()
		if len(path) == 0 {
			path = []string{c.Name}
		}
		out = append(out, columnar.Member(c.Type, append([]string{name}, path...)...))
	}
	return out
}

func argumentIndex(placeholder string) int {
	n, _ := strconv.Atoi(placeholder[1:])
	return n - 1
}

// fill replaces placeholders. It puts an argument in parentheses unless it is an atom or stands between brackets and commas.
func fill(template string, args []term) Text {
	var parts []Text
	done := 0
	for _, p := range placeholder.FindAllStringIndex(template, -1) {
		a := args[argumentIndex(template[p[0]:p[1]])]
		before, after := strings.TrimRight(template[:p[0]], " "), template[p[1]:]
		enclosed := before != "" && after != "" && strings.Contains("([,", before[len(before)-1:]) && strings.Contains(")],", after[:1])
		if a.binds != atom && !enclosed {
			a.Text = a.Wrap("(", ")")
		}
		parts = append(parts, Text{Code: template[done:p[0]]}, a.Text)
		done = p[1]
	}
	return Join(append(parts, Text{Code: template[done:]}), "")
}

// precedenceOf returns atom for a template without an operator outside of brackets.
func precedenceOf(template string) precedence {
	depth := 0
	for _, r := range template {
		switch {
		case strings.ContainsRune("([{", r):
			depth++
		case strings.ContainsRune(")]}", r):
			depth--
		case depth == 0 && (r == ' ' || r == '-'):
			return loose
		}
	}
	return atom
}

// placeholders returns those from $from to $to, with sep between them.
func placeholders(from, to int, sep string) string {
	var list []string
	for i := from; i <= to; i++ {
		list = append(list, "$"+strconv.Itoa(i))
	}
	return strings.Join(list, sep)
}

// infix joins terms with an operator of expressions.
func (t *translator) infix(op string, terms ...term) term {
	if len(terms) == 1 {
		return terms[0]
	}
	binds := cmp.Or(precedences[op], comparison)
	args := make([]term, len(terms))
	for i, x := range terms {
		args[i] = x.operand(binds + 1)
		if i == 0 && binds != comparison || binds <= conjunction {
			args[i] = x.operand(binds)
		}
	}
	x := t.typed(placeholders(1, len(args), " "+op+" "), args)
	x.binds = binds
	return x
}

func (x term) repeatable() bool {
	return x.simple || x.Untyped || x.fixed && len(cmp.Or(x.Shown, x.Code)) <= maxRepeatedBytes
}

// let returns what body builds from x, which it can use many times although it is computed once.
func (t *translator) let(x term, body func(term) term) term {
	if x.repeatable() || t.err != nil {
		return body(x)
	}
	if t.lets >= expr.MaxDepth {
		return t.tooLarge()
	}
	t.lets++
	name := "_v" + strconv.Itoa(t.lets)
	for t.Schema.Find(name) != nil {
		name += "_"
	}
	inner := body(term{Text: Text{Code: name}, Type: x.Type, at: x.at, binds: atom, simple: true, months: x.months})
	t.lets--
	text := Join([]Text{x.Wrap("(let "+name+" = ", ";"), t.storable(inner).Wrap("", ")")}, " ")
	out := term{Text: text, Type: inner.Type, binds: atom, current: x.current}
	if x.fixed { // then the body may be a constant too
		_, err := expr.Compile(text.Code, noColumns, expr.Options{Zone: t.Zone, Deterministic: true})
		out.fixed = err == nil && !t.callsOwn
	}
	return out
}

// letAll is let for several terms.
func (t *translator) letAll(terms []term, body func([]term) term) term {
	i := slices.IndexFunc(terms, func(x term) bool { return !x.repeatable() })
	if i < 0 || t.err != nil {
		return body(terms)
	}
	return t.let(terms[i], func(name term) term {
		return t.letAll(slices.Replace(slices.Clone(terms), i, i+1, name), body)
	})
}

// compile returns nil after an error, which it words in terms of the SQL.
func (t *translator) compile(code string, schema *columnar.Schema) *expr.Program {
	p, err := expr.Compile(code, schema, expr.Options{Zone: t.Zone, Objects: true})
	fault, failed := errors.AsType[*expr.Error](err)
	switch {
	case !failed:
	case fault.Rule == "too-large" || fault.Rule == "too-deep":
		t.tooLarge()
	case fault.Rule == "syntax":
		t.refuse(t.at, "bad-argument", "check its arguments", "%s cannot be computed", t.Quote(t.at))
	case t.variables && (fault.Rule == "always-fails" || fault.Rule == "bad-argument"):
		t.refuse(t.at, fault.Rule, "check its arguments and the values of their variables", "%s cannot be computed", t.Quote(t.at))
	case diagnosis.Of(fault).Kind == diagnosis.WrongCall:
		t.refuse(t.at, fault.Rule, fault.Hint, "%s: %s", t.Quote(t.at), fault.Msg)
	case fault.Rule == "always-fails" && Explain(fault) != "":
		t.refuse(t.at, fault.Rule, "", "%s: this fails for every row: %s", t.Quote(t.at), Explain(fault))
	default:
		t.refuse(t.at, fault.Rule, "", "%s: %s", t.Quote(t.at), fault.Msg)
	}
	return p
}

// limit refuses code that is too long, and reports whether it is not.
func (t *translator) limit(code string) bool {
	if len(code) <= expr.MaxSourceBytes {
		return true
	}
	_, err := expr.Calls(code, func(string) bool { return false }) // only reads the tokens
	if err != nil {
		t.tooLarge()
	}
	return err == nil
}

func (t *translator) tooLarge() term {
	return t.refuse(t.at, "too-large", "compute a part of it in a subquery, or join with an input that holds its values",
		"%s is too long or too deeply nested for one expression, which can have %d KiB of generated code and %d levels: about 800 plain branches of CASE, or 9000 constants after IN",
		t.Quote(t.at), expr.MaxSourceBytes>>10, expr.MaxDepth)
}
