package jsonschema

import (
	"fmt"
	"slices"

	js "github.com/santhosh-tekuri/jsonschema/v6"
)

// unevaluated compares the reader's unevaluatedItems and unevaluatedProperties with what the writer's
// subschemas allow, where none of the reader's provides for it. The writer's own keywords of these names say
// nothing about such items and properties.
func (c *comparison) unevaluated(f *faults, r, w *js.Schema) {
	if r.UnevaluatedItems == nil && r.UnevaluatedProperties == nil {
		return
	}
	readers, writers := Reachable([]*js.Schema{r}, evaluating), Reachable([]*js.Schema{w}, evaluating)
	for _, part := range writers {
		if c.steps += len(readers) * (1 + len(part.Properties) + len(part.PatternProperties)); c.steps > maxSteps {
			return
		}
		if r.UnevaluatedItems != nil {
			c.unevaluatedItems(f, r.UnevaluatedItems, readers, part)
		}
		if r.UnevaluatedProperties != nil {
			c.unevaluatedProperties(f, r.UnevaluatedProperties, readers, part)
		}
	}
}

func (c *comparison) unevaluatedItems(f *faults, limit *js.Schema, readers []*js.Schema, w *js.Schema) {
	covered, contains := 0, false
	for i, r := range readers {
		tuple, rest := ownItems(r)
		if rest != nil || i > 0 && r.UnevaluatedItems != nil {
			return
		}
		covered, contains = max(covered, len(tuple)), contains || r.Contains != nil
	}
	tuple, rest := ownItems(w)
	beyond := Append(nil, tuple[min(covered, len(tuple)):], rest, w.UnevaluatedItems)
	if !contains {
		beyond = Append(beyond, w.Contains)
	}
	for _, item := range beyond {
		f.add(c.compare(f.at+"/unevaluatedItems", limit, item))
	}
}

func (c *comparison) unevaluatedProperties(f *faults, limit *js.Schema, readers []*js.Schema, w *js.Schema) {
	for i, r := range readers {
		if r.AdditionalProperties != nil || i > 0 && r.UnevaluatedProperties != nil {
			return
		}
	}
	at := f.at + "/unevaluatedProperties"
	for _, name := range sortedKeys(w.Properties) {
		if !slices.ContainsFunc(readers, func(r *js.Schema) bool { return declares(r, name) }) {
			f.add(c.compare(fmt.Sprintf("%s, property %q", at, name), limit, w.Properties[name]))
		}
	}
	written := byPattern(w)
	for _, pattern := range sortedKeys(written) {
		if !slices.ContainsFunc(readers, func(r *js.Schema) bool { return byPattern(r)[pattern] != nil }) {
			f.add(c.compare(at, limit, written[pattern]))
		}
	}
	if w.AdditionalProperties != nil || w.UnevaluatedProperties != nil {
		f.add(c.compare(at, limit, others(w)))
	}
}

func declares(s *js.Schema, name string) bool {
	for pattern := range s.PatternProperties {
		if pattern.MatchString(name) {
			return true
		}
	}
	return s.Properties[name] != nil
}
