package apitest_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// editing returns a pipeline from the JSON file in.jsonl to out.jsonl, whose operators follow each other.
func editing(dir, source, sink string, operators ...string) string {
	text := fmt.Sprintf("pipeline: p\nsources: {o0: {file: %q, %s}}\n", filepath.Join(dir, "in.jsonl"), source)
	if operators != nil {
		text += "operators:\n"
	}
	for i, o := range operators {
		if !strings.HasPrefix(o, "sql:") && !strings.HasPrefix(o, "from:") {
			o = fmt.Sprintf("from: o%d, %s", i, o)
		}
		text += fmt.Sprintf("  o%d: {%s}\n", i+1, o)
	}
	return text + fmt.Sprintf("sinks: {out: {from: o%d, file: %q, %s}}\n", len(operators), filepath.Join(dir, "out.jsonl"), sink)
}

// edit runs operators over the text of a file, and returns the lines that they write.
func edit(t *testing.T, source, sink, input string, operators ...string) []string {
	t.Helper()
	dir := t.TempDir()
	succeeds(t, os.WriteFile(filepath.Join(dir, "in.jsonl"), []byte(input+"\n"), 0o644))
	succeeds(t, open(t, editing(dir, source, sink, operators...)).Run(t.Context()))
	out, err := os.ReadFile(filepath.Join(dir, "out.jsonl"))
	succeeds(t, err)
	return strings.Split(strings.TrimSpace(string(out)), "\n")
}

