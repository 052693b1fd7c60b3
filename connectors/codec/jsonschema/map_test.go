package jsonschema

import "testing"

func TestMaps(t *testing.T) {
	const columns, row = `m: {"*": {n: int64|null}}`, `{'m':{'a':{'n':1},'b':{'n':null}}}`
	tp := newTopic(t)
	check(t, "written", tp.write(columns, nil, row), row)
	check(t, "derived", tp.latest().Text, `'m':{'type':['object','null'],'additionalProperties':{'type':'object'`)
	check(t, "read", tp.read(columns, nil, row), row)
	check(t, "other values", tp.read(`m: {"*": string}`, nil, row), "cannot be read as string")

	tp = newTopic(t, `{'properties': {'m': {'additionalProperties': {'properties': {'n': {'type': 'integer', 'default': 7}}}}}}`)
	check(t, "defaults", tp.read(columns, pinned, `{'m':{'a':{}}}`), `{'m':{'a':{'n':7}}}`)
	check(t, "forbidden nulls", tp.write(columns, pinned, row), `{'m':{'a':{'n':1},'b':{}}}`)
}
