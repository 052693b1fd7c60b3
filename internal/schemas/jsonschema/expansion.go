package jsonschema

import (
	"fmt"
	"maps"
	"slices"

	js "github.com/santhosh-tekuri/jsonschema/v6"
)

// maxExpansion bounds the subschemas that one value is checked against. The validator remembers no
// results, so forty definitions that each refer twice to the one before would take it a day.
const maxExpansion = 50_000

// Faults returns what Parse has let pass, but makes the schema too costly to validate with.
func (s *Schema) Faults() (faults []string) {
	if s.patterns.instructions > maxInstructions {
		faults = append(faults, fmt.Sprintf("the patterns compile to more than %d instructions; use minLength and maxLength in place of long repetitions", maxInstructions))
	}
	sizes := map[*js.Schema]int{}
	if slices.ContainsFunc(s.all, func(p *js.Schema) bool { return expansion(p, sizes) > maxExpansion }) {
		faults = append(faults, fmt.Sprintf("the references expand to more than %d subschemas for one value; refer to each definition once", maxExpansion))
	}
	return faults
}

// expansion counts the subschemas that apply to the same value as s, each as often as it is reached.
func expansion(s *js.Schema, sizes map[*js.Schema]int) int {
	if sizes[s] == 0 {
		sizes[s] = 1 // for a reference back to s, where the validator stops too
		n := 1
		for _, part := range inPlace(s) {
			n = min(n+expansion(part, sizes), maxExpansion+1)
		}
		sizes[s] = n
	}
	return sizes[s]
}

// inPlace returns the subschemas that apply to the same value as s.
func inPlace(s *js.Schema) []*js.Schema { return Append(evaluating(s), s.Not) }

// evaluating returns those whose items and properties count as evaluated.
func evaluating(s *js.Schema) []*js.Schema {
	all := Append(parts(s), s.AnyOf, s.OneOf, s.If, s.Then, s.Else)
	all = Append(all, slices.Collect(maps.Values(s.Dependencies))...)
	return slices.AppendSeq(all, maps.Values(s.DependentSchemas))
}

// subschemas returns all the schemas that the keywords of s name.
func subschemas(s *js.Schema) []*js.Schema {
	all := Append(inPlace(s), s.PropertyNames, s.AdditionalProperties, s.UnevaluatedProperties,
		s.Items, s.AdditionalItems, s.PrefixItems, s.Items2020, s.Contains, s.UnevaluatedItems, s.ContentSchema)
	return slices.AppendSeq(slices.AppendSeq(all, maps.Values(s.Properties)), maps.Values(s.PatternProperties))
}

// Append appends the values of keywords that hold a schema or a list of them.
func Append(all []*js.Schema, keywords ...any) []*js.Schema {
	for _, keyword := range keywords {
		if one, _ := keyword.(*js.Schema); one != nil {
			all = append(all, one)
		} else if list, ok := keyword.([]*js.Schema); ok {
			all = append(all, list...)
		}
	}
	return all
}

// Reachable returns the roots and all that next leads to, each once.
func Reachable(roots []*js.Schema, next func(*js.Schema) []*js.Schema) (all []*js.Schema) {
	seen := map[*js.Schema]bool{}
	for todo := slices.Clone(roots); len(todo) > 0; todo = todo[1:] {
		if s := todo[0]; !seen[s] {
			seen[s] = true
			all = append(all, s)
			todo = append(todo, next(s)...)
		}
	}
	return all
}
