package dsl_test

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/millrace/millrace/dsl"
)

// folder has the texts of files, by path. The pipeline is p.yaml.
type folder map[string]string

const folderSecret = "s3cr3t-value"

func (f folder) catalog() dsl.Catalog {
	files := fstest.MapFS{}
	for path, text := range f {
		files[path] = &fstest.MapFile{Data: []byte(text)}
	}
	return dsl.Catalog{ReadFile: files.ReadFile, Getenv: func(name string) (string, bool) { return folderSecret, name == "SECRET" }}
}

func (f folder) parse() (*dsl.Graph, error) {
	return dsl.Parse("p.yaml", []byte(f["p.yaml"]), f.catalog())
}

func (f folder) graph(t *testing.T) *dsl.Graph {
	t.Helper()
	g, err := f.parse()
	if err != nil {
		t.Fatal(err)
	}
	return g
}

// withOperator returns a pipeline whose operator op has this definition, and reads the source s.
func withOperator(definition string) string {
	return "pipeline: p\nsources:\n  s: {topic: t, schema: {n: int64, who: string}}\noperators:\n  op: " + definition + "\nsinks:\n  o: {from: op, stdout: {}}\n"
}

func TestUseExpands(t *testing.T) {
	files := folder{
		"lib/a.yaml": `
above: {filter: 'n > ${N:1}'}
named: {filter: 'who == "${WHO}"', description: '${WHO} and ${{WHO}}'}
nested: {$use: 'deep/b.yaml#x.y', $with: {M: '${N}0'}}
unset: {filter: 'n > ${UNSET}', description: d}
one: {a: n, b: n + 1}
two: {b: n + 2, c: n + 3}
power: n-${N} + ${N} ** 2 + ${COLUMN}`,
		"lib/deep/b.yaml": "<<: {x: {y: {filter: 'n > ${M} + ${N}'}}}",
		"q.sql":           "SELECT n-${N} AS m, E'\\t${WHO}' AS e -- it's ${WHO}\r\nFROM ${INPUT} WHERE who = '${WHO}'\n",
	}
	for definition, want := range map[string]string{
		`{from: s, $use: 'lib/a.yaml#above'}`:                                                `op: {from: s, filter: 'n > ${N:1}'}`,
		`{from: s, $use: 'lib/a.yaml#above', $with: {N: 7}}`:                                 `op: {from: s, filter: 'n > 7'}`,
		`{from: s, $use: 'lib/a.yaml#nested', $with: {N: 7}}`:                                `op: {from: s, filter: 'n > 70 + 7'}`,
		`{$use: 'lib/a.yaml#unset', from: s, filter: n > 2}`:                                 `op: {filter: n > 2, description: d, from: s}`,
		`{from: s, $use: 'lib/a.yaml#named', $with: {WHO: 'a"b'}}`:                           `op: {from: s, filter: 'who == "a\"b"', description: 'a"b and ${{WHO}}'}`,
		`{from: s, $use: 'lib/a.yaml#named', $with: {WHO: '"${SECRET}'}}`:                    `op: {from: s, filter: 'who == "\"${SECRET}"', description: '"${SECRET} and ${{WHO}}'}`,
		`{from: s, map: {<<: [{$use: 'lib/a.yaml#one'}, {$use: 'lib/a.yaml#two'}], a: who}}`: `op: {from: s, map: {a: who, b: n + 1, c: n + 3}}`,
		`{from: s, map: {"$use": n, "<<": n}}`:                                               `op: {from: s, map: {"$use": n, "<<": n}}`,
		`{from: s, map: {a: {$use: 'lib/a.yaml#power', $with: {N: -2, COLUMN: n}}}}`:         `op: {from: s, map: {a: n-(-2) + (-2) ** 2 + n}}`,
		`{sql: {$use: q.sql, $with: {N: -2, INPUT: s, WHO: 'o''b\'}}}`:                       `op: {sql: "SELECT n-(-2) AS m, E'\\to''b\\\\' AS e -- it's o'b\\\nFROM s WHERE who = 'o''b\\'\n"}`,
	} {
		files["p.yaml"] = withOperator(definition)
		g := files.graph(t)
		i := slices.IndexFunc(g.Nodes, func(n *dsl.Node) bool { return n.Name == "op" })
		if !g.SameExpansion(folder{"p.yaml": withOperator(strings.TrimPrefix(want, "op: "))}.graph(t)) {
			t.Errorf("%s\ngives %s\nwant  %s", definition, g.YAML(g.Nodes[i]), want)
		}
	}
}

