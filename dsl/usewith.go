package dsl

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"gopkg.in/yaml.v3"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/operators/spec"
)

// An argument is one key of $with.
type argument struct {
	text string // with the variables of the environment still in it
	pos  spec.Pos
}

// readArguments sets the arguments of a new scope from the value of its $with.
func (b *builder) readArguments(s *scope, with placed, depth int) bool {
	mapping, pairs := b.follow(with, depth)
	if mapping.Node == nil {
		return false
	} else if mapping.Kind != yaml.MappingNode {
		b.fail(with.pos(), "use", "$with takes a mapping from variables to values").Hint = "for example $with: {RATE: 0.19}"
		return false
	}
	s.with, s.reached = map[string]argument{}, map[*document]bool{}
	for _, p := range pairs {
		v, _ := b.follow(p.value, depth+1)
		first, twice := s.with[p.name()]
		switch {
		case v.Node == nil:
			return false
		case twice:
			b.fail(p.pos(), "duplicate-key", "%q appears twice in this mapping, first on line %d", p.name(), first.pos.Line)
			return false
		case v.Kind != yaml.ScalarNode || v.Tag == "!!null" || v.Style&yaml.TaggedStyle != 0: // the key may be a secret after a slip
			b.fail(p.pos(), "use", "each variable of $with takes a single value").Hint =
				`write NAME: value, in quotes if it is empty or has a comma; to change a list or a mapping, put its key beside $use`
			return false
		}
		t := &tree{pos: v.pos(), text: v.Value}
		b.insertArguments(t, v.in)
		s.with[p.name()] = argument{t.text, p.pos()}
	}
	b.f.givers = append(b.f.givers, s)
	return !b.refused
}

// argument returns the text that the nearest $with gives a variable.
func (s *scope) argument(name string) (string, bool) {
	for ; s != nil; s = s.parent {
		if a, ok := s.with[name]; ok {
			return a.text, true
		}
	}
	return "", false
}

// insertArguments replaces those variables of a scalar that a $with sets.
func (b *builder) insertArguments(t *tree, s *scope) {
	if s.parent == nil || !strings.Contains(t.text, "${") {
		return
	}
	template, size := &tree{source: t.text, sourceAt: t.locate}, 0
	for _, m := range variableForm.FindAllStringSubmatchIndex(t.text, -1) {
		if m[4] < 0 { // the escape
			continue
		}
		if value, ok := s.argument(t.text[m[4]:m[5]]); ok {
			template.variables = append(template.variables, variable{name: t.text[m[4]:m[5]], from: m[0], to: m[1], value: value})
			size += len(value)
		}
	}
	if template.variables == nil || !b.spend(t.pos, 0, size, 0) {
		return
	}
	template.fill(func(v variable) string { return v.value })
	t.text, t.locate = template.text, template.locate
	t.template = template
}

// checkArguments reports each argument that no used file has a variable for. With a default, a misspelt name would
// otherwise go unnoticed.
func (f *file) checkArguments() {
	for _, s := range f.givers {
		for name, a := range s.with {
			if slices.ContainsFunc(slices.Collect(maps.Keys(s.reached)), func(d *document) bool { return d.variables()[name] }) {
				continue
			}
			known := map[string]bool{}
			for d := range s.reached {
				maps.Copy(known, d.variables())
			}
			f.errorf(a.pos, "use", "%s has no variable ${%s}", s.name, name).Hint = spec.DidYouMean(name, slices.Sorted(maps.Keys(known)))
			if f.count > maxErrors {
				return
			}
		}
	}
}

// An escaperAt returns the function that escapes text for a rune offset in some code, or nil if that is outside quotes.
// The offsets of its calls ascend.
type escaperAt = func(offset int) func(string) string

// quoteArguments inserts the arguments of a scalar again, now that it is known to be code. Like a value of the environment,
// an argument cannot end its quotes or add an operator. language gets the code with commas in place of its variables.
func (f *file) quoteArguments(t *tree, language func(code string) escaperAt) {
	template := t.template
	if template == nil || t.bad {
		return
	}
	escaper := language(variableForm.ReplaceAllStringFunc(template.source, func(form string) string {
		return strings.Repeat(",", utf8.RuneCountInString(form))
	}))
	done, offset := 0, 0
	template.fill(func(v variable) string {
		offset += utf8.RuneCountInString(template.source[done:v.from])
		done = v.from
		if escape := escaper(offset); escape != nil {
			return outsideVariables(v.value, escape)
		}
		word, ok := unquoted(v.value, template.source[:v.from], template.source[v.to:])
		if !ok {
			t.bad = true
			f.errorf(template.sourceAt(offset), "use", "outside quotes, $with can give %s only a number or a name", v.name).Hint =
				"put ${" + v.name + "} in quotes for text; to change the code, put its key beside $use"
		}
		return word
	})
	t.text, t.locate = template.text, template.locate
	t.source, t.variables = "", nil
	t.template = nil
	f.substitute(t)
}

// quoteChartArguments calls quoteArguments for the queries of charts, which can be nil.
func (f *file) quoteChartArguments(charts *tree) {
	for _, m := range cmp.Or(charts, &tree{}).entries {
		if query := m.value.get(sqlVerb); query != nil {
			f.quoteArguments(query, syntax.Escaper)
		}
	}
}

// expressionEscaper is the language of expressions for quoteArguments.
func expressionEscaper(code string) escaperAt {
	var q quoting
	runes, done := []rune(code), 0
	return func(offset int) func(string) string {
		for ; done < offset; done++ {
			q.next(runes[done])
		}
		if q.open == 0 || q.escaped {
			return nil
		}
		return q.escape
	}
}

// outsideVariables escapes text, except for its variables. Their values are escaped when they are substituted.
func outsideVariables(text string, escape func(string) string) string {
	var out strings.Builder
	done := 0
	for _, m := range variableForm.FindAllStringIndex(text, -1) {
		out.WriteString(escape(text[done:m[0]]) + text[m[0]:m[1]])
		done = m[1]
	}
	return out.String() + escape(text[done:])
}

// dottedName matches the name of a column, a component or a function, or a part of one.
var dottedName = regexp.MustCompile(`^[\pL\pN_]+(\.[\pL\pN_]+)*$`)

// unquoted returns an argument as code between before and after, if it is one number, name or variable.
func unquoted(value, before, after string) (string, bool) {
	number, ok := literal(value)
	if !ok || partOfWord(before, after) {
		return value, dottedName.MatchString(value) || value != "" && variableForm.FindString(value) == value
	}
	bindsTighter := func(operator string) bool { return strings.HasPrefix(strings.TrimSpace(after), operator) }
	if number[0] == '-' && (strings.HasSuffix(before, "-") || slices.ContainsFunc([]string{"**", "^", "::"}, bindsTighter)) {
		return "(" + number + ")", true // in SQL, -- begins a comment
	}
	return number, true
}
