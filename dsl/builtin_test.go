package dsl_test

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"

	_ "github.com/millrace/millrace/connectors/builtin"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators"
	_ "github.com/millrace/millrace/operators/builtin"
	"github.com/millrace/millrace/operators/spec"
)

// catalog is what the command line offers.
var catalog = dsl.Catalog{Getenv: func(string) (string, bool) { return "", false }}

// Users were offered the verb that only the planner needs.
func TestGatherIsNoVerb(t *testing.T) {
	for _, verb := range []string{"gather", "gathr", "wibble"} {
		_, err := dsl.Parse("t.yaml", []byte("pipeline: p\nsources:\n  s: {topic: t, schema: {a: int64}}\noperators:\n  x: {from: s, "+verb+
			": {}}\nsinks:\n  out: {from: x, topic: out}\n"), catalog)
		if err == nil || strings.Contains(strings.Replace(err.Error(), strconv.Quote(verb), "", 1), "gather") {
			t.Errorf("%s: %v", verb, err)
		}
	}
}

// A sink needs a gather only if the rows of one key can come from several tasks.
func TestGatherOnlyWhereKeysAreScattered(t *testing.T) {
	for operator, want := range map[string]bool{
		"from: s, top: {rows: 3, by: [a], order: b}":                              false,
		"from: {left: by_b, right: by_a}, join: {on: a, prefix: r_}":              true,
		"from: {left: by_a_b, right: by_a}, join: {on: a, prefix: r_}":            false,
		"from: {left: by_a, right: by_b}, join: {on: a, prefix: r_, keep: right}": true,
	} {
		g, err := dsl.Parse("t.yaml", []byte(`
pipeline: p
sources:
  s: {topic: t, schema: {a: int64, b: int64}}
operators:
  by_a: {from: s, table: a}
  by_b: {from: s, table: b}
  by_a_b: {from: s, table: [a, b]}
  x: {`+operator+`}
sinks:
  out: {from: x, topic: out}
  a: {from: by_a, topic: a}
  b: {from: by_b, topic: b}
  a_b: {from: by_a_b, topic: a_b}
`), catalog)
		if err != nil {
			t.Fatal(err)
		}
		if got := slices.ContainsFunc(g.Nodes, func(n *dsl.Node) bool { return n.Verb == "gather" }); got != want {
			t.Errorf("%s: has a gather: %t", operator, got)
		}
	}
}

// The example of every built-in verb is a valid node as far as the schema of
// pipeline files can tell.
func TestExamplesOfVerbs(t *testing.T) {
	schema, err := dsl.JSONSchema(catalog)
	if err != nil {
		t.Fatal(err)
	}
	validate := dsl.CompileSchema(t, schema)
	c := catalog.WithDefaults()
	check := func(section, verb, example string) {
		if example == "" {
			return // a verb need not have one
		}
		var nodes map[string]any
		if err := yaml.Unmarshal([]byte(example), &nodes); err != nil {
			t.Errorf("the example of %s %s: %v", section, verb, err)
			return
		}
		if _, bare := nodes[verb]; bare { // without a name of its own
			nodes = map[string]any{"example": nodes}
		}
		file := map[string]any{
			"pipeline": "example",
			"sources":  map[string]any{"rows": map[string]any{"generate": map[string]any{"fields": []any{map[string]any{"name": "n", "kind": "sequence"}}}}},
			"sinks":    map[string]any{"out": map[string]any{"from": "rows", "stdout": nil}},
		}
		file[section] = nodes
		if err := validate.Validate(file); err != nil {
			t.Errorf("the example of %s %s: %v\n%s", section, verb, err, example)
		}
	}
	for _, s := range c.Connectors.Sources() {
		check("sources", s.Name, s.Example)
	}
	for _, s := range c.Operators.List() {
		check("operators", s.Name, s.Example)
	}
	for _, s := range c.Connectors.Sinks() {
		check("sinks", s.Name, s.Example)
	}
}

