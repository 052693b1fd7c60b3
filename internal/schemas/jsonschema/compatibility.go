package jsonschema

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"slices"

	js "github.com/santhosh-tekuri/jsonschema/v6"
)

// Limits on one comparison. Alternatives multiply, and references make a small schema deep.
const (
	maxSteps   = 200_000
	maxNesting = 1000
	maxFaults  = 10
)

// The schemas true and false.
var (
	anything = &js.Schema{}
	nothing  = &js.Schema{Bool: new(false)}
)

// CanRead returns the reasons why s may reject a document that writer accepts, or nil.
//
// Deciding that exactly is intractable, so it compares keyword by keyword and objects when in doubt. Like
// Confluent's registry it takes the alternatives of a oneOf to be disjoint, lets a default stand in for a
// required property, and ignores format.
func (s *Schema) CanRead(writer *Schema) []string {
	c := comparison{open: map[[2]*js.Schema]bool{}, split: map[*js.Schema][]*js.Schema{}, plain: map[*js.Schema]bool{}}
	faults := c.compare("#", s.root, writer.root)
	if c.steps > maxSteps {
		return []string{"the schemas are too complex to compare"}
	}
	return faults
}

type comparison struct {
	open  map[[2]*js.Schema]bool      // pairs being compared, which recursion takes to be compatible
	split map[*js.Schema][]*js.Schema // see demands
	plain map[*js.Schema]bool         // those demands that are a reader without its subschemas
	steps int
}

// faults collects the reasons at one place.
type faults struct {
	at   string
	list []string
}

func (f *faults) when(bad bool, format string, args ...any) {
	if bad {
		f.add([]string{f.at + ": " + fmt.Sprintf(format, args...)})
	}
}

func (f *faults) add(more []string) {
	f.list = append(f.list, more[:min(len(more), maxFaults-len(f.list))]...)
}

func (c *comparison) compare(at string, r, w *js.Schema) []string {
	pair := [2]*js.Schema{r, w}
	c.steps++
	if len(c.open) > maxNesting {
		c.steps += maxSteps
	}
	if c.open[pair] || c.steps > maxSteps || isFalse(w) || r == anything {
		return nil
	}
	c.open[pair] = true
	defer delete(c.open, pair)
	f := &faults{at: at}
	if !c.plain[r] && len(evaluating(w)) > 0 {
		c.unevaluated(f, r, w)
		if f.list != nil {
			return f.list
		}
	}
	if demands := c.demands(r); demands != nil {
		for _, demand := range demands {
			f.add(c.compare(at, demand, w))
		}
		return f.list
	}
	if f.list = c.direct(at, r, w); f.list == nil {
		return nil
	}
	return c.byParts(f, r, w)
}

// demands splits a reader that combines schemas into simpler ones, each of which a different part of the
// writer may satisfy. It returns nil for one that has only plain keywords, or only one list of alternatives.
func (c *comparison) demands(r *js.Schema) []*js.Schema {
	all, known := c.split[r]
	if known {
		return all
	}
	all = parts(r)
	for _, alternatives := range [][]*js.Schema{r.AnyOf, r.OneOf} {
		if len(alternatives) > 0 {
			choice := &js.Schema{AnyOf: alternatives}
			all, c.split[choice] = append(all, choice), nil
		}
	}
	if len(all) == 0 {
		return nil
	}
	plain := *r
	plain.Ref = nil
	plain.RecursiveRef = nil
	plain.DynamicRef = nil
	plain.AllOf = nil
	plain.AnyOf = nil
	plain.OneOf = nil
	c.split[r], c.plain[&plain] = append(all, &plain), true
	return c.split[r]
}

// byParts gives a writer a second chance: it is compatible if one of its parts is, or all of its
// alternatives are. Their faults say more than those of a schema that only combines them.
func (c *comparison) byParts(f *faults, r, w *js.Schema) []string {
	for _, part := range parts(w) {
		if f.list = c.compare(f.at, r, part); f.list == nil {
			return nil
		}
	}
	for _, alternatives := range [][]*js.Schema{w.AnyOf, w.OneOf, byType(r, w)} {
		if len(alternatives) == 0 {
			continue
		}
		f.list = nil
		for _, alternative := range alternatives {
			f.add(c.compare(f.at, r, alternative))
		}
		if f.list == nil {
			return nil
		}
	}
	return f.list
}

// parts returns the schemas that apply in addition to the keywords of s.
func parts(s *js.Schema) []*js.Schema {
	all := []*js.Schema{s.Ref, s.RecursiveRef}
	if s.DynamicRef != nil {
		all = append(all, s.DynamicRef.Ref)
	}
	return append(slices.DeleteFunc(all, func(s *js.Schema) bool { return s == nil }), s.AllOf...)
}

// byType splits a writer of several types, so that each can match another of the reader's alternatives.
func byType(r, w *js.Schema) (split []*js.Schema) {
	if names := types(w); w.Types != nil && len(names) > 1 && len(r.AnyOf) > 0 {
		for _, name := range names {
			one := *w
			one.Types = new(js.Types)
			one.Types.Add(name)
			split = append(split, &one)
		}
	}
	return split
}

