package avroschema

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/twmb/avro"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// parse reads a schema in which ' stands for ".
func parse(t *testing.T, text string) *Schema {
	t.Helper()
	s, err := Parse(strings.ReplaceAll(text, "'", `"`), nil)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return s
}

func record(fields string) string { return "{'type':'record','name':'R','fields':[" + fields + "]}" }

func TestInvalidSchemas(t *testing.T) {
	for text, want := range map[string]string{
		"":                                      "not JSON",
		"'int' 1":                               "text follows",
		"'Order'":                               `unknown type "Order"`,
		"{'type':'array'}":                      "a type is missing",
		"['int',['long']]":                      "directly holds a union",
		"['int','int']":                         "holds int twice",
		"{'type':'record','fields':[]}":         "has no name",
		"{'type':'record','name':'R'}":          "needs fields",
		"{'type':'fixed','name':'F','size':-1}": "needs a size",
		"{'type':'enum','name':'E','symbols':['A','A']}": "distinct",
		record("7"): "has no name",
		record("{'name':'a','type':'int'},{'name':'a','type':'int'}"):                        "field a twice",
		record("{'name':'a','type':" + record("") + "}"):                                     "field a: the name R is defined twice",
		strings.Repeat("{'type':'array','items':", 300) + "'int'" + strings.Repeat("}", 300): "nested more than",
		strings.Repeat(" ", MaxText+1):                                                       "longer than",
	} {
		if _, err := Parse(strings.ReplaceAll(text, "'", `"`), nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.80s: %v, want %q", text, err, want)
		}
	}
}

func TestOldSchemasStayReadable(t *testing.T) {
	s := parse(t, `{'type':'record','name':'my-app.Page-View','fields':[{'name':'user-id','type':'string','default':null},
		{'name':'n','type':{'type':'string','logicalType':'decimal','precision':4}}]}`)
	if f := s.Root.Field("user-id"); f == nil || f.Default != nil || s.Root.Field("n").Type.Logical != "" {
		t.Errorf("parsed as %s", s.Identity())
	}
}

func TestDefaults(t *testing.T) {
	for field, want := range map[string]string{
		"'null','default':null":                                        "",
		"'long','default':-2":                                          "03",
		"'int','default':2147483648":                                   "none",
		"'float','default':1.5":                                        "0000c03f",
		"'boolean','default':true":                                     "01",
		"'boolean','default':{}":                                       "none",
		`'bytes','default':'\u00ff'`:                                   "02ff",
		`'bytes','default':'\u0100'`:                                   "none",
		"['null','string'],'default':'a'":                              "020261",
		"{'type':'array','items':'int'},'default':[1,2]":               "04020400",
		"{'type':'map','values':'int'},'default':{'a':1}":              "0202610200",
		"{'type':'enum','name':'E','symbols':['A','B']},'default':'B'": "02",
		"'R','default':{}":                                             "none", // it would never end
		"{'type':'record','name':'S','fields':[{'name':'x','type':'int','default':3}]},'default':{}": "06",
	} {
		got := "none"
		if d := parse(t, record("{'name':'a','type':"+field+"}")).Root.Fields[0].Default; d != nil {
			got = fmt.Sprintf("%x", d)
		}
		if got != want {
			t.Errorf("%s: %s, want %s", field, got, want)
		}
	}
}

func TestImports(t *testing.T) {
	imports := map[string]string{
		"a.avsc": `{"type":"record","name":"shop.Address","fields":[{"name":"country","type":"Country"}]}`,
		"z":      `{"type":"enum","name":"Country","namespace":"shop","symbols":["DE"]}`,
	}
	s, err := Parse(`{"type":"record","name":"shop.Order","fields":[{"name":"to","type":"Address"},{"name":"in","type":"Country"}]}`, imports)
	if err != nil {
		t.Fatal(err)
	}
	if country := s.Root.Field("in").Type; country.Kind != Enum || country != s.Root.Field("to").Type.Field("country").Type || len(imports) != 2 {
		t.Errorf("parsed as %s", s.Identity())
	}
	if _, err := Parse(`"A"`, map[string]string{"A": `"B"`, "B": `"A"`}); err == nil {
		t.Error("imports that only name each other were accepted")
	}
}

