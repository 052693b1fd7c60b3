package jsonschema

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/internal/registrytest"
	schemas "github.com/millrace/millrace/internal/schemas/jsonschema"
	"github.com/millrace/millrace/operators/columnar"
)

var pinned = map[string]any{"version": 1}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// topic is a topic with its registry.
type topic struct {
	*testing.T
	registry *registrytest.Registry
}

// newTopic registers versions, in which ' stands for ".
func newTopic(t *testing.T, versions ...string) topic {
	tp := topic{t, registrytest.New()}
	for _, text := range versions {
		tp.registry.Add("t-value", schemaType, quotes(text), nil)
	}
	return tp
}

func quotes(text string) string { return strings.ReplaceAll(text, "'", `"`) }

func (t topic) env() codec.Env { return codec.Env{Topic: "t", Registry: t.registry} }

func (t topic) latest() *codec.Schema {
	return must(t.registry.Version(t.Context(), "t-value", codec.Latest))
}

// read returns a payload of the latest version as a row of JSON, or the error of the start or the record.
func (t topic) read(columns string, options map[string]any, payload string) string {
	d := must(language.Format().NewDecoder(must(columnar.ParseSchema(columns)), nil, registrytest.Config(options)))
	if err := codec.Open(t.Context(), d, t.env()); err != nil {
		return err.Error()
	}
	if err := d.Decode(append(codec.AppendFrame(nil, t.latest().ID), quotes(payload)...)); err != nil {
		return err.Error()
	}
	b := d.Flush()
	return string(must(must(plain.NewEncoder(b.Schema, registrytest.Config(nil))).Encode(nil, b, 0)))
}

// write returns the record of a row without its frame, or the error of the start or the row.
func (t topic) write(columns string, options map[string]any, row string) string {
	d := must(plain.NewDecoder(must(columnar.ParseSchema(columns)), nil, registrytest.Config(nil)))
	if err := d.Decode([]byte(quotes(row))); err != nil {
		t.Fatal(err)
	}
	b := d.Flush()
	e := must(language.Format().NewEncoder(b.Schema, registrytest.Config(options)))
	if err := codec.Open(t.Context(), e, t.env()); err != nil {
		return err.Error()
	}
	record, err := e.Encode(nil, b, 0)
	if err != nil {
		return err.Error()
	}
	if _, _, payload, err := codec.Unframe(record, nil); err == nil {
		record = payload
	}
	return string(record)
}

// check compares JSON exactly, and an error by a part of its text.
func check(t *testing.T, what any, got, want string) {
	t.Helper()
	if json.Valid([]byte(quotes(want))) && got != quotes(want) || !strings.Contains(quotes(got), quotes(want)) {
		t.Errorf("%v:\n got %s\nwant %s", what, got, want)
	}
}

func TestReading(t *testing.T) {
	const order = `{'properties': {'id': {'type': 'integer', 'minimum': 5}, 'lines': {'items': {'$ref': '#/definitions/line'}}},
		'definitions': {'line': {'oneOf': [{'type': 'null'}, {'type': 'object', 'properties': {'sku': {'type': 'string'}, 'n': {'default': 1}}}]}}}`
	for _, c := range []struct{ schema, columns, payload, want string }{
		{order, "{id: int64}", `{'id': 1, 'other': 2}`, `{'id':1}`},
		{order, "{id: int64}", `{'id': 1.5}`, "field id: the number has a fraction"},
		{order, "{id: int64}", ``, "empty"},
		{order, "{lines: [{n: int64|null}]}", `{'lines': [{}]}`, `{'lines':[{'n':null}]}`},
		{order, "{di: int64}", `{}`, "column di cannot be read from every version of subject t-value: the field is missing"},
		{order, "{id: string}", `{}`, "the field is integer, which cannot be read as string"},
		{order, "{lines: [{skew: string}]}", `{}`, "column lines.skew"},
		{`{'type': 'object'}`, "{a: bool}", `{'a': true}`, `{'a':true}`},
		{`{'properties': {'b': {}}, 'additionalProperties': true}`, "{a: bool}", `{'a': true}`, `{'a':true}`},
		{`{'properties': {'b': {}}, 'patternProperties': {'^a': {'type': 'array'}}}`, "{a: bool}", `{}`, "is array"},
		{`{'allOf': [{'$ref': '#'}, {'properties': {'a': {'enum': ['x']}}}]}`, "{a: string}", `{'a': 'x'}`, `{'a':'x'}`},
		{`{'type': 'string'}`, "{id: string}", `'k'`, `{'id':'k'}`},
		{`{'type': 'string'}`, "{id: string}", `'k', 'x': 1`, errNotJSON.Error()},
		{`{'type': 'string'}`, "{a: string, b: string}", `'k'`, "cannot be read as an object"},
	} {
		check(t, c, newTopic(t, c.schema).read(c.columns, nil, c.payload), c.want)
	}
}

