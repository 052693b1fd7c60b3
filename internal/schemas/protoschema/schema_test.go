package protoschema

import (
	"encoding/base64"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

const proto3 = `syntax = "proto3"; `

func parse(t *testing.T, text string, imports map[string]string) *Schema {
	t.Helper()
	s, err := Parse(text, imports)
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return s
}

func samples(t testing.TB) map[string]string {
	paths, _ := filepath.Glob("testdata/*.proto")
	if len(paths) == 0 {
		t.Fatal("no samples")
	}
	texts := map[string]string{}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		texts[path] = string(text)
	}
	return texts
}

func TestSamplesPrintAsTheyAreWritten(t *testing.T) {
	for path, text := range samples(t) {
		s := parse(t, text, nil)
		again := parse(t, s.Serialized(), nil)
		if s.Text() != text || again.Text() != text {
			t.Errorf("%s prints as\n%s\nand from its descriptor as\n%s", path, s.Text(), again.Text())
		}
		if again.Identity() != s.Identity() {
			t.Errorf("%s: text and descriptor differ in identity", path)
		}
	}
}

// Google's files are descriptors that protoc wrote.
func TestProtocsDescriptorsSurvivePrinting(t *testing.T) {
	protoregistry.GlobalFiles.RangeFiles(func(f protoreflect.FileDescriptor) bool {
		s := parse(t, base64.StdEncoding.EncodeToString(marshal(protodesc.ToFileDescriptorProto(f))), nil)
		if parse(t, s.Text(), nil).Identity() != s.Identity() {
			t.Errorf("%s changes when it is printed", f.Path())
		}
		if faults := s.CanRead(&Schema{file: f}); faults != nil {
			t.Errorf("%s: %v", f.Path(), faults)
		}
		return true
	})
}

func TestIdentity(t *testing.T) {
	const base = `package a; import "google/protobuf/any.proto"; import "google/protobuf/empty.proto";
		message M { oneof o { int32 x = 1; } map<string, N> by_name = 2; message N {} reserved 7, 9; } message L {}`
	for _, c := range []struct {
		name, text string
		same       bool
	}{
		{"as Java prints it", `package a; import "google/protobuf/empty.proto"; import "google/protobuf/any.proto";
			message M { reserved 9; reserved 7; repeated .a.M.ByNameEntry by_name = 2 [json_name = "byName"]; // a comment
			oneof o { int32 x = 1; }
			message ByNameEntry { option map_entry = true; string key = 1; .a.M.N value = 2; } message N {} } message L {}`, true},
		{"another index", strings.Replace(strings.TrimSuffix(base, "message L {}"), "message M", "message L {} message M", 1), false},
		{"another nested index", strings.Replace(base, "map<string, N> by_name = 2; message N {}", "message N {} map<string, N> by_name = 2;", 1), false},
		{"another name", strings.Replace(base, " x ", " y ", 1), false},
		{"an option", strings.Replace(base, "x = 1", "x = 1 [deprecated = true]", 1), false},
	} {
		if same := parse(t, proto3+c.text, nil).Identity() == parse(t, proto3+base, nil).Identity(); same != c.same {
			t.Errorf("%s: same identity = %v", c.name, same)
		}
	}
}

func TestImportsInEitherForm(t *testing.T) {
	imports := map[string]string{"c.proto": proto3 + `package c; message C {}`}
	imports["b.proto"] = parse(t, proto3+`import "c.proto"; message B { c.C c = 1; }`, imports).Serialized()
	s := parse(t, proto3+`import "b.proto"; import "confluent/types/decimal.proto"; message A { B b = 1; confluent.type.Decimal d = 2; }`, imports)
	if got := s.File().Messages().Get(0).Fields().Get(0).Message().Fields().Get(0).Message().FullName(); got != "c.C" {
		t.Errorf("A.b.c is a %s", got)
	}
}

func nestedDescriptor(name string, depth int) string {
	var messages []*descriptorpb.DescriptorProto
	for range depth {
		messages = []*descriptorpb.DescriptorProto{{Name: &name, NestedType: messages}}
	}
	return base64.StdEncoding.EncodeToString(marshal(&descriptorpb.FileDescriptorProto{MessageType: messages}))
}

func TestParseRefuses(t *testing.T) {
	imports := map[string]string{"loop.proto": `import "loop.proto";`}
	for i := range maxFiles {
		imports[fmt.Sprint(i)] = fmt.Sprintf(`import "%d";`, i+1)
	}
	long := strings.Repeat("M", maxNameBytes/2+1)
	for text, want := range map[string]string{
		"":                                   "empty",
		"nonsense":                           "neither .proto text nor a descriptor",
		"message {":                          "default:1:9",
		proto3 + "message M { N n = 1; }":    "unknown type N",
		proto3 + "message M { bool n = 0; }": "must be greater than zero",
		`import "/etc/hosts";`:               "no reference has this name",
		`import "loop.proto";`:               "imports itself",
		`import "0";`:                        "more than 1000 files",
		`edition = "2024";`:                  "2024",
		strings.Repeat(";", maxTextBytes+1):  "larger than 4 MiB",
		strings.Repeat("message M {", 40) + strings.Repeat("}", 40):                           "nesting depth",
		"option (a) = " + strings.Repeat("{a", 1000) + "{}" + strings.Repeat("}", 1000) + ";": errNesting.Error(),
		"option (a)" + strings.Repeat(".a", 1000) + " = 1;":                                   errNesting.Error(),
		"message " + long + " { enum " + long + " {} }":                                       errNameSize.Error(),
		nestedDescriptor(long, 2):                                                             errNameSize.Error(),
		nestedDescriptor("M", 200):                                                            "recursion depth",
	} {
		if _, err := Parse(text, imports); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: %.200v, want %q", text, err, want)
		}
	}
}

// What the registry stores and serves of a schema that it has accepted must be the same schema.
func checkForms(t *testing.T, text string) {
	s, err := Parse(text, nil)
	if err != nil {
		return
	}
	for _, form := range []string{s.Text(), s.Serialized()} {
		if again := parse(t, form, nil); again.Identity() != s.Identity() {
			t.Fatalf("the schema\n%s\nbecomes\n%s", text, again.Text())
		}
	}
}

func TestDamagedSchemas(t *testing.T) {
	r := rand.New(rand.NewPCG(testseed.Get(t), 0))
	texts := samples(t)
	for _, path := range slices.Sorted(maps.Keys(texts)) {
		raw, _ := base64.StdEncoding.DecodeString(parse(t, texts[path], nil).Serialized())
		damage := func(b []byte) []byte {
			b = slices.Clone(b)
			b[r.IntN(len(b))] ^= 1 << r.IntN(7)
			return b
		}
		for range testseed.Size(20, 400) {
			checkForms(t, string(damage([]byte(texts[path]))))
			checkForms(t, base64.StdEncoding.EncodeToString(damage(raw)))
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, text := range samples(f) {
		f.Add(text)
	}
	f.Fuzz(checkForms)
}