// Faults that the built-in verbs find are placed inside their expressions.
func TestPlacesInBuiltinVerbs(t *testing.T) {
	const head = `pipeline: ads
sources:
  clicks:
    topic: ad-clicks
    schema: {ad: string, price: int64|null, at: timestamp(ms), text: string}
    event_time: {field: at, out_of_order: 5s, idle: 30s}
operators:
  it:
    from: clicks
`
	const tail = "sinks:\n  out: {from: it, topic: out}\n"
	for _, c := range []struct{ node, want string }{
		{"filter: price > 1 and adv == \"x\"", "t.yaml:10:27: "},
		{"filter: 'ad == \"it''s\" and adv == \"x\"'", "t.yaml:10:32: "},
		{"filter: >-\n      price > 1\n      and adv == \"x\"", "t.yaml:12:11: "},
		{"filter: price + 1", "t.yaml:10:13: "},
		{"map:\n      ad: ad\n      total: \"1 + prce\"", "t.yaml:12:19: "},
		{"aggregate: {by: [adv], window: {tumbling: 1m}, compute: {n: count()}}", "t.yaml:10:22: "},
		{"aggregate:\n      by: ad\n      window: {tumbling: 1m}\n      compute:\n        n: count()\n        s: sum(prce)", "t.yaml:15:16: "},
		{"aggregate:\n      by: ad\n      window: {tumbling: 1m}\n      compute:\n        s: 'summ(price)'", "t.yaml:14:13: "},
	} {
		_, err := dsl.Parse("t.yaml", []byte(head+"    "+c.node+"\n"+tail), catalog)
		var errs spec.Errors
		if !errors.As(err, &errs) || len(errs) != 1 || !strings.HasPrefix(err.Error(), c.want) {
			t.Errorf("%s\nsays %v\nand not %s…", c.node, err, c.want)
		}
	}
}

// A source decodes what somebody reads, through verbs that hand columns on.
func TestOnlyWhatIsReadIsDecoded(t *testing.T) {
	parse := func(operators, from string) (*dsl.Graph, error) {
		return dsl.Parse("t.yaml", []byte("pipeline: p\nsources:\n  s: {topic: t, schema: {a: int64, b: int64, c: int64, d: int64}}\noperators:\n"+
			operators+"sinks:\n  out: {from: "+from+", topic: out}\n"), catalog)
	}
	for _, c := range []struct{ operators, from, want string }{
		{"  x: {from: s, set: {b: a + 1}}\n", "x", "a c d"},
		{"  x: {from: s, drop: [a, b]}\n", "x", "c d"},
		{"  x: {from: s, rename: {a: b, b: a}}\n  y: {from: x, map: {b: b}}\n", "y", "a"},
		{"  x: {from: s, map: {e: a, f: b, g: c * 2}}\n  y: {from: x, drop: f}\n", "y", "a c"},
		{"  x: {from: s, set: {e: d}}\n  y: {from: x, split: {odd: a % 2 == 1}}\n  z: {from: y.rest, map: {e: e}}\n", "z", "a d"},
	} {
		g, err := parse(c.operators, c.from)
		if err != nil {
			t.Errorf("%s: %v", c.operators, err)
			continue
		}
		if got := strings.Join(g.Nodes[0].Want, " "); got != c.want {
			t.Errorf("%s: the source decodes %q, not %q", c.operators, got, c.want)
		}
	}
	_, err := parse("  x: {from: s, split: {odd: a % 2 == 1}}\n", "x")
	if want := "x has only side outputs; name one of x.odd, x.rest [unknown-port]"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("reading a split itself: %v", err)
	}
}

