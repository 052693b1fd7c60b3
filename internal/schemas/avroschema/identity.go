package avroschema

import (
	"encoding/json"
	"maps"
)

// Identity returns a text that is equal for schemas that differ only in notation: in spacing, in the
// order of attributes, in how names get their namespaces, and in {"type": "string"} for "string". Unlike
// Avro's canonical form it keeps logical types, defaults, aliases, docs and all other attributes.
//
// The text is a schema itself, with the imported types written out.
func (s *Schema) Identity() string {
	text, err := json.Marshal(s.Root.notation(map[*Type]bool{}, ""))
	if err != nil {
		panic("avroschema: " + err.Error()) // all values come from JSON
	}
	return string(text)
}

// notation returns a type as a value for encoding/json, which sorts members.
func (t *Type) notation(written map[*Type]bool, namespace string) any {
	switch {
	case t.Kind <= String && len(t.Attributes) == 0:
		return t.Kind.String()
	case written[t]:
		return absolute(t.Name, namespace)
	case t.Kind == Union:
		branches := make([]any, len(t.Branches))
		for i, b := range t.Branches {
			branches[i] = b.notation(written, namespace)
		}
		return branches
	}
	def := maps.Clone(t.Attributes)
	def["type"] = t.Kind.String()
	if t.Name != "" {
		written[t], def["name"] = true, absolute(t.Name, namespace)
		namespace, _ = splitName(t.Name)
	}
	var aliases []string
	for _, alias := range t.aliases {
		aliases = append(aliases, absolute(alias, namespace))
		def["aliases"] = aliases
	}
	switch t.Kind {
	case Record:
		fields := make([]any, len(t.Fields))
		for i, f := range t.Fields {
			fields[i] = f.notation(written, namespace)
		}
		def["fields"] = fields
	case Enum:
		def["symbols"] = append([]string{}, t.Symbols...)
	case Fixed:
		def["size"] = t.Size
	case Array:
		def["items"] = t.Elem.notation(written, namespace)
	case Map:
		def["values"] = t.Elem.notation(written, namespace)
	}
	return def
}

func (f *Field) notation(written map[*Type]bool, namespace string) any {
	def := maps.Clone(f.attributes)
	def["name"], def["type"] = f.Name, f.Type.notation(written, namespace)
	if len(f.Aliases) > 0 {
		def["aliases"] = f.Aliases
	}
	return def
}

// absolute writes a full name so that it does not take on the enclosing namespace.
func absolute(name, enclosing string) string {
	if fullName(name, enclosing) != name {
		return "." + name
	}
	return name
}
