package translate

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/contract/presence"
	"github.com/millrace/millrace/internal/contract/undeclared"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/operators/columnar"
)

// member translates x.name of an object, a map or JSON.
func (t *translator) member(x term, name syntax.Ident) term {
	if !x.Object || t.err != nil {
		return t.jsonMember([]term{x, text(name.Name)})
	}
	names := memberNames(x.Type)
	found := slices.DeleteFunc(slices.Clone(names), func(n string) bool { return name.Quoted || !strings.EqualFold(n, name.Name) })
	if slices.Contains(names, name.Name) {
		found = []string{name.Name}
	}
	if len(found) != 1 {
		hint := "its members are " + strings.Join(names, ", ")
		if undeclared.Of(x.Elem) >= 0 {
			hint = undeclared.Hint("", name.Name)
		}
		return t.refuse(name.Span, "unknown-column", hint, "the object has no member %s", t.Quote(cmp.Or(name.Span, t.at)))
	}
	return t.jsonMember([]term{x, text(found[0])})
}

func memberNames(object Type) []string {
	var names []string
	for _, e := range object.Elem.Entries() {
		if e.Name != presence.Member {
			names = append(names, e.Name)
		}
	}
	return names
}

// jsonPart translates ->.
func (t *translator) jsonPart(args []term) term {
	x := t.jsonMember(args)
	if x.Nested() {
		return x
	}
	return t.build("json($1)", x)
}

// jsonMember returns a member or an element. Objects, maps and lists count as JSON, since a schema may have been guessed; their parts keep their types.
func (t *translator) jsonMember(args []term) term {
	x, key := args[0], args[1]
	name, isName := known[string](t, key)
	switch {
	case t.err != nil:
		return term{}
	case x.Untyped:
		x = t.convert(x, jsonType)
	case !x.Nested():
		return t.mismatch(x, jsonType)
	case x.IsArray() && key.isWhole():
		return t.build("$2 >= -len($1) and $2 < len($1) ? $1[$2] : nil", x, key)
	case x.Object && isName && slices.Contains(memberNames(x.Type), name), x.Map != nil && key.Kind == columnar.String:
	default:
		x = t.castTo(x, jsonType)
	}
	if !key.isWhole() {
		key = t.convert(key, textType)
	}
	out := t.build("$1[$2]", x, key)
	if isName && isIdentifier(name) {
		out.Text = fill("$1."+name, []term{x})
	}
	out.simple = x.simple && x.Object
	return out.partOf(x.Type, name)
}

func (t *translator) jsonText(x term) term {
	if x.Kind == columnar.String {
		return x
	}
	return t.build("string($1)", x)
}

// asText returns a translation whose JSON becomes text, a string's without its quotes.
func asText(f translation) translation {
	return func(t *translator, args []term) term { return t.jsonText(f(t, args)) }
}

// jsonPath translates #>.
func (t *translator) jsonPath(args []term) term {
	path := t.convert(args[1], arrayOf(textType))
	if path.items == nil {
		return t.unsupported(args[1].at, "a computed path", "write x -> a -> b")
	}
	return t.jsonSteps(append([]term{args[0]}, path.items...))
}

// jsonSteps follows keys, each of which can also be a position in an array.
func (t *translator) jsonSteps(args []term) term {
	x := args[0]
	for _, key := range args[1:] {
		name, isName := known[string](t, key)
		if _, err := strconv.Atoi(name); isName && err != nil {
			x = t.jsonMember([]term{x, key})
		} else {
			x = t.build("$1[$2] ?? $1[try(int($2))]", x, key)
		}
	}
	return x
}

// jsonStart is the template of the first character of a JSON value.
const jsonStart = `substr(string([$1]), 1, 1)`

func (t *translator) jsonTypeOf(args []term) term {
	return t.let(args[0], func(x term) term {
		return t.build(`$1 == nil ? nil : $2 == "\x7b" ? "object" : $2 == "\x5b" ? "array" : $2 == "\"" ? "string" : $2 in ["t", "f"] ? "boolean" : $2 == "n" ? "null" : "number"`,
			x, t.build(jsonStart, x))
	})
}

// jsonHas translates ?, which finds a key of an object, a string in an array, or the string itself.
const jsonHas = `$1 == nil or $2 == nil ? nil : (try($2 in $1) ?? ([$1] == [$2]))`

// jsonHasKeys returns the translation of ?| or ?&.
func jsonHasKeys(op string) translation {
	return func(t *translator, args []term) term {
		keys := t.convert(args[1], arrayOf(textType)).items
		if len(keys) == 0 || slices.ContainsFunc(keys, func(key term) bool { return key.value == nil }) {
			return t.unsupported(args[1].at, "an array of keys that are not all literals", "test each with ?")
		}
		return t.let(args[0], func(x term) term {
			var tests []term
			for _, key := range keys {
				tests = append(tests, t.build(jsonHas, x, key))
			}
			return t.infix(op, tests...)
		})
	}
}

