package jsonschema

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	js "github.com/santhosh-tekuri/jsonschema/v6"
)

func (c *comparison) arrays(f *faults, r, w *js.Schema) {
	compareCounts(f, "Items", r.MinItems, w.MinItems, r.MaxItems, w.MaxItems)
	f.when(r.UniqueItems && !w.UniqueItems, "the reader adds uniqueItems")
	read, written := items(r), items(w)
	for i := range max(len(read), len(written)) {
		at := f.at + "/items"
		if len(read)+len(written) > 2 {
			at += fmt.Sprint("/", i)
		}
		f.add(c.compare(at, read[min(i, len(read)-1)], written[min(i, len(written)-1)]))
	}
	if r.Contains != nil {
		f.when(w.Contains == nil || c.compare(f.at, r.Contains, w.Contains) != nil, "the reader adds or tightens contains")
		compareCounts(f, "Contains", r.MinContains, w.MinContains, r.MaxContains, w.MaxContains)
	}
}

// items returns the schemas of an array's positions. The last one holds for all further positions.
func items(s *js.Schema) []*js.Schema {
	tuple, rest := ownItems(s)
	return append(slices.Clip(tuple), orAny(cmp.Or(rest, s.UnevaluatedItems)))
}

// ownItems returns the schemas of the first positions, and that of the others or nil, however the draft spells them.
func ownItems(s *js.Schema) (tuple []*js.Schema, rest *js.Schema) {
	switch items := s.Items.(type) {
	case *js.Schema:
		return nil, items
	case []*js.Schema:
		if s.AdditionalItems != nil {
			rest = orAny(s.AdditionalItems)
		}
		return items, rest
	}
	return s.PrefixItems, s.Items2020
}

func (c *comparison) objects(f *faults, r, w *js.Schema) {
	compareCounts(f, "Properties", r.MinProperties, w.MinProperties, r.MaxProperties, w.MaxProperties)
	required := map[string]bool{}
	for _, name := range w.Required {
		required[name] = true
	}
	for _, name := range r.Required {
		f.when(!required[name] && orAny(r.Properties[name]).Default == nil, "the reader requires the property %q, which the writer can omit", name)
	}
	for _, name := range sortedKeys(r.Properties, w.Properties) {
		c.property(f, name, r, w)
	}
	read, written := byPattern(r), byPattern(w)
	for _, pattern := range sortedKeys(read, written) {
		at := f.at + "/patternProperties/" + pattern
		f.add(c.compare(at, cmp.Or(read[pattern], others(r)), cmp.Or(written[pattern], others(w))))
		if written[pattern] == nil && c.steps <= maxSteps { // a new pattern may overlap any of the writer's
			for _, other := range sortedKeys(written) {
				f.add(c.compare(at, read[pattern], written[other]))
			}
		}
	}
	f.add(c.compare(f.at+"/additionalProperties", others(r), others(w)))
	f.add(c.compare(f.at+"/propertyNames", orAny(r.PropertyNames), orAny(w.PropertyNames)))
	read, written = dependencies(r), dependencies(w)
	for _, name := range sortedKeys(read) {
		f.add(c.compare(f.at+"/dependencies/"+name, read[name], orAny(written[name])))
	}
}

func (c *comparison) property(f *faults, name string, r, w *js.Schema) {
	c.steps += len(r.PatternProperties) + len(w.PatternProperties)
	if c.steps > maxSteps {
		return
	}
	written := governing(w, name)
	for _, read := range governing(r, name) {
		found := c.compare(f.at+"/properties/"+name, read, written[0])
		switch {
		case found == nil || slices.ContainsFunc(written[1:], func(also *js.Schema) bool { return c.compare("", read, also) == nil }):
		case written[0] == anything && w.Properties[name] == nil:
			f.when(true, "the reader adds the property %q, which the writer's open object can hold with any value; set additionalProperties to false from the first version on", name)
		case isFalse(read) && r.Properties[name] == nil:
			f.when(true, "the reader's closed object lacks the property %q", name)
		default:
			f.add(found)
		}
	}
}

// governing returns the schemas that a property must satisfy, its own first.
func governing(s *js.Schema, name string) (all []*js.Schema) {
	if own := s.Properties[name]; own != nil {
		all = append(all, own)
	}
	matching := map[string]*js.Schema{}
	for pattern, schema := range s.PatternProperties {
		if pattern.MatchString(name) {
			matching[pattern.String()] = schema
		}
	}
	for _, pattern := range sortedKeys(matching) {
		all = append(all, matching[pattern])
	}
	if all == nil {
		all = append(all, others(s))
	}
	return all
}

// others returns the schema of the properties that s does not name.
func others(s *js.Schema) *js.Schema {
	if s.AdditionalProperties == nil {
		return orAny(s.UnevaluatedProperties)
	}
	return orAny(s.AdditionalProperties)
}

func byPattern(s *js.Schema) map[string]*js.Schema {
	all := map[string]*js.Schema{}
	for pattern, schema := range s.PatternProperties {
		all[pattern.String()] = schema
	}
	return all
}

// dependencies returns what the presence of each property implies, however the draft spells it.
func dependencies(s *js.Schema) map[string]*js.Schema {
	all := map[string]*js.Schema{}
	maps.Copy(all, s.DependentSchemas)
	for name, implied := range s.Dependencies {
		if names, ok := implied.([]string); ok {
			implied = &js.Schema{Required: names}
		}
		all[name] = orAny(implied)
	}
	for name, names := range s.DependentRequired {
		all[name] = &js.Schema{Required: names, Ref: all[name]}
	}
	return all
}