func TestSameExpansion(t *testing.T) {
	g := folder{"p.yaml": withOperator("{from: s, map: {a: n, b: who}}")}.graph(t)
	for definition, same := range map[string]bool{
		"{map: {a: 'n', b: who}, from: s} # a comment":   true,
		"{from: s, map: {b: who, a: n}}":                 false,
		"{from: s, map: {a: n, b: who}, parallelism: 2}": false,
	} {
		if g.SameExpansion(folder{"p.yaml": withOperator(definition)}.graph(t)) != same {
			t.Errorf("%s: want %t", definition, same)
		}
	}
}

func TestUseErrors(t *testing.T) {
	files := folder{
		"lib/a.yaml": `bad: {filter: 'nn > ${N:1}'}
deep: {$use: 'b.yaml#bad'}
loop: {$use: 'b.yaml#loop'}
text: n > 1
need: {filter: 'n > ${LEAST}'}
twice: 1
twice: 2
`,
		"lib/b.yaml":    "bad: {filtr: n > 1}\nloop: {$use: 'a.yaml#loop'}\n",
		"broken.yaml":   "a: [\n",
		"empty.yaml":    "",
		"q.sql":         "SELECT n,\n  nn FROM s",
		"rows.jsonl":    "{\"n\": 1}\n\n{n: 2}\n",
		"values.yaml":   "v0: [1]\n",
		"merges.yaml":   "v0: {}\n",
		"doubling.yaml": "v0: ${A}\n",
		"chain.yaml":    "v0: 1\n",
		"large.yaml":    strings.Repeat("#\n", 1<<19+1),
	}
	for i := range 20 {
		use := fmt.Sprintf("{$use: '#v%d'}", i)
		files["values.yaml"] += fmt.Sprintf("v%d: [%s]\n", i+1, strings.Repeat(use+",", 9))
		files["merges.yaml"] += fmt.Sprintf("v%d: {<<: [%s]}\n", i+1, strings.Repeat(use+",", 9))
		files["doubling.yaml"] += fmt.Sprintf("v%d: {$use: '#v%d', $with: {A: '%s'}}\n", i+1, i, strings.Repeat("${A}", 9))
		files["chain.yaml"] += fmt.Sprintf("v%d: %s\n", i+1, use)
	}
	var got strings.Builder
	for _, definition := range []string{
		"{from: s, $use: 'lib/a.yaml#bad'}", "{from: s, $use: 'lib/a.yaml#deep'}", "{sql: {$use: q.sql}}",
		"{$use: 'lib/a.yaml#loop'}", "{$use: p.yaml}", "{$use: lib/c.yaml}", "{$use: lib}", "{$use: 'lib/a.yaml#bda'}", "{$use: 'lib/a.yaml#bad/filter'}",
		"{$use: 'lib/a.yaml#twice'}", "{from: s, $use: 'lib/a.yaml#text'}", "{$use: [a]}", "{$use: '${SECRET}.yaml'}", "{$use: lib/a.yaml, $use: lib/b.yaml}",
		"{$use: broken.yaml}", "{$use: empty.yaml}", "{$use: rows.jsonl}", "{$use: large.yaml}", `{from: s, "$use": lib/a.yaml}`,
		"{from: s, $with: {N: 1}}", "{from: s, $use: 'lib/a.yaml#need'}", "{from: s, $use: 'lib/a.yaml#need', $with: {LEAST: 1, LAEST: 2}}",
		"{from: s, $use: 'lib/a.yaml#need', $with: {LEAST: 1 or true}}", "{from: s, $use: 'lib/a.yaml#need', $with: {LEAST: '${SECRET}'}}",
		"{$use: 'lib/a.yaml#need', $with: {LEAST: [1]}}", "{$use: 'lib/a.yaml#need', $with: 1}", "&a {<<: *a}",
		"{$use: 'values.yaml#v9'}", "{$use: 'merges.yaml#v9'}", "{$use: 'doubling.yaml#v9', $with: {A: a}}", "{$use: 'chain.yaml#v20'}",
	} {
		files["p.yaml"] = withOperator(definition)
		_, err := files.parse()
		fmt.Fprintf(&got, "%s\n%v\n\n", definition, err)
	}
	dsl.Golden(t, "testdata/use-errors.golden", got.String())
}

// A text without ReadFile may have come over the network.
func TestATextAloneReadsNoFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "p.yaml")
	if err := os.WriteFile(path, []byte(withOperator("{from: s, filter: n > 1}")), 0o644); err != nil {
		t.Fatal(err)
	}
	text := []byte("$use: '" + path + "'")
	if _, err := dsl.Parse("sent.yaml", text, dsl.Catalog{}); err == nil || !strings.Contains(err.Error(), "cannot use files") {
		t.Errorf("without ReadFile: %v", err)
	}
	if _, err := dsl.Parse("sent.yaml", text, dsl.Catalog{ReadFile: dsl.ReadFile}); err != nil {
		t.Error(err)
	}
}