// A job that masked one field lost all undeclared fields, and wrote "*":null instead.
func TestUndeclaredMembers(t *testing.T) {
	t.Parallel()
	const (
		flat   = `schema: {id: int64, "*": json}`
		nested = `schema: {user: {id: int64|null, "*": json}}`
		listed = `schema: {items: [{sku: string, "*": json}]}`
		timed  = `schema: {id: int64, at: timestamp(s), "*": json}, event_time: {field: at, out_of_order: 0s}`
		exact  = `"n":18446744073709551615,"d":1.10,"e":1e400,"s":"\u00e9\/","z":null,"o":{"b":[1.0],"a":{}}`
		sorted = `"d":1.10,"e":1e400,"n":18446744073709551615,"o":{"b":[1.0],"a":{}},"s":"é/","z":null`
		email  = `{"id":1,"email":"a@b","x":2,"\u0065mail":"c@d"}`
		twice  = `{"id":1,"at":1800000000,"v":1.10}` + "\n" + `{"id":1,"at":1800000001,"v":2.20}`
	)
	for _, c := range []struct {
		name, source, input string
		operators           []string
		want                string
	}{
		{"exact values", flat, `{"id":1,` + exact + `}`, []string{`set: {id: id + 1}`}, `{"id":2,` + exact + `}`},
		{"a member named *", flat, `{"*":{"a":1},"id":1}`, nil, `{"id":1,"*":{"a":1}}`},
		{"the whole record", `schema: {"*": json}`, `{"b":1,"a":2} {}`, nil, `{"b":1,"a":2} {}`},
		{"several lines", flat, "{\"o\": {\n \"a\": \"x y\"\n},\n\"id\": 1}", nil, `{"id":1,"o":{"a":"x y"}}`},
		{"absent objects", nested, `{"user":{}} {"user":null} {}`, nil, `{"user":{"id":null}} {"user":null} {"user":null}`},
		{"a map stays a map", `schema: {m: {"*": json}}`, `{"m":{"b":1,"a":2},"x":1}`, nil, `{"m":{"a":2,"b":1}}`},
		{"a declared name, repeated", `schema: {email: string, "*": json}`, email, []string{`set: {email: mask(email)}`}, `{"email":"***","id":1,"x":2}`},
		{"a declared name, dropped", `schema: {email: string, "*": json}`, email, []string{`drop: [email]`}, `{"id":1,"x":2}`},
		{"set wins", flat, email, []string{`set: {email: '"-"'}`}, `{"id":1,"email":"-","x":2}`},
		{"rename wins", flat, email, []string{`rename: {id: email}`}, `{"email":1,"x":2}`},
		{"set, then drop", flat, email, []string{`set: {email: '"-"'}`, `drop: [email]`}, `{"id":1,"x":2}`},
		{"set, then one column", flat, email, []string{`set: {email: '"-"'}`, `rename: {"*": extra}`}, `{"id":1,"extra":{"x":2},"email":"-"}`},
		{"set in an object", nested, `{"user":` + email + `}`, []string{`set: {user.email: '"-"'}`}, `{"user":{"id":1,"email":"-","x":2}}`},
		{"only * is left", nested, `{"user":{"id":1,"x":2}}`, []string{`drop: [user.id]`}, `{"user":{"x":2}}`},
		{"map names it", flat, `{"id":1,"x":2}`, []string{`map: {n: id, "*": '$env["*"]'}`}, `{"n":1,"x":2}`},
		{"spread an object", nested, `{"user":{"id":1,` + exact + `}}`, []string{`map: {"*": user}`}, `{"id":1,` + sorted + `}`},
		{"spread a merge", flat, `{"id":1,` + exact + `}`, []string{`set: {"*": 'merge($env["*"], {a: id, id: 0})'}`}, `{"id":1,"a":1,` + sorted + `}`},
		{"elements", listed, `{"items":[{"sku":"a",` + exact + `},{"sku":"b"}]}`, []string{`set: {items: 'map(items, merge(#, {sku: upper(.sku)}))'}`},
			`{"items":[{"sku":"A",` + exact + `},{"sku":"B"}]}`},
		{"unnest", listed, `{"items":[{"sku":"a","x":1.10}]}`, []string{`unnest: items`}, `{"items":{"sku":"a","x":1.10}}`},
		{"functions of objects", nested, `{"user":{"id":1,"x":1.10}}`,
			[]string{`map: {j: json(user), k: keys(user), has: '"x" in user', star: '"*" in user', m: to_map(user), both: 'merge(user, user)'}`},
			`{"j":{"id":1,"x":1.10},"k":["id","x"],"has":true,"star":false,"m":{"id":1,"x":1.10},"both":{"id":1,"x":1.10}}`},
		{"a literal * is data", flat, `{"id":1,"x":2}`, []string{`map: {j: 'json({"*": {a: id}})'}`}, `{"j":{"*":{"a":1}}}`},
		{"dedup", timed, twice, []string{`dedup: {by: id, within: 1h}`, `drop: [at]`}, `{"id":1,"v":1.10}`},
		{"last", timed, twice, []string{`aggregate: {by: id, window: {tumbling: 1h}, compute: {"*": 'last($env["*"])'}}`, `drop: [window_start, window_end]`}, `{"id":1,"v":2.20}`},
		{"top", timed, twice, []string{`top: {rows: 1, order: at desc, window: {tumbling: 1h}}`, `map: {"*": '$env["*"]'}`}, `{"v":2.20}`},
		{"table", flat, `{"id":1,"v":1.10}`, []string{`table: {key: id}`}, `{"change":"set","id":1,"v":1.10}`},
		{"join", timed, `{"id":1,"at":1800000000,"v":1.10}`, []string{`rename: {"*": other, at: then}`,
			`from: {left: o0, right: o1}, join: {on: id, within: 1s}`, `drop: [at, then]`}, `{"id":1,"other":{"v":1.10},"v":1.10}`},
		{"SELECT *", flat, email, []string{`sql: 'SELECT *, ''-'' AS email FROM o0'`}, `{"id":1,"email":"-","x":2}`},
		{"SQL reads a member", flat, `{"id":1,"x":2}`, []string{`sql: 'SELECT "*"->>''x'' AS y, "*" FROM o0'`}, `{"y":"2","x":2}`},
		{"a name in SQL is no path", `schema: {u: json}`, `{"u":{"a":1}}`, []string{`sql: 'SELECT u, 2 AS "u.a" FROM o0'`}, `{"u":{"a":1},"u.a":2}`},
		{"a dotted name without its column", `schema: {u: json}`, `{"u":{"a":1}}`, []string{`map: {u.a: int(u.a)}`}, `{"u.a":1}`},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			same(t, strings.Join(edit(t, c.source, "format: json", c.input, c.operators...), " "), c.want)
		})
	}
}