// direct compares the reader's own keywords with the writer's.
func (c *comparison) direct(at string, r, w *js.Schema) []string {
	f := &faults{at: at}
	if isFalse(r) {
		f.when(true, "the reader allows no value here, but the writer does")
		return f.list
	}
	reads := func(alternative *js.Schema) bool { return c.compare(at, alternative, w) == nil }
	f.when(len(r.AnyOf) > 0 && !slices.ContainsFunc(r.AnyOf, reads), "no alternative of the reader accepts all of the writer's values")
	for _, name := range types(w) {
		f.when(!has(r, name) && (name != "integer" || !has(r, "number")), "the reader does not accept the type %s", name)
	}
	compareValues(f, r, w)
	if has(w, "number") || has(w, "integer") {
		compareNumbers(f, r, w)
	}
	if has(w, "string") {
		compareCounts(f, "Length", r.MinLength, w.MinLength, r.MaxLength, w.MaxLength)
		f.when(r.Pattern != nil && (w.Pattern == nil || w.Pattern.String() != r.Pattern.String()), "the reader adds or changes a pattern")
	}
	if has(w, "array") {
		c.arrays(f, r, w)
	}
	if has(w, "object") {
		c.objects(f, r, w)
	}
	f.when(r.Not != nil && (w.Not == nil || c.compare(at, w.Not, r.Not) != nil), "the reader's not excludes more")
	if r.If != nil {
		f.when(w.If == nil || c.compare(at, r.If, w.If) != nil || c.compare(at, w.If, r.If) != nil, "the reader adds or changes an if")
		f.add(c.compare(at+"/then", orAny(r.Then), orAny(w.Then)))
		f.add(c.compare(at+"/else", orAny(r.Else), orAny(w.Else)))
	}
	return f.list
}

var allTypes = []string{"null", "boolean", "number", "string", "array", "object"}

// types returns the types that a schema's own keywords allow.
func types(s *js.Schema) []string {
	if s.Types != nil {
		return s.Types.ToStrings()
	}
	listed := values(s)
	if listed == nil {
		return allTypes
	}
	var found js.Types
	for _, v := range listed {
		found.Add(typeOf(v))
	}
	return found.ToStrings()
}

func has(s *js.Schema, name string) bool { return slices.Contains(types(s), name) }

func typeOf(v any) string {
	switch v := v.(type) {
	case bool:
		return "boolean"
	case string:
		return "string"
	case []any:
		return "array"
	case map[string]any:
		return "object"
	case json.Number:
		if _, err := v.Int64(); err == nil {
			return "integer"
		}
		return "number"
	}
	return "null"
}

// values returns a schema's const or enum, or nil.
func values(s *js.Schema) []any {
	switch {
	case s.Const != nil:
		return []any{*s.Const}
	case s.Enum != nil:
		return s.Enum.Values
	}
	return nil
}

func compareValues(f *faults, r, w *js.Schema) {
	accepted := map[string]bool{}
	for _, v := range values(r) {
		accepted[text(v)] = true
	}
	f.when(len(accepted) > 0 && values(w) == nil, "the reader accepts only listed values")
	for _, v := range values(w) {
		f.when(len(accepted) > 0 && !accepted[text(v)], "the reader does not accept the value %.100s", text(v))
	}
}

func text(v any) string {
	b, _ := json.Marshal(v) // it was decoded from JSON
	return string(b)
}

func compareNumbers(f *faults, r, w *js.Schema) {
	// within reports whether the writer's limit lies on the given side of the reader's, or on it.
	within := func(reader, writer *big.Rat, side int, orOn bool) bool {
		return writer != nil && (writer.Cmp(reader) == side || orOn && writer.Cmp(reader) == 0)
	}
	limit := func(name string, reader, inclusive, exclusive *big.Rat, side int, orOn bool) {
		f.when(reader != nil && !within(reader, inclusive, side, orOn) && !within(reader, exclusive, side, true), "the reader adds or tightens %s", name)
	}
	limit("minimum", r.Minimum, w.Minimum, w.ExclusiveMinimum, 1, true)
	limit("exclusiveMinimum", r.ExclusiveMinimum, w.Minimum, w.ExclusiveMinimum, 1, false)
	limit("maximum", r.Maximum, w.Maximum, w.ExclusiveMaximum, -1, true)
	limit("exclusiveMaximum", r.ExclusiveMaximum, w.Maximum, w.ExclusiveMaximum, -1, false)
	if r.MultipleOf != nil && r.MultipleOf.Sign() != 0 {
		f.when(w.MultipleOf == nil || !new(big.Rat).Quo(w.MultipleOf, r.MultipleOf).IsInt(), "the reader adds or tightens multipleOf")
	}
}

func compareCounts(f *faults, name string, readerMin, writerMin, readerMax, writerMax *int) {
	f.when(readerMin != nil && *readerMin > 0 && (writerMin == nil || *writerMin < *readerMin), "the reader adds or raises min%s", name)
	f.when(readerMax != nil && (writerMax == nil || *writerMax > *readerMax), "the reader adds or lowers max%s", name)
}

func isFalse(s *js.Schema) bool { return s.Bool != nil && !*s.Bool }

// orAny returns the schema of a keyword whose value is absent, a boolean or a schema.
func orAny(keyword any) *js.Schema {
	if s, _ := keyword.(*js.Schema); s != nil {
		return s
	}
	if keyword == false {
		return nothing
	}
	return anything
}

func sortedKeys[V any](all ...map[string]V) (keys []string) {
	for _, m := range all {
		keys = slices.AppendSeq(keys, maps.Keys(m))
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}