func TestUseHidesSecrets(t *testing.T) {
	g := folder{
		"lib.yaml": "{from: s, description: '${NOTE}', http: {url: 'https://example.test/', headers: {Authorization: 'Bearer ${A}', X-Key: '${B}'}}}",
		"p.yaml": "pipeline: p\nsources: {s: {topic: t, schema: {n: int64}}}\nsinks:\n  o: {$use: lib.yaml, $with: {NOTE: visible, A: '${SECRET}', B: written-key}}\n" +
			"x-unused: other-key\n",
	}.graph(t)
	var explained bytes.Buffer
	if err := dsl.Explain(&explained, g, dsl.JSON); err != nil {
		t.Fatal(err)
	}
	for _, shown := range []string{g.YAML(g.Nodes[1]), explained.String(), g.Hide("visible " + folderSecret + " written-key")} {
		if strings.Contains(shown, folderSecret) || strings.Contains(shown, "-key") || !strings.Contains(shown, "visible") {
			t.Errorf("want only the description in %s", shown)
		}
	}
	if !slices.Equal(g.Variables, []string{"SECRET"}) {
		t.Errorf("the variables are %v", g.Variables)
	}
}

// The engine parses a running pipeline again under other rules, when its library may have changed.
func TestAGraphKeepsItsUsedFiles(t *testing.T) {
	library := "{from: s, filter: n > 1}"
	read := func(string) ([]byte, error) { return []byte(library), nil }
	g, err := dsl.Parse("p.yaml", []byte(withOperator("{$use: lib.yaml}")), dsl.Catalog{ReadFile: read})
	if err != nil {
		t.Fatal(err)
	}
	library = "{from: s, filter: n > 2}"
	if again, err := g.Reparsed(); err != nil || !again.SameExpansion(g) {
		t.Errorf("the library was read again (%v)", err)
	}
}

func TestRowsFromAFile(t *testing.T) {
	files := folder{
		"rows.jsonl": `{"n": 1, "who": "${SECRET} \ud83d\ude00"}` + "\r\n\n" + `{"n": 2}`,
		"p.yaml":     withOperator("{from: s, filter: n > 0}") + "tests: [{name: a, steps: [{in: {s: {$use: rows.jsonl}}}, {expect: {o: {$use: rows.jsonl}}}]}]",
	}
	test := files.graph(t).Tests[0]
	rows := test.Script[0].In[0]
	if who := rows.Batch.Cols[1].ValueStr(0); who != "${SECRET} 😀" || rows.Batch.Rows != 2 || rows.Each[1].Pos.String() != "rows.jsonl:3:1" {
		t.Errorf("%d rows, the first with %q and the last at %s", rows.Batch.Rows, who, rows.Each[1].Pos)
	}
	_, err := dsl.UpdateTests([]byte(files["p.yaml"]), []dsl.ExpectedRows{{Old: &test.Script[1].Expect[0], New: rows.Batch, Remove: []int{0}}})
	if err == nil || !strings.Contains(err.Error(), "edit them by hand") {
		t.Errorf("an update of used rows: %v", err)
	}
}

func TestShared(t *testing.T) {
	files := folder{
		"lib/sinks.yaml": "sinks: {o: {from: s, stdout: {}}}",
		"named.yaml":     "pipeline: a-${TENANT:demo}\nsinks: {$use: 'lib/sinks.yaml#sinks'}",
		"lacking.yaml":   "pipeline: b\ndescription: ${TENANT} ${REGION}",
		"between.yaml":   "{$use: lacking.yaml, $with: {REGION: eu}}",
		"complete.yaml":  "pipeline: c\ndescription: ${RATE:1} ${SECRET}",
		"misspelt.yaml":  "pipeline: d\ndescription: ${UNSET}",
		"unused.yaml":    "pipeline: e-${TENANT}",
		"own.yaml":       "{$use: '#x-all', $with: {TENANT: t}, x-all: {pipeline: 'f-${TENANT}'}}",
		"tenants/a.yaml": "{$use: ../named.yaml, $with: {TENANT: t}}",
		"tenants/b.yaml": "{$use: ../between.yaml, $with: {TENANT: t}, pipeline: b-t}",
		"tenants/c.yaml": "{$use: ../complete.yaml, $with: {RATE: 2, SECRET: s}, pipeline: c-t}",
		"tenants/d.yaml": "{pipeline: d-t, description: {$use: '../misspelt.yaml#description'}}",
	}
	libraries, templates := dsl.Shared(slices.Sorted(maps.Keys(files)), files.catalog())
	if got := fmt.Sprint(libraries, templates); got != "[lib/sinks.yaml] [between.yaml lacking.yaml named.yaml]" {
		t.Errorf("libraries and templates: %s", got)
	}
}
