package translate

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/contract/funcnames"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

const seeReference = "see docs/reference/sql-functions.md"

// A translation gets arguments that have the types of its function's parameters. It owns the slice.
type translation func(t *translator, args []term) term

// as returns the translation by a template; see build.
func as(template string) translation {
	return func(t *translator, args []term) term { return t.build(template, args...) }
}

// likeFirst is as for a result of the first argument's type.
func likeFirst(template string) translation {
	return func(t *translator, args []term) term { return t.build(template, args...).like(args[0].Type) }
}

// returning is as for a result of the given type.
func returning(typ Type, template string) translation {
	return func(t *translator, args []term) term { return t.build(template, args...).like(typ) }
}

// A role tells where a function can stand.
type role uint8

const (
	scalar role = iota
	clock
	set
	aggregate
	orderedSet
	window
)

// A section is a part of the table of functions, and of the page that is generated from it.
type section struct {
	title     string
	role      role
	functions []function
}

// A function is one signature of a function or an operator.
type function struct {
	names     string // with commas between them
	params    string // keys of parameters; ? after one makes it optional, and ... repeats it
	translate translation
	doc       string
}

// These index the table by name. init fills them, since translations call other functions.
var (
	functions = map[string][]function{}
	roles     = map[string]role{}
)

func init() {
	for _, s := range table {
		for _, f := range s.functions {
			for name := range strings.SplitSeq(f.names, ", ") {
				functions[name], roles[name] = append(functions[name], f), s.role
			}
		}
	}
}

func hasRole(name string, r role) bool { return roles[name] == r }

// IsAggregate reports whether a name is that of an aggregate function: PostgreSQL's, ours or the program's.
func IsAggregate(name string) bool {
	return hasRole(name, aggregate) || hasRole(name, orderedSet) || functions[name] == nil && missing[name] == "" && funcnames.FindAggregate(name) != nil
}

// IsWindow reports whether a function needs OVER.
func IsWindow(name string) bool { return hasRole(name, window) }

// ReturnsSet reports whether a function gives rows; see Env.List.
func ReturnsSet(name string) bool { return hasRole(name, set) }

// ReadsClock reports whether a function gives the current time.
func ReadsClock(name string) bool { return hasRole(name, clock) }

// ZeroIfEmpty reports whether an aggregate function gives 0 for no rows, and not null.
func ZeroIfEmpty(name string) bool {
	return slices.Contains([]string{"count", "regr_count", "count_distinct", "approx_count_distinct"}, name)
}

// parameters has what each kind of parameter takes beside untyped literals, which get its type. Other arguments are
// converted to that type only if converts is set.
var parameters = map[string]struct {
	Type
	takes    func(Type) bool
	converts bool
}{
	"any":       {takes: func(Type) bool { return true }},
	"boolean":   {booleanType, booleanType.sameKind, false},
	"integer":   {integerType, Type.isWhole, false},
	"number":    {doubleType, Type.isNumber, false},
	"double":    {doubleType, Type.isNumber, true},
	"text":      {textType, textType.sameKind, false},
	"bytea":     {bytesType, bytesType.sameKind, false},
	"date":      {dateType, dateType.sameKind, false},
	"timestamp": {timestampType, Type.isTime, true},
	"interval":  {intervalType, Type.isInterval, false},
	"json":      {jsonType, Type.Nested, true},
	"array":     {arrayOf(textType), func(t Type) bool { return t.IsArray() && !t.Element().IsArray() }, false},
	"arrays":    {arrayOf(textType), Type.IsArray, false},
}

func (t Type) sameKind(o Type) bool { return t.Kind == o.Kind }

// match returns the parameter of each argument, if the function takes them.
func (f function) match(args []term) (names []string, ok bool) {
	params := strings.Fields(f.params)
	if len(args) < len(params) && !strings.Contains(params[len(args)], "?") || len(args) > len(params) && !strings.HasSuffix(f.params, "...") {
		return nil, false
	}
	for i, x := range args {
		name := strings.TrimRight(params[min(i, len(params)-1)], "?.")
		if x.Untyped && name == "date" || !x.Untyped && !parameters[name].takes(x.Type) { // a literal can have a time of day
			return nil, false
		}
		names = append(names, name)
	}
	return names, true
}

// signature returns the parameters as the reference writes them.
func (f function) signature() string {
	params := strings.Fields(strings.ReplaceAll(f.params, "arrays", "array"))
	for i, p := range params {
		if strings.Contains(p, "?") {
			params[i] = "[" + strings.Replace(p, "?", "", 1) + "]"
		}
	}
	return strings.Join(params, ", ")
}