// A column that was merely named "*" lost its name in JSON, and was refused by other formats, in pipelines that
// declared no "*": json. Each wanted value is that of release c3066ce2, in which json(literal) was json.
func TestAStarThatIsNotDeclared(t *testing.T) {
	t.Parallel()
	const (
		input   = `{"id":1,"j":{"a":1},"u":{"a":1,"*":{"b":2}},"l":[{"a":1,"*":{"b":2}}],"*":{"c":3}}`
		plain   = `schema: {id: int64, j: json}`
		literal = `schema: {id: int64, "*": json(literal), u: {a: int64, "*": json(literal)|null}, l: '[{a: int64, *: json}]'}`
	)
	for _, c := range []struct{ source, input, operator, format, want string }{
		{plain, input, `map: {"*": j}`, "json", `{"*":{"a":1}}`},
		{plain, input, `map: {"*": j}`, "csv", `* "{""a"":1}"`},
		{plain, input, `map: {"*": '{a: id}'}`, "json", `{"*":{"a":1}}`},
		{plain, input, `rename: {j: "*"}`, "json", `{"id":1,"*":{"a":1}}`},
		{plain, input, `map: {l: '[{"*": j, a: 2}]'}`, "json", `{"l":[{"*":{"a":1},"a":2}]}`},
		{plain, input, `map: {m: 'merge({"*": j}, {"*": j, a: 2})'}`, "csv", `m.*,m.a "{""a"":1}",2`},
		{plain, input, `aggregate: {compute: {"*": 'max_by(j, id)'}}`, "json", `{"change":"set","*":{"a":1}}`},
		{plain, input, `sql: 'SELECT j AS "*", id, id + 1 AS id FROM o0'`, "json", `{"*":{"a":1},"id":1,"id_2":2}`},
		{`schema: {u: {a: int64}}`, input, `rename: {u: "*"}`, "json", `{"*":{"a":1}}`},
		{`format: csv, schema: {id: int64, "*": json}`, "id,*\n1,[2]", `filter: true`, "json", `{"id":1,"*":[2]}`},
		{literal, input, `filter: true`, "json", `{"id":1,"*":{"c":3},"u":{"a":1,"*":{"b":2}},"l":[{"a":1,"*":{"b":2}}]}`},
		{literal, input, `map: {u: json(u), k: 'keys(l[0])'}`, "json", `{"u":{"*":{"b":2},"a":1},"k":["*","a"]}`},
	} {
		same(t, strings.Join(edit(t, c.source, "format: "+c.format, c.input, c.operator), " "), c.want)
	}
}

func TestBothKindsOfStar(t *testing.T) {
	t.Parallel()
	const source, input = `schema: {u: {a: int64, "*": json}, "*": json(literal)}`, `{"u":{"a":1,"b":2},"*":{"c":3},"d":4}`
	same(t, edit(t, source, "format: json", input, `set: {"*": 'merge($env["*"], {e: 5})'}`), []string{`{"u":{"a":1,"b":2},"*":{"c":3,"e":5}}`})
	same(t, edit(t, source, "format: json", input, `drop: ["*"]`, `map: {"*": u}`), []string{`{"a":1,"b":2}`})

	merging := func(rename string) error {
		_, err := dsl.Parse("p.yaml", []byte(`pipeline: p
sources: {a: {topic: a, schema: {"*": json}}, b: {topic: b, schema: {"*": json(literal)}}}
operators: {x: {from: a, `+rename+`}, y: {from: b, `+rename+`}}
sinks: {out: {from: [x, y], topic: out}}`), dsl.Catalog{})
		return err
	}
	failsWith(t, merging(`filter: true`), "rename the column in both inputs")
	succeeds(t, merging(`rename: {"*": extra}`))
}

