package committed_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"gopkg.in/yaml.v3"

	_ "github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/internal/run/pipetest"
	"github.com/millrace/millrace/internal/testkit/testseed"
	_ "github.com/millrace/millrace/operators/builtin"
)

const wholePipeline = `
pipeline: usage-acme
options: {state_partitions: 2}
sources:
  usage:
    topic: usage-acme
    schema: {who: string, units: int64, price: decimal(2), tags: [string], at: timestamp}
    event_time: {field: at, out_of_order: 0s}
  plans: {topic: plans, schema: {who: string, plan: string}, table: {key: who}}
operators:
  known: {from: usage, filter: 'who != "o\"neil" and who != "${HIDDEN}" and units > -77'}
  priced:
    from: known
    set:
      gross: price * (1 + 0.19)
      label: who + " of acme"
  totals: {from: priced, aggregate: {by: [who, label], compute: {gross: sum(gross), most: max(units)}}}
  large: {from: totals, filter: gross > 0.19}
  joined:
    sql: |
      -- for acme's accounts
      SELECT p.plan, sum(t.most) AS most, count(*) AS n
      FROM large t JOIN plans p ON p.who = t.who
      WHERE p.plan <> 'd''or' AND p.plan <> '${HIDDEN}' AND t.most > -77
      GROUP BY p.plan
sinks:
  rows: {from: priced, topic: priced-acme, key: [who]}
  sums: {from: large, topic: {name: totals-acme}}
  by_plan: {from: joined, topic: plans-acme}
tests:
  - name: all
    steps:
      - in:
          plans: [{who: ann, plan: free}, {who: bob, plan: "d'or"}, {who: cy, plan: paid}]
          usage:
            - {who: ann, units: 3, price: 1.50, tags: [a], at: "2026-01-01T00:00:00Z"}
            - {who: 'o"neil', units: 4, price: 2}
            - {who: mallory, units: 4, price: 2}
            - {who: bob, units: 5, price: 3}
            - {who: cy, units: -77, price: 4}
            - {who: cy, units: 6, price: 5}
      - expect:
          rows: [{label: ann of acme, gross: 1.785}, {who: bob}, {units: 6}]
          sums: [{who: ann, most: 3}, {who: bob, gross: 3.57}, {who: cy, most: 6}]
          by_plan: [{plan: free, most: 3, n: 1}, {plan: paid, most: 6, n: 1}]
`

// constants are the parts of wholePipeline that can become variables: as it has them, and as $with gives them.
var constants = [][2]string{
	{"acme", "acme"}, {"0.19", "0.19"}, {"-77", "-77"}, {`o\"neil`, `o"neil`}, {"d''or", "d'or"}, {"${HIDDEN}", "${HIDDEN}"}, {"units", "units"},
}

// TestUseKeepsThePipeline moves random parts of a pipeline into other files. The plan, the version, the fingerprints and
// the results must stay, and so must they in the expanded text that explain prints.
func TestUseKeepsThePipeline(t *testing.T) {
	want, before := describe(t, fstest.MapFS{"p.yaml": {Data: []byte(wholePipeline)}})
	wantPrinted, _ := describe(t, printed(t, before))
	for seed := range testseed.Explore(testseed.Size(30, 300)) {
		files := split(t, seed)
		got, g := describe(t, files)
		if got != want || !g.SameExpansion(before) {
			t.Fatalf("seed %d: got\n%s\nwant\n%s\nfrom\n%s", seed, got, want, listing(files))
		}
		if got, _ := describe(t, printed(t, g)); got != wantPrinted {
			t.Fatalf("seed %d: got\n%s\nwant\n%s\nfrom\n%s", seed, got, wantPrinted, listing(printed(t, g)))
		}
	}
}

// printed returns the file that explain makes of a pipeline.
func printed(t *testing.T, g *dsl.Graph) fstest.MapFS {
	var text bytes.Buffer
	if err := dsl.Explain(&text, g, dsl.YAML); err != nil {
		t.Fatal(err)
	}
	return fstest.MapFS{"p.yaml": {Data: text.Bytes()}}
}

// describe returns all that a use must not change about p.yaml, and fails unless its test passes.
func describe(t *testing.T, files fstest.MapFS) (string, *dsl.Graph) {
	t.Helper()
	getenv := func(name string) (string, bool) { return "mallory", name == "HIDDEN" }
	g, err := dsl.Parse("p.yaml", files["p.yaml"].Data, dsl.Catalog{ReadFile: files.ReadFile, Getenv: getenv})
	if err != nil {
		t.Fatalf("%v\n%s", err, listing(files))
	}
	report, err := pipetest.Run(t.Context(), g, &g.Tests[0], pipetest.Options{})
	if err != nil || !report.Passed() {
		t.Fatalf("%v %v\n%s", err, report, listing(files))
	}
	out := bytes.NewBufferString(fmt.Sprintln(engine.Version(g), g.Variables, g.Hide("mallory acme 0.19")))
	if err := json.NewEncoder(out).Encode(committed.FingerprintsOf(g)); err != nil {
		t.Fatal(err)
	}
	if err := dsl.Explain(out, g, dsl.Text); err != nil {
		t.Fatal(err)
	}
	return out.String(), g
}

