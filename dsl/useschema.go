package dsl

import "maps"

// allowUse returns the schema of a pipeline in which $use can stand for any value, and x- keys are ignored.
func allowUse(pipeline object) object {
	use := object{
		useKey:  object{"type": "string", "description": "Takes this value from a file: `FILE`, `FILE#KEY` or `FILE#KEY.KEY`. Other keys beside it replace that value's."},
		withKey: object{"type": "object", "description": "Sets variables `${NAME}` for the value that `$use` names."},
	}
	s := orUseWithin(pipeline)
	maps.Copy(s["properties"].(object), use)
	s["definitions"].(object)["use"] = object{"type": "object", "required": []string{useKey}, "properties": use}
	s["patternProperties"] = object{"^" + extensionPrefix: object{"description": "Ignored; it can hold anchors."}}
	s["anyOf"] = []any{object{"required": s["required"]}, object{"required": []string{useKey}}}
	delete(s, "required")
	return s
}

// orUseWithin returns a copy of a schema whose members and items can also be a $use.
func orUseWithin(s object) object {
	s = maps.Clone(s)
	for keyword, value := range s {
		switch value := value.(type) {
		case []any:
			if keyword == "anyOf" {
				s[keyword] = orUseWithinEach(value)
			}
		case object:
			s[keyword] = orUseUnder(keyword, value)
		}
	}
	return s
}

func orUseWithinEach(alternatives []any) (out []any) {
	for _, s := range alternatives {
		out = append(out, orUseWithin(s.(object)))
	}
	return out
}

// orUseUnder is orUseWithin for the value of one keyword.
func orUseUnder(keyword string, value object) object {
	each := orUse
	switch keyword {
	case "additionalProperties", "items":
		return orUse(value)
	case "then", "else":
		return orUseWithin(value)
	case "definitions":
		each = orUseWithin
	case "properties", "patternProperties":
	default:
		return value
	}
	byName := object{}
	for name, s := range value {
		byName[name] = each(s.(object))
	}
	return byName
}

func orUse(s object) object {
	inner, outer := orUseWithin(s), object{}
	for _, keyword := range []string{"description", "default"} { // editors show them
		if value, ok := inner[keyword]; ok {
			outer[keyword] = value
			delete(inner, keyword)
		}
	}
	outer["anyOf"] = []any{inner, object{"$ref": "#/definitions/use"}}
	return outer
}