func TestIdentity(t *testing.T) {
	const base = `{'type':'record','name':'a.R','fields':[{'name':'s','type':'string'},{'name':'t','type':'long'},{'name':'r','type':['null','R']}]}`
	same := `{ 'name':'R', 'namespace':'a', 'type':'record', 'fields':[{'type':{'type':'string'},'name':'s'},{'name':'t','type':'long'},{'name':'r','type':['null','a.R']}]}`
	if got, want := parse(t, same).Identity(), parse(t, base).Identity(); got != want {
		t.Errorf("%s differs from %s", got, want)
	}
	seen := map[string]bool{}
	for _, long := range []string{"'long'", "{'type':'long','logicalType':'timestamp-millis'}", "{'type':'long','logicalType':'timestamp-micros'}",
		"{'type':'long','connect.name':'x'}", "'long','default':1", "'long','default':2", "'long','default':'invalid'", "'long','doc':'d'", "'long','aliases':['u']",
		"{'type':'fixed','name':'F','size':1}", "{'type':'fixed','name':'F','namespace':'','size':1}", "{'type':'fixed','name':'F','size':1,'aliases':['G']}"} {
		id := parse(t, strings.Replace(base, "'long'", long, 1)).Identity()
		if seen[id] || parse(t, id).Identity() != id {
			t.Errorf("with %s, the identity %s is taken or is not its own", long, id)
		}
		seen[id] = true
	}
}

func TestCanRead(t *testing.T) {
	decimal := func(p, s int) string {
		return fmt.Sprintf("{'type':'bytes','logicalType':'decimal','precision':%d,'scale':%d}", p, s)
	}
	for _, c := range []struct{ reader, writer, want string }{
		{record("{'name':'a','type':'int'},{'name':'b','type':'int'}"), record("{'name':'a','type':'long'}"),
			"field a: the reader's int cannot read the writer's long; field b: the reader's schema has no default for it, and the writer's lacks it"},
		{record("{'name':'b','aliases':['a'],'type':'long'}"), record("{'name':'a','type':'int'}"), ""},
		{record("{'name':'next','type':['null','R']}"), record("{'name':'next','type':['R','null']}"), ""},
		{"{'type':'record','name':'S','aliases':['R'],'fields':[]}", record(""), ""},
		{decimal(10, 2), decimal(8, 2), ""},
		{decimal(10, 3), decimal(10, 2), "the reader's decimal(10,3) cannot read the writer's decimal(10,2)"},
	} {
		if got := strings.Join(parse(t, c.reader).CanRead(parse(t, c.writer)), "; "); got != c.want {
			t.Errorf("%s reading %s: %q, want %q", c.reader, c.writer, got, c.want)
		}
	}
}

func TestCanReadAgreesWithLibrary(t *testing.T) {
	types := []string{"'null'", "'boolean'", "'int'", "'long'", "'float'", "'double'", "'bytes'", "'string'", "['null','int']", "['string','long','null']",
		"{'type':'enum','name':'E','symbols':['A']}", "{'type':'enum','name':'x.E','symbols':['A','B']}", "{'type':'enum','name':'E','symbols':['C'],'default':'C'}",
		"{'type':'fixed','name':'F','size':1}", "{'type':'fixed','name':'F','size':2}", "{'type':'fixed','name':'G','size':1}",
		"{'type':'array','items':'int'}", "{'type':'array','items':'double'}", "{'type':'map','values':'int'}",
		record(""), record("{'name':'a','type':'int'}"), record("{'name':'a','type':'long','default':1}"), "['null'," + record("{'name':'b','aliases':['a'],'type':'int'}") + "]"}
	for _, r := range types {
		for _, w := range types {
			err := avro.CheckCompatibility(avro.MustParse(strings.ReplaceAll(w, "'", `"`)), avro.MustParse(strings.ReplaceAll(r, "'", `"`)))
			if got := parse(t, r).CanRead(parse(t, w)); (got == nil) != (err == nil) {
				t.Errorf("%s reading %s: %q, but the library says %v", r, w, got, err)
			}
		}
	}
}

const everything = `{"type":"record","name":"R","namespace":"n","aliases":["Q"],"fields":[{"name":"a","type":["null","R"],"default":null},
{"name":"b","type":{"type":"map","values":{"type":"array","items":{"type":"enum","name":"E","symbols":["A"]}}},"default":{"k":["A"]}},
{"name":"c","type":{"type":"fixed","name":"m.F","size":2,"logicalType":"decimal","precision":4,"scale":1},"default":"ab"},{"name":"d","type":"E"}]}`

func FuzzParse(f *testing.F) {
	f.Add(everything)
	f.Fuzz(checkParse)
}

func TestParseMutations(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	words := strings.Split(everything, `"`)
	for range testseed.Size(600, 10_000) {
		mutated := append([]string{}, words...)
		for range 1 + rng.IntN(2) {
			mutated[rng.IntN(len(words)/2)*2+1] = words[rng.IntN(len(words)/2)*2+1]
		}
		checkParse(t, strings.Join(mutated, `"`))
	}
}

// checkParse requires that a schema reads its own data, and that its identity is a notation of it.
func checkParse(t *testing.T, text string) {
	s, err := Parse(text, nil)
	if err != nil {
		return
	}
	again, err := Parse(s.Identity(), nil)
	if err != nil || again.Identity() != s.Identity() || again.CanRead(s) != nil {
		t.Fatalf("%s has the identity %s: %v", text, s.Identity(), err)
	}
}