// Verbs that hold rows hold, and sources decode, the columns that somebody reads.
func TestWhatIsHeld(t *testing.T) {
	for _, c := range []struct{ operators, decodes, keeps string }{
		{"x: {from: s, dedup: {by: a, within: 1h, lateness: 10s}}\n  y: {from: x, map: {c: c}}", "a, c, at",
			"rows until the watermark is 10s past them, and the keys of those that pass for 1h; of s only a, c"},
		{"y: {from: s, dedup: {by: a, within: 1h, emit: on_arrival}}", "", "the keys of rows that pass for 1h"},
		{"x: {from: s, top: {rows: 2, by: a, order: b desc, window: {tumbling: 1h}}}\n  y: {from: x, map: {a: a, rank: rank}}", "a, b, at",
			"up to 2 rows of each key until their window is final; of s only a, b"},
		{"x: {from: s, aggregate: {by: a, window: {last: 10m}, compute: {n: sum(b)}}}\n  y: {from: x, map: {c: c, n: n}}", "a, b, c, at",
			"rows until the watermark is past them, and what the functions need of the last 10m of each key; of s only a, b, c"},
		{"x: {from: {left: s, right: s}, join: {on: a, within: {after: 1h}, prefix: r_}}\n  y: {from: x, map: {b: b, c: r_c}}", "a, b, c, at",
			"left rows until the watermark is 1h past them, right rows until it is past them; of s only a, b; of s only a, c"},
	} {
		g, err := dsl.Parse("t.yaml", []byte("pipeline: p\nsources:\n  s: {topic: t, schema: {a: int64, b: int64, c: int64, d: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s}}\noperators:\n  "+
			c.operators+"\nsinks:\n  out: {from: y, topic: out}\n"), catalog)
		if err != nil {
			t.Errorf("%s: %v", c.operators, err)
			continue
		}
		var told strings.Builder
		if err := dsl.Explain(&told, g, dsl.Text); err != nil {
			t.Fatal(err)
		}
		got := map[string]string{}
		for line := range strings.Lines(told.String()) {
			name, value, _ := strings.Cut(strings.TrimSpace(line), "  ")
			if got[name] == "" {
				got[name] = strings.TrimSpace(value)
			}
		}
		if got["decodes"] != c.decodes || got["keeps"] != c.keeps {
			t.Errorf("%s\ndecodes %q, want %q\nkeeps %q\nwant  %q", c.operators, got["decodes"], c.decodes, got["keeps"], c.keeps)
		}
	}
}

// In an unbounded pipeline, a join with a file depends on when the file is reloaded.
func TestClassOfJoinsWithTables(t *testing.T) {
	const schema = "schema: {id: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s, idle: 1s}"
	for _, c := range []struct {
		stream, table string
		want          operators.Class
	}{
		{"topic: clicks, ", "topic: users, ", operators.Exact},
		{"topic: clicks, ", "file: users.csv, format: csv, ", operators.Arrival},
		{"file: clicks.csv, format: csv, ", "file: users.csv, format: csv, ", operators.Exact},
	} {
		g, err := dsl.Parse("t.yaml", []byte("pipeline: p\nsources:\n  s: {"+c.stream+schema+"}\n  u: {"+c.table+schema+", table: {key: id}}\n"+
			"operators:\n  x: {from: {left: s, right: u}, join: {on: id, prefix: u_}}\nsinks:\n  out: {from: x, topic: out}\n"), catalog)
		if err != nil {
			t.Fatal(err)
		}
		if got := g.Class(); got != c.want {
			t.Errorf("%s and %s: %v, want %v", c.stream, c.table, got, c.want)
		}
	}
}