func listing(files fstest.MapFS) (text string) {
	for name, f := range files {
		text += "# " + name + "\n" + string(f.Data)
	}
	return text
}

// A splitter moves values into other files.
type splitter struct {
	*rand.Rand
	docs      map[string]*yaml.Node // by path
	variables int
}

func split(t *testing.T, seed uint64) fstest.MapFS {
	var doc yaml.Node
	if err := yaml.Unmarshal([]byte(wholePipeline), &doc); err != nil {
		t.Fatal(err)
	}
	s := splitter{Rand: rand.New(rand.NewPCG(seed, 0)), docs: map[string]*yaml.Node{}}
	s.docs["p.yaml"] = s.visit(doc.Content[0], "p.yaml")
	files := fstest.MapFS{}
	for name, n := range s.docs {
		text, err := yaml.Marshal(n)
		if err != nil {
			t.Fatal(err)
		}
		files[name] = &fstest.MapFile{Data: text}
	}
	return files
}

func word(text string) *yaml.Node { return &yaml.Node{Kind: yaml.ScalarNode, Value: text} }

func mapping(content ...*yaml.Node) *yaml.Node {
	return &yaml.Node{Kind: yaml.MappingNode, Content: content}
}

// visit returns a value that stands for n in a file.
func (s *splitter) visit(n *yaml.Node, file string) *yaml.Node {
	isMapping := n.Kind == yaml.MappingNode
	if s.IntN(5) > 0 {
		for i, child := range n.Content {
			if !isMapping || i%2 == 1 {
				n.Content[i] = s.visit(child, file)
			}
		}
		return n
	}
	var own []*yaml.Node
	if isMapping { // the last keys stay, and so do some others, whose moved values must then be ignored
		moved := 2 * s.IntN(len(n.Content)/2+1)
		own, n.Content = slices.Clone(n.Content[moved:]), n.Content[:moved]
		for i := 0; i < moved; i += 2 {
			if s.IntN(4) == 0 {
				own, n.Content[i+1] = append(own, n.Content[i], n.Content[i+1]), word("${UNSET}")
			}
		}
		own = s.visitValues(own, file)
	}
	if isMapping && s.IntN(3) == 0 {
		return mapping(append([]*yaml.Node{word("<<"), s.visit(n, file)}, own...)...)
	}
	with := s.parameterize(n)
	use := []*yaml.Node{word("$use"), word(s.move(n, file))}
	if with != nil {
		use = append(use, word("$with"), mapping(with...))
	}
	return mapping(append(use, own...)...)
}

func (s *splitter) visitValues(content []*yaml.Node, file string) []*yaml.Node {
	for i := 1; i < len(content); i += 2 {
		content[i] = s.visit(content[i], file)
	}
	return content
}

// move puts n into another file, and returns how a $use in from names it.
func (s *splitter) move(n *yaml.Node, from string) string {
	name := path.Join([]string{".", "lib", "lib/deep"}[s.IntN(3)], fmt.Sprintf("f%d.yaml", len(s.docs)))
	s.docs[name] = nil // takes the name
	value, keys := s.visit(n, name), ""
	for range s.IntN(3) {
		value, keys = mapping(word("other"), word("${UNSET}"), word("k"), value), keys+".k"
	}
	s.docs[name] = value
	relative, _ := filepath.Rel(path.Dir(from), name) // both are relative
	return relative + strings.Replace(keys, ".", "#", 1)
}

// parameterize replaces some constants within n with variables, and returns the content of the $with that sets them.
func (s *splitter) parameterize(n *yaml.Node) (with []*yaml.Node) {
	for _, c := range constants {
		s.variables++
		name := fmt.Sprint("V", s.variables)
		if s.IntN(2) == 0 && replace(n, c[0], "${"+name+"}") {
			with = append(with, word(name), word(c[1]))
		}
	}
	return with
}

// replace replaces text in the values within n, and reports whether there was any.
func replace(n *yaml.Node, old, new string) bool {
	found := strings.Contains(n.Value, old)
	if found {
		n.Value, n.Tag = strings.ReplaceAll(n.Value, old, new), ""
	}
	for i, child := range n.Content {
		if n.Kind != yaml.MappingNode || i%2 == 1 {
			found = replace(child, old, new) || found
		}
	}
	return found
}