// With user: json, a mask of user.email left the address readable, and added a field "user.email".
func TestUnreachableMembers(t *testing.T) {
	t.Parallel()
	const input = `{"user":{"email":"a@b","x":1.10}}`
	const inObject, atTop = `user: {email: json|null, "*": json}`, `user: {email: json|null, "*": json}, "*": json`
	for _, c := range []struct{ schema, operator, advice, advised, want string }{
		{`user: json`, `set: {user.email: mask(string(user.email))}`, inObject, inObject, `{"user":{"email":"***","x":1.10}}`},
		{`user: {"*": json}`, `set: {user.email: '"-"'}`, inObject, inObject, `{"user":{"email":"-","x":1.10}}`},
		{`user: json`, `map: {user: user, user.name: '"-"'}`, `user: {name: json|null, "*": json}`, `user: {email: string, "*": json}`, `{"user":{"email":"a@b","name":"-","x":1.10}}`},
		{`user: json`, `drop: [user.email]`, inObject, inObject, `{"user":{"x":1.10}}`},
		{`user: json`, `rename: {user.email: email}`, inObject, inObject, `{"email":"a@b","user":{"x":1.10}}`},
		{`n: int64|null, user: json`, `rename: {n: user.n}`, `user: {n: json|null, "*": json}`, `n: int64|null, ` + inObject, `{"user":{"n":null,"email":"a@b","x":1.10}}`},
		{`"*": json`, `set: {user.email: '"-"'}`, inObject, atTop, `{"user":{"email":"-","x":1.10}}`},
		{`"*": json`, `drop: [user]`, `user: json|null`, `user: json|null, "*": json`, `{}`},
		{`"*": json`, `filter: user != nil`, `user: json|null`, `user: json|null, "*": json`, input},
		{`"*": json`, `sql: 'SELECT "user" FROM o0'`, `user: json|null`, `user: json|null, "*": json`, input},
		{`user: {x: json, "*": json}`, `set: {user.email: mask(string(user.email))}`, `email: json|null`, inObject, `{"user":{"email":"***","x":1.10}}`},
	} {
		_, err := dsl.Parse("p.yaml", []byte(editing("", "schema: {"+c.schema+"}", "format: json", c.operator)), dsl.Catalog{})
		failsWith(t, err, "schema: "+c.advice)
		same(t, edit(t, "schema: {"+c.advised+"}", "format: json", input, c.operator), []string{c.want})
	}
}

func TestRefusalsAroundUndeclaredMembers(t *testing.T) {
	t.Parallel()
	const input = `{"id":1,"x":2,"u":{"a":1,"b":2},"l":[{"a":1,"b":2}]}`
	const flat, nested, listed = `schema: {id: int64, u: json, l: json, "*": json}`, `schema: {u: {a: int64, "*": json}}`, `schema: {l: [{a: int64, "*": json}]}`
	for _, c := range []struct{ source, operator, format, advice, advised, want string }{
		{flat, `drop: [u, l]`, "csv", `rename: {"*": extra}`, `map: {extra: '$env["*"]'}`, `"{""x"":2}"`},
		{nested, `filter: true`, "csv", `rename: {"u.*": u.extra}`, `rename: {"u.*": u.extra}`, `1,"{""b"":2}"`},
		{nested, `filter: true`, "csv", `drop: ["u.*"]`, `drop: ["u.*"]`, `1`},
		{listed, `filter: true`, "csv", `set: {l: json(l)}`, `set: {l: json(l)}`, `"[{""a"":1,""b"":2}]"`},
		{listed, `set: {l.a: 0}`, "json", `set: {l: 'map(l, merge(#, {a: ...}))'}`, `set: {l: 'map(l, merge(#, {a: 0}))'}`, `{"l":[{"a":0,"b":2}]}`},
		{listed, `set: {"l[0].a": 0}`, "json", `without(#, "a")`, `set: {l: 'map(l, without(#, "a"))'}`, `{"l":[{"b":2}]}`},
		{nested, `set: {'u["a"]': 0}`, "json", `write u.a`, `set: {u.a: 0}`, `{"u":{"a":0,"b":2}}`},
		{nested, `set: {u.*: '"{}"'}`, "json", `fromJSON`, `set: {u.*: 'fromJSON("{}")'}`, `{"u":{"a":1}}`},
		{nested, `rename: {u: "*"}`, "json", `assign it in set or map`, `map: {"*": u}`, `{"a":1,"b":2}`},
		{nested, `aggregate: {compute: {"*": 'max_by(u, u.a)'}}`, "json", `json(...)`, `aggregate: {compute: {"*": 'max_by(json(u), u.a)'}}`, `{"change":"set","a":1,"b":2}`},
		{nested, `set: {u.c.d: 0}`, "json", `c: {d: json|null, "*": json}`, "", ""},
		{`schema: {a: int64, envelope: {id: int64, "*": json}}, format: {json: {rows: l}}`, `filter: true`, "json", "envelope cannot keep", "", ""},
	} {
		_, err := dsl.Parse("p.yaml", []byte(editing("", c.source, "format: "+c.format, c.operator)), dsl.Catalog{})
		failsWith(t, err, c.advice)
		if c.advised != "" {
			lines := edit(t, c.source, "format: "+c.format, input, c.advised)
			same(t, lines[len(lines)-1], c.want)
		}
	}
}