func TestTimesFollowALayout(t *testing.T) {
	tp := newTopic(t, `{'type':'object'}`)
	got := tp.read("{at: timestamp}", map[string]any{"time_format": "%d/%m/%Y"}, `{'at':'04/03/2026'}`)
	if want := `{"at":"2026-03-04T00:00:00Z"}`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAPinnedVersionGivesDefaults(t *testing.T) {
	tp := newTopic(t, `{'properties': {'a': {'default': 'x'}, 'l': {'items': {'properties': {'n': {'default': 1}}}}}}`, `{'type': 'object'}`)
	for payload, want := range map[string]string{
		` { } `:       `{'a':'x','l':null}`,
		`{'a': null}`: `{'a':null,'l':null}`,
		`{'\u006c' : [ {} , {'n': 2} ], 'a': 'y'}`: `{'a':'y','l':[{'n':1},{'n':2}]}`,
		`{'a': 'y'`: "byte 9",
	} {
		check(t, payload, tp.read("{a: string|null, l: [{n: int64}]}", pinned, payload), want)
	}
}

func TestARefIsNeverFetched(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the $ref was fetched") }))
	defer server.Close()
	file := filepath.Join(t.TempDir(), "open.json")
	if err := os.WriteFile(file, []byte("{}"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, ref := range []string{server.URL, "file://" + filepath.ToSlash(file)} {
		tp := newTopic(t, `{'$ref': '`+ref+`'}`)
		check(t, ref, tp.read("{a: bool}", nil, `{}`), "never fetched")
		check(t, ref, tp.write("{a: bool}", pinned, `{'a': true}`), "never fetched")
	}
	check(t, "the option file", newTopic(t).write("{a: bool}", map[string]any{"file": file}, `{'a': true}`), `{'a':true}`)
}

func TestWritingAnExistingVersion(t *testing.T) {
	const order = `{'additionalProperties': false, 'required': ['id'], 'properties': {'id': {'type': 'integer', 'minimum': 5}, 'any': {'minimum': 0},
		'note': {'type': ['string', 'null']}, 'lines': {'type': 'array', 'items': {'properties': {'sku': {'type': 'string', 'maxLength': 1}}}}}}`
	for _, c := range []struct{ schema, columns, row, want string }{
		{order, "{id: int64, note: string|null, lines: [{sku: string|null}]}", `{'id': 5}`, `{'id':5,'note':null}`},
		{order, "{lines: [{sku: string|null}], id: int64}", `{'id': 5, 'lines': [{}, {'sku': 'a'}]}`, `{'lines':[{},{'sku':'a'}],'id':5}`},
		{order, "{id: int64}", `{'id': 4}`, "the schema forbids the value: at '/id': minimum: got 4, want 5"},
		{order, "{id: int64|null}", `{}`, "missing property 'id'"},
		{order, "{id: int64, lines: [{sku: string}]}", `{'id': 4, 'lines': [{'sku': 'ab'}]}`, "value: at '/id': minimum: got 4, want 5; at '/lines/0/sku': maxLength"},
		{order, "{id: int64, any: json}", `{'id': 5, 'any': 1e999999999}`, "an exponent beyond"},
		{order, "{id: int64, extra: bool}", `{'id': 5, 'extra': true}`, "the schema allows no property extra"},
		{order, "{note: string}", `{'note': ''}`, "the property id is required, and no column has its name"},
		{order, "{id: timestamp}", `{'id': '2026-01-31'}`, "column id is written as string, and the schema wants integer"},
		{`{'properties': {'a': {'pattern': '(?=x)'}}}`, "{a: string}", `{'a': 'y'}`, "syntax of RE2"},
		{`{'type': 'integer'}`, "{id: int64}", `{'id': 5}`, `5`},
	} {
		check(t, c.row, newTopic(t, c.schema).write(c.columns, pinned, c.row), c.want)
	}
}

func TestDerivedSchemaHoldsEveryType(t *testing.T) {
	const columns = "{s: string, b: bool, i: int64|null, f: float64, d: decimal(2), y: bytes, t: timestamp(ms), j: json, o: {n: int64|null}, l: [[bool|null]], lo: [{a: string}]}"
	tp := newTopic(t)
	for _, row := range []string{
		`{'s':'<ü>','b':true,'i':1,'f':1.5,'d':19.99,'y':'/w==','t':'2026-01-31T10:00:00Z','j':[1],'o':{'n':1},'l':[[null,true],null],'lo':[{'a':''}]}`,
		`{'s':'','b':false,'i':null,'f':0,'d':0.00,'y':'','t':'1970-01-01T00:00:00Z','j':{},'o':null,'l':null,'lo':null}`,
	} {
		check(t, "written", tp.write(columns, nil, row), row)
		check(t, "read", tp.read(columns, nil, row), row)
		if _, err := must(newTranslator(tp.latest())).AppendPayload(nil, []byte(quotes(row))); err != nil {
			t.Error(err)
		}
	}
	want := strings.NewReplacer("y: bytes", "y: string", "j: json", "j: json|null").Replace(columns)
	check(t, "columns", must(must(newTranslator(tp.latest())).Columns(nil)).String(), want)
}

func TestDerivedVersionsAreBackwardCompatible(t *testing.T) {
	tp := newTopic(t)
	var earlier []*schemas.Schema
	for _, columns := range []string{"{a: int64, n: int64|null, o: {x: int64}}", "{a: int64, n: int64, b: int64, o: {y: int64}}", "{b: int64, p: {x: int64}}"} {
		for range 2 { // a second run registers nothing
			tp.write(columns, nil, `{'a': 1, 'n': 1, 'b': 1, 'o': {'x': 1, 'y': 1}, 'p': {'x': 1}}`)
		}
		s := tp.latest()
		parsed := must(schemas.Parse(s.Text, nil))
		if w := (&writer{schema: must(columnar.ParseSchema(columns))}); s.Version != len(earlier)+1 || !w.derives(s, parsed) {
			t.Errorf("%s: version %d is not derived again: %s", columns, s.Version, s.Text)
		}
		for _, old := range earlier {
			if faults := parsed.CanRead(old); faults != nil {
				t.Errorf("%s: %v", columns, faults)
			}
		}
		earlier = append(earlier, parsed)
	}
	check(t, "version 1", must(tp.registry.Version(t.Context(), "t-value", 1)).Text, `{'$schema':'`+draft7+`','title':'TValue','type':'object','properties':{'a':{'type':'integer'},`+
		`'n':{'type':['integer','null']},'o':{'type':'object','properties':{'x':{'type':'integer'}},'required':['x'],'additionalProperties':false}},'required':['a','o'],'additionalProperties':false}`)
}

func TestColumns(t *testing.T) {
	for schema, want := range map[string]string{
		`{'required': ['z'], 'properties': {'z': {'type': 'number', 'multipleOf': 0.01}, 'a': {'type': ['string', 'integer']}}}`:                    "{z: decimal(2), a: json|null}",
		`{'properties': {'at': {'oneOf': [{'type': 'null'}, {'type': 'integer', 'title': '` + connectTimestamp + `'}]}}}`:                           "{at: timestamp(ms)|null}",
		`{'type': 'object', 'properties': {'next': {'$ref': '#'}, 'all': {'type': 'array', 'items': {'$ref': '#'}}, 'kind': {'enum': ['a', 'b']}}}`: "{next: json|null, all: json|null, kind: string|null}",
		`{'type': 'string'}`: "{value: string}",
		`{'properties': {'m': {'type': 'object', 'additionalProperties': {'type': 'integer'}}, 'o': {'type': 'object'}}}`: `{m: {"*": int64}, o: json|null}`,
	} {
		check(t, schema, must(must(newTranslator(newTopic(t, schema).latest())).Columns(nil)).String(), want)
	}
}

func TestColumnsAreBounded(t *testing.T) {
	var definitions string
	for i := range 60 {
		definitions += fmt.Sprintf(`'d%d': {'properties': {'a': {'$ref': '#/definitions/d%d'}, 'b': {'$ref': '#/definitions/d%[2]d'}}},`, i, i+1)
	}
	s := newTopic(t, `{'$ref': '#/definitions/d0', 'definitions': {`+definitions+`'d60': {}}}`).latest()
	if n := len(must(must(newTranslator(s)).Columns(nil)).Columns); n > 2*maxExpanded {
		t.Errorf("%d columns", n)
	}
}

func TestTranslator(t *testing.T) {
	tr := must(newTranslator(newTopic(t, `{'required': ['a']}`).latest()))
	check(t, "a line", string(must(tr.AppendJSON([]byte("["), []byte("{\n\"b\": 1.50 }"))))+"]", `[{'b':1.50}]`)
	for in, want := range map[string]string{`{"b": 1}`: "missing property", `{"a": 1} 2`: "not JSON", "{\"a\": \"\xff\"}": "not JSON"} {
		_, err := tr.AppendPayload(nil, []byte(in))
		check(t, in, fmt.Sprint(err), want)
	}
}

func tokens(text []byte) (n int) {
	for d := json.NewDecoder(bytes.NewReader(text)); ; n++ {
		if _, err := d.Token(); err != nil {
			return n
		}
	}
}

// FuzzPatch compares a patch of text with the same edits of a tree.
func FuzzPatch(f *testing.F) {
	for _, seed := range []string{`{"a":null,"b":[{"a":null},[{}],1,null]}`, ` { "b" : { "a" : 1 } , "\u0061" : null } `, `[]`, `{"a":1,"a":null}`, `{"a":nul}`, `"\ud800"`, ``, `{"\ud800":1}`} {
		f.Add([]byte(seed))
	}
	inner := &patch{omitNull: map[string]bool{"a": true}}
	outer := &patch{omitNull: inner.omitNull, within: map[string]*patch{"b": inner}}
	var edit func(p *patch, v any)
	edit = func(p *patch, v any) {
		elements, _ := v.([]any)
		for _, e := range elements {
			edit(p, e)
		}
		members, _ := v.(map[string]any)
		for name, member := range members {
			if member == nil && p.omitNull[name] {
				delete(members, name)
			} else if p.within[name] != nil {
				edit(p.within[name], member)
			}
		}
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		out := outer.apply(nil, in)
		var got, want any
		if json.Unmarshal(in, &want) != nil || !utf8.Valid(in) || tokens(in) != tokens(must(json.Marshal(want))) {
			return // a tree cannot hold it, or loses a member whose name comes twice
		}
		if edit(outer, want); json.Unmarshal(out, &got) != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s became %s", in, out)
		}
	})
}

// A column turned null without a word when a producer renamed its property.
func TestASchemaThatLacksAColumnWarnsOnce(t *testing.T) {
	tp := newTopic(t, `{'properties': {'a': {}, 'b': {'default': 1}}}`, `{'properties': {'c': {}}}`)
	d := must(language.Format().NewDecoder(must(columnar.ParseSchema("{a: int64|null, b: int64}")), nil, registrytest.Config(pinned)))
	must(0, codec.Open(t.Context(), d, tp.env()))
	must(0, d.Decode(append(codec.AppendFrame(nil, tp.latest().ID), "{}"...)))
	check(t, "the warning", codec.Warning(d), "schema 2 has no field for a, so")
	if again := codec.Warning(d); again != "" {
		t.Errorf("it warns again: %s", again)
	}
}