// contains translates @>.
func (t *translator) contains(args []term) term {
	x, part := args[0], args[1]
	if written, _ := part.value.(string); x.IsArray() && !strings.HasPrefix(written, "[") || part.IsArray() {
		return ofArrays("$1 == nil ? nil : all($2, # != nil and # in $1)")(t, args)
	}
	if !x.Nested() && !x.Untyped {
		return t.mismatch(x, jsonType)
	}
	var want any
	decoder := json.NewDecoder(strings.NewReader(required[string](t, t.convert(part, jsonType))))
	decoder.UseNumber()
	if decoder.Decode(&want) != nil {
		return t.invalid(part, jsonType, `'{"a": 1}'`)
	}
	var values []term
	test := t.containment("[$1][0]", want, &values)
	switch want.(type) {
	case []any, map[string]any:
	default: // at the top, an array contains each of its elements
		test += " or " + t.containment("[$1][0]", []any{want}, &values)
	}
	return t.build("$1 == nil ? nil : "+test, append([]term{t.castTo(x, jsonType)}, values...)...)
}

// containment returns a template that tests whether the untyped value x contains want. It appends its arguments, from $2 on, to values.
func (t *translator) containment(x string, want any, values *[]term) string {
	argument := func(v term) string {
		*values = append(*values, v)
		return fmt.Sprint("$", len(*values)+1)
	}
	if len(*values) > expr.MaxSourceBytes/expr.MaxDepth {
		return t.tooLarge().Code
	}
	var tests []string
	switch want := want.(type) {
	case map[string]any:
		tests = []string{"string([" + x + "]) startsWith " + argument(text("[{"))}
		for _, name := range slices.Sorted(maps.Keys(want)) {
			key := argument(text(name))
			tests = append(tests, key+" in "+x, t.containment(x+"["+key+"]", want[name], values))
		}
	case []any:
		tests = []string{"string([" + x + "]) startsWith " + argument(text("[["))}
		for _, element := range want {
			tests = append(tests, "any("+x+", "+t.containment("#", element, values)+")")
		}
	case string:
		return "[" + x + "] == [" + argument(text(want)) + "]"
	case json.Number:
		return "[" + x + "] == [" + argument(t.number(Text{Code: want.String()})) + "]"
	case bool:
		return "[" + x + "] == [" + argument(boolean(want)) + "]"
	default:
		return x + " == nil"
	}
	return strings.Join(tests, " and ")
}

func (t *translator) containedIn(args []term) term { return t.contains([]term{args[1], args[0]}) }

// jsonValue returns what stands for a value in JSON.
func (t *translator) jsonValue(x term) term {
	switch {
	case x.IsArray():
		return t.mapElements(x, t.jsonValue)
	case x.Kind == columnar.Timestamp && x.Local:
		return t.build(`replace($1, " ", "T")`, t.toText(x))
	case x.Kind == columnar.Timestamp:
		return t.let(x, func(x term) term { return t.build("$2 + "+offset, x, t.jsonValue(x.like(localType))) })
	case x.Interval || x.Kind == columnar.Bytes:
		return t.toText(x)
	}
	return x
}

func (t *translator) toJSON(args []term) term { return t.build("json($1)", t.jsonValue(args[0])) }

// encoded returns the JSON text of a value, also of null.
func (t *translator) encoded(x term) term {
	return t.build(`substr($1, 1, len($1) - 2)`, t.build("string([$1])", t.jsonValue(x)))
}

func (t *translator) buildArray(args []term) term {
	parts := []term{text("[")}
	for i, x := range args {
		if i > 0 {
			parts = append(parts, text(","))
		}
		parts = append(parts, t.encoded(x))
	}
	return t.build("fromJSON($1)", t.infix("+", append(parts, text("]"))...))
}

func (t *translator) buildObject(args []term) term {
	if len(args)%2 != 0 {
		return t.refuse(t.at, "argument-count", "give each key a value", "%s has an odd number of arguments", t.Quote(t.at))
	}
	var members []string
	for i := 0; i < len(args); i += 2 {
		args[i], args[i+1] = text(required[string](t, t.toText(args[i]))), t.jsonValue(args[i+1])
		members = append(members, placeholders(i+1, i+2, ": "))
	}
	return t.build("json({"+strings.Join(members, ", ")+"})", args...)
}

func (t *translator) jsonElements(args []term) term {
	if args[0].IsArray() {
		return args[0]
	}
	return t.build("map($1, json(#))", t.castTo(args[0], jsonType))
}

func (t *translator) jsonElementTexts(args []term) term {
	if args[0].IsArray() {
		return t.mapElements(args[0], t.jsonText)
	}
	return t.build("map($1, string(#))", t.castTo(args[0], jsonType))
}