// The law: a pipeline that changes one field of arbitrary records gives records that are equal in everything else.
func TestChangingOneFieldKeepsTheRest(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for _, c := range []struct {
		path             []string // "" is a list
		schema, operator string
	}{
		{[]string{"email"}, `email: string, "*": json`, `set: {email: mask(email)}`},
		{[]string{"email"}, `"*": json`, `set: {email: '"******"'}`},
		{[]string{"a", "b", "email"}, `a: {"*": json, b: {email: string, "*": json}}, "*": json`, `set: {a.b.email: mask(a.b.email)}`},
		{[]string{"a", "", "email"}, `a: [{email: string, "*": json}], "*": json`, `set: {a: 'map(a, merge(#, {email: mask(.email)}))'}`},
	} {
		var input []string
		for range testseed.Size(200, 5000) {
			input = append(input, randomRecord(rng, c.path))
		}
		output := edit(t, "schema: {"+c.schema+"}", "format: json", strings.Join(input, "\n"), c.operator)
		same(t, len(output), len(input))
		for i, line := range output {
			want := exactly(t, strings.ReplaceAll(input[i], "secret", "******"))
			if strings.Contains(line, "secret") || !reflect.DeepEqual(exactly(t, line), want) {
				t.Fatalf("%s turns\n%s into\n%s", c.operator, input[i], line)
			}
		}
	}
}

// exactly decodes JSON, with numbers as their text.
func exactly(t *testing.T, text string) (v any) {
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	succeeds(t, d.Decode(&v))
	return v
}

// randomRecord returns a value that has "secret" at a path, under any spelling and possibly twice.
func randomRecord(rng *rand.Rand, path []string) string {
	if len(path) == 0 {
		return `"secret"`
	}
	if path[0] == "" {
		return "[" + randomRecord(rng, path[1:]) + "," + randomRecord(rng, path[1:]) + "]"
	}
	members := randomMembers(rng, 3)
	value := randomRecord(rng, path[1:])
	for range 1 + rng.IntN(2) {
		name := anyOf(rng, path[0], fmt.Sprintf(`\u%04x%s`, path[0][0], path[0][1:]))
		members = slices.Insert(members, rng.IntN(len(members)+1), `"`+name+`":`+value)
	}
	return "{" + strings.Join(members, anyOf(rng, ",", ", ", " ,\n ")) + "}"
}

func randomMembers(rng *rand.Rand, depth int) (members []string) {
	for range rng.IntN(6) {
		name := anyOf(rng, "", "*", "Email", "emails", "a.b", `\"`, `\\`, "é", `\u0078`, "x", fmt.Sprint("k", rng.IntN(5000)))
		members = append(members, `"`+name+`"`+anyOf(rng, ":", " : ")+randomValue(rng, depth))
	}
	return members
}