// Parts of a record become columns, typed by their expressions, and are read only if the
// columns are.
func TestRecord(t *testing.T) {
	parse := func(record string) (*dsl.Graph, error) {
		return dsl.Parse("t.yaml", []byte("pipeline: p\nsources:\n  s:\n    topic: t\n    schema: {a: int64}\n    record: {"+record+
			"}\n    event_time: {field: at, out_of_order: 0s}\noperators:\n  x: {from: s, drop: [b, c]}\nsinks:\n  out: {from: x, topic: out}\n"), catalog)
	}
	g, err := parse(`at: time, b: topic, c: int(key), d: headers.id, e: 'headers["a b"] ?? "none"', f: offset`)
	if err != nil {
		t.Fatal(err)
	}
	s := g.Nodes[0]
	if got, want := s.Schema.String(), "{a: int64, at: timestamp(ms), b: string, c: int64|null, d: string|null, e: string, f: int64}"; got != want {
		t.Errorf("the schema is %s, not %s", got, want)
	}
	if got, want := strings.Join(s.Record.Want, ", "), "time, offset, headers.id, headers.a b"; got != want {
		t.Errorf("the parts %s are read, not %s", got, want)
	}
	for record, want := range map[string]string{
		"at: time, a: key":          `t.yaml:6:24: s already has a column "a"`,
		"at: time, b: ky":           "t.yaml:6:27: a record has no part ky; did you mean key? [unknown-column]",
		"at: time, b: upper(a)":     "t.yaml:6:33: a record has no part a;",
		"at: time, b: headers":      `t.yaml:6:27: headers must be read by name; write headers["name"] [unknown-column]`,
		"at: time, b: key + offset": "t.yaml:6:31: + is not defined for string and int64",
		"at: key":                   "event time must be a timestamp, but column at is string|null",
	} {
		if _, err := parse(record); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s says %v\nand not %s", record, err, want)
		}
	}
	_, err = dsl.Parse("t.yaml", []byte("pipeline: p\nsources:\n  s: {generate: {fields: [{name: n, kind: sequence}]}, record: {k: key}}\nsinks:\n  out: {from: s, topic: out}\n"), catalog)
	if want := "t.yaml:3:64: generate has no record metadata"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("a source without records: %v", err)
	}
}

// An event time may be computed, and is typed like any other expression.
func TestEventTimeExpression(t *testing.T) {
	parse := func(expr string) (*dsl.Graph, error) {
		return dsl.Parse("t.yaml", []byte("pipeline: ads\nsources:\n  c:\n    topic: t\n    schema: {a: timestamp(ms)|null, b: timestamp(ms), n: int64, unused: string}\n    event_time: {expr: '"+expr+
			"', out_of_order: 0s, idle: never}\noperators:\n  m: {from: c, map: {n: n}}\nsinks:\n  out: {from: m, topic: out}\n"), catalog)
	}
	g, err := parse("a ?? b")
	if err != nil {
		t.Fatal(err)
	}
	source := g.Nodes[0]
	if source.EventTime.Program == nil || source.EventTime.Idle != 0 {
		t.Errorf("the event time is %+v", source.EventTime)
	}
	if got := strings.Join(source.Want, " "); got != "a b n" {
		t.Errorf("the source decodes %s", got)
	}
	for expr, place := range map[string]string{"a ?? c": "t.yaml:6:30: ", "n + 1": "t.yaml:6:25: "} {
		if _, err := parse(expr); err == nil || !strings.HasPrefix(err.Error(), place) {
			t.Errorf("%s: %v", expr, err)
		}
	}
}

// TestNullAsAWord: YAML takes null for "not given", and a verb may have a value of that name.
func TestNullAsAWord(t *testing.T) {
	g, err := dsl.Parse("t.yaml", []byte(`pipeline: p
sources:
  s: {topic: in, schema: {at: timestamp}, event_time: {field: at, out_of_order: 0s, on_silence: advance}}
operators:
  a: {from: s, aggregate: {window: {tumbling: 1m}, fill: {with: null, for: 1h}, compute: {n: count()}}}
sinks:
  out: {from: a, topic: out}
`), dsl.Catalog{})
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range g.Nodes {
		if n.Name == "a" && n.Config.Get("fill").Sub.Get("with").Text != "null" {
			t.Errorf("fill is with %q", n.Config.Get("fill").Sub.Get("with").Text)
		}
	}
}