// call translates by the first signature in the table that takes the arguments.
func (t *translator) call(name string, args ...term) term {
	for _, f := range functions[name] {
		params, ok := f.match(args)
		if !ok {
			continue
		}
		for i, x := range args {
			if p := parameters[params[i]]; x.Untyped && params[i] != "any" || p.converts && x.Kind != p.Kind {
				p.Local = params[i] == "timestamp" && t.needsWall() && slices.ContainsFunc(args, func(x term) bool { return x.Local })
				args[i] = t.castTo(x, p.Type)
			}
		}
		if t.err != nil {
			return term{}
		}
		x := f.translate(t, args)
		x.narrow = cmp.Or(narrowResults[name], x.narrow)
		return x
	}
	return t.refuseArguments(name, args)
}

// refuseArguments refuses a call that fits none of the function's signatures.
func (t *translator) refuseArguments(name string, args []term) term {
	if t.err != nil {
		return term{}
	}
	var signatures, given []string
	var kind diagnosis.Kind
	for _, f := range functions[name] {
		signatures = append(signatures, "("+f.signature()+")")
		if len(args) > 0 && args[0].Kind == columnar.JSON && strings.HasPrefix(f.params, "array") {
			kind = diagnosis.JSONForArray
		}
	}
	for _, x := range args {
		given = append(given, x.SQL())
	}
	hint := "it takes " + strings.Join(signatures, " or ") + "; CAST(... AS type) converts a value"
	if slices.ContainsFunc(args, func(x term) bool { return x.divided != nil }) {
		hint += ", and div(a, b) divides without a fraction"
	}
	t.refuse(t.at, "type-mismatch", hint, "%s does not take (%s)", name, strings.Join(given, ", "))
	diagnosis.WithKind(t.err, kind)
	return term{}
}

func (t *translator) scalarCall(e *syntax.Expr) term {
	name := e.Text
	switch {
	case missing[name] != "":
		return t.unsupported(t.at, "the function "+name, missing[name])
	case IsWindow(name) && e.Over == nil, e.Over != nil && !IsWindow(name) && !IsAggregate(name):
		return t.aggregate(e) // refuses it
	case IsAggregate(name) || IsWindow(name) || ReturnsSet(name):
		return t.unsupported(t.at, name+" in this place", "compute it in a subquery in FROM")
	case functions[name] == nil:
		return t.native(e)
	}
	t.refuseClauses(e)
	return t.call(name, t.operands(e)...)
}

// operands translates the arguments of a function or an operator. Some values that no column can hold are allowed there.
func (t *translator) operands(e *syntax.Expr) []term {
	args := slices.Clone(e.Args)
	for i, x := range args {
		switch {
		case slices.Contains(unpadding, e.Text):
			args[i] = unpadded(x)
		case slices.Contains([]string{"to_char", "extract", "date_part"}, e.Text) && slices.ContainsFunc(args, isMonthOrDay):
			args[i] = inAnyYear(x)
		}
	}
	return t.exprs(args)
}

// native calls a function of expressions that PostgreSQL does not have.
func (t *translator) native(e *syntax.Expr) term {
	var name string
	var names []string
	for _, f := range expr.Functions() {
		if f.Name == e.Text || name == "" && strings.EqualFold(f.Name, e.Text) {
			name = f.Name
		}
		names = append(names, f.Name)
	}
	own := funcnames.IsOwn(name)
	if hint := otherDialects[e.Text]; name == "" || hint != "" && !own {
		similar := spec.DidYouMean(e.Text, append(slices.Sorted(maps.Keys(functions)), names...))
		return t.refuse(t.at, "unknown-function", cmp.Or(hint, similar, seeReference), "unknown function %s", e.Text)
	}
	t.refuseClauses(e)
	args := t.exprs(e.Args)
	for i, x := range args {
		switch {
		case x.isInterval():
			args[i] = t.duration(x)
		case x.Untyped && x.null:
			args[i].Text = Text{Code: "nil"}
		}
	}
	x := t.typed(name+"("+placeholders(1, len(args), ", ")+")", args)
	t.callsOwn = t.callsOwn || own
	x.fixed = x.fixed && !own
	if name == "fail" && !own {
		x.fails, x.Untyped = true, true
		x.fixed, x.standIn = false, `fail("")`
	}
	return t.nativeResult(x)
}