func randomValue(rng *rand.Rand, depth int) string {
	switch n := rng.IntN(8); {
	case n == 0 && depth > 0:
		return "{" + strings.Join(randomMembers(rng, depth-1), ",") + "}"
	case n == 1 && depth > 0:
		return "[" + randomValue(rng, depth-1) + ",\n" + randomValue(rng, depth-1) + "]"
	}
	return anyOf(rng, "null", "true", "[]", "-0", "1.10", "1e400", "1E-400", "18446744073709551615", "0.1234567890123456789012",
		`""`, `"\"email\":"`, `"}\\"`, `"\ud83d\ude00 \n"`, fmt.Sprint(rng.Int64()), `{"email":1}`)
}

func anyOf(rng *rand.Rand, choices ...string) string { return choices[rng.IntN(len(choices))] }

const editedSchema = `{id: int64, email: string, contact: {email: string, "*": json}, items: [{card: string, "*": json}], "*": json}`

// Each of these edits wrote an address beside its mask, or lost the fields of an object, without a word.
func TestEditsThatMissTheirAim(t *testing.T) {
	for operator, want := range map[string]string{
		`sql: 'SELECT *, mask(email) AS email FROM rows'`:                                                 "two columns email",
		`sql: 'SELECT mask(email) AS email, * FROM rows'`:                                                 "two columns email",
		`sql: 'SELECT id, mask(email) AS email, "*" FROM rows'`:                                           "",
		`sql: 'SELECT contact."*", "*" FROM rows'`:                                                        `two columns "*"`,
		`sql: 'SELECT "contact.*", "*" FROM rows'`:                                                        `write contact."*" AS "contact.*"`,
		`sql: 'SELECT mask(contact.email) AS "contact.email", "*" FROM rows'`:                             "drops the undeclared members of contact",
		`sql: 'SELECT mask(contact.email) AS "contact.email", contact."*" AS "contact.*", "*" FROM rows'`: "",
		`from: rows, map: {contact.email: mask(contact.email), "*": '$env["*"]'}`:                         "drops the undeclared members of contact",
		`from: rows, set: {contact.emial: mask(contact.email)}`:                                           "so contact.email leaves unchanged",
		`from: rows, set: {contact.email: mask(contact.email)}`:                                           "",
		`from: rows, set: {contact.domain: 'split(contact.email, "@")[1]'}`:                               "",
		`from: rows, set: {items: 'map(items, merge(#, {card: mask(#.card)}))'}`:                          "",
	} {
		text := "pipeline: p\nsources: {rows: {topic: rows, schema: " + editedSchema + "}}\noperators: {edit: {" + operator + "}}\nsinks: {out: {from: edit, topic: out}}\n"
		g, err := dsl.Parse("p.yaml", []byte(text), dsl.Catalog{})
		if err == nil {
			if warnings := dsl.Lint(g); len(warnings) > 0 {
				err = warnings
			}
		}
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", operator, err, want)
		}
	}
}

// YAML refused the escapes with which PHP writes a slash, and Python an emoji.
func TestPastedRecords(t *testing.T) {
	const records = `[{"s":"a\/b \\/", "n": 1}, {"n\/":0, "s":"\ud83d\ude00"}], {s: '\/, "\/"'}`
	text := `pipeline: p
sources: {rows: {topic: rows, format: {json: {rows: "."}}, schema: {s: string}}}
sinks: {out: {from: rows, topic: out}}
tests: [{name: t, steps: [{in: {rows: [` + records + `]}}, {expect: {out: []}}]}]
`
	g, err := dsl.Parse("p.yaml", []byte(text), dsl.Catalog{})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	column := g.Tests[0].Script[0].In[0].Batch.Cols[0]
	for i := range column.Len() {
		got = append(got, column.ValueStr(i))
	}
	if want := []string{`a/b \/`, "😀", `\/, "\/"`}; !slices.Equal(got, want) {
		t.Errorf("the rows have %q, want %q", got, want)
	}
}
