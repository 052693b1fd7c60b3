package aggregate

import (
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

// SQL spells mode, percentile_disc of text, sums of distinct values and ordered arrays as expressions around a list.
// Each change of a group would run such an expression on all its values. But the text of an entry names its column, and
// identifies the state of the operators after it, so SQL cannot spell them in another way. Instead the operator recognizes
// these entries, and their calls keep only an aggfunc.Excerpt. The expression stays, and gets a list of one value.

var firstOnlyField = spec.Field{Name: "first_only", Type: spec.Names, Example: "[latest]",
	Doc: "the columns of `compute` whose lists can end after the first element. SQL sets it for `(array_agg(x ORDER BY t))[1]`; in YAML, write `min_by` or `max_by`"}

// excerptScope is the excerpts that a kind of aggregate can keep.
type excerptScope uint8

const (
	noExcerpts      excerptScope = iota
	mergingExcerpts              // its groups merge
	allExcerpts                  // it runs as totals, or as running totals
)

// allows reports whether an excerpt is within the scope.
func (s excerptScope) allows(e aggfunc.Excerpt) bool {
	return s == allExcerpts || s == mergingExcerpts && e.Merges()
}

// maxExcerptElements leaves an aggregate within every limit on its tables of elements. Further lists stay whole.
const maxExcerptElements = min(maxExpiringElements, maxRunningElements)

// These patterns match the shapes of entries; see shapeOf.
var (
	modeShape = shape(`(let_v1=sort(§`, `(,"desc")?`, `);(let_v2=filter(0..len(_v1),#==0or#==len(_v1)or_v1[#]!=_v1[#-1]);`+
		`len(_v1)>0?_v1[_v2[sortBy(0..len(_v2)-2,_v2[#]-_v2[#+1])[0]]]:nil))`)
	percentileShape = shape(`(let_v1=sort(§`, `(,"desc")?`, `);len(_v1)>0?_v1[int(ceil(len(_v1)*`, `([\d.e-]+)`, `))-int(`, `([\d.e-]+)`, `>0)]:nil)`)
	sumShape        = shape(``, `(?:len\(§\)>0\?sum\(§\):nil|sum\(§\))`)
	meanShape       = shape(`len(§)>0?sum(§)/len(§):nil`)
	arrayShape      = shape(`map(len(§)>0?`, `(.*)`, `:nil,.f1)`)
	sortedShape     = regexp.MustCompile(`^sortBy\((.*),\.(\w+)(,"desc"|!=nil)?\)$`)
	conditionedCall = regexp.MustCompile(`(\W)\(§\)`)
)

// directions translates the optional end of a sort's arguments to the words of an excerpt.
var directions = map[string]string{``: "asc", `,"desc"`: "desc", `!=nil`: "null"}

// shape returns a pattern whose parts are text and regular expressions in turn. Functions can convert the result.
func shape(parts ...string) *regexp.Regexp {
	for i := 0; i < len(parts); i += 2 {
		parts[i] = regexp.QuoteMeta(parts[i])
	}
	return regexp.MustCompile(`^(?:\w*\()*` + strings.Join(parts, "") + `\)*$`)
}

// shapeOf returns the text of an entry without spaces, and with § for each call. It is empty unless all calls are the
// same, and collect a list.
func shapeOf(e *entry) string {
	other := func(call *expr.Call) bool {
		f, _ := function(call.Name)
		return !f.IsList() || textOf(call, e.Value) != textOf(e.calls[0], e.Value)
	}
	if len(e.calls) == 0 || slices.ContainsFunc(e.calls, other) {
		return ""
	}
	text := strings.ReplaceAll(e.Value.Text, textOf(e.calls[0], e.Value), "§")
	return conditionedCall.ReplaceAllString(strings.Join(strings.Fields(text), ""), "$1§")
}

// excerptOf returns the excerpt from which an entry can be computed, or nothing.
func excerptOf(e *entry, firstOnly bool) aggfunc.Excerpt {
	text := shapeOf(e)
	if m := arrayShape.FindStringSubmatch(text); m != nil && firstOnly && strings.HasPrefix(text, "map(len(") {
		return firstExcerpt(m[1])
	}
	mode, percentile := modeShape.FindStringSubmatch(text), percentileShape.FindStringSubmatch(text)
	switch {
	case mode != nil:
		return aggfunc.ModeExcerpt.With(directions[mode[1]])
	case percentile != nil && percentile[2] == percentile[3]:
		return aggfunc.PercentileExcerpt.With(directions[percentile[1]], percentile[2])
	case sumShape.MatchString(text) && e.calls[0].Name != aggfunc.Collect.Name:
		return aggfunc.SumExcerpt
	case meanShape.MatchString(text):
		return aggfunc.MeanExcerpt
	}
	return ""
}

// firstExcerpt returns the excerpt for the shape of nested calls of sortBy, of which the outermost decides first.
func firstExcerpt(sorted string) aggfunc.Excerpt {
	excerpt := aggfunc.FirstExcerpt
	for sorted != "§" {
		m := sortedShape.FindStringSubmatch(sorted)
		if m == nil {
			return ""
		}
		sorted, excerpt = m[1], excerpt.With(m[2]+":"+directions[m[3]])
	}
	return excerpt
}

// firstOnlyEntries returns the names in first_only, and checks that a `compute` mapping has them.
func firstOnlyEntries(r *verb.Reader, list spec.Value) (names []string) {
	for _, name := range r.Values[firstOnlyField.Name].Names {
		if !slices.ContainsFunc(list.Map, func(e spec.Entry) bool { return e.Key == name.Text }) {
			r.Errorf(name.Pos, "unknown-column", "compute has no column %q", name.Text).Hint = "remove it from first_only"
		}
		names = append(names, name.Text)
	}
	return names
}

// planExcerpts replaces the plans of the calls that have an excerpt, or else drops the excerpt. assignState must follow.
func (c *computation) planExcerpts() {
	elements := 0
	for _, k := range c.calls {
		if k.plan.Elements {
			elements++
		}
	}
	for i := range c.calls {
		k := &c.calls[i]
		if k.excerpt == "" {
			continue
		}
		plan := aggfunc.PlanExcerpt(k.function, k.plan, k.excerpt, c.multisets)
		if plan != nil && plan.Elements && !k.plan.Elements {
			elements++
			if elements > maxExcerptElements {
				plan = nil
			}
		}
		if plan == nil {
			k.excerpt = ""
			continue
		}
		k.plan, c.columns[i].Type.Elem = plan, plan.Result.Elem
		c.descriptions[i].Excerpt = k.excerpt.Words()
	}
}
