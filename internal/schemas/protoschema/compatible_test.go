package protoschema

import (
	"strings"
	"testing"
)

func TestCanRead(t *testing.T) {
	for _, c := range []struct{ writer, reader, want string }{
		{"int32 a = 1; string b = 2;", "uint64 renamed = 1; bool c = 3;", ""},
		{"int32 a = 1;", "E a = 1; enum E { Z = 0; }", ""},
		{"string a = 1;", "repeated bytes a = 1;", ""},
		{"int32 a = 1; int32 b = 2;", "optional int32 a = 1; optional int32 b = 2;", ""},
		{"int32 a = 1;", "oneof o { int32 a = 1; int32 b = 2; }", ""},
		{"oneof o { int32 a = 1; }", "oneof o { int32 a = 1; int32 b = 2; }", ""},
		{"map<string, int32> a = 1; M m = 2;", "map<string, int64> b = 1; M m = 2;", ""},
		{"map<string, int32> a = 1;", "", ""},
		{"int32 a = 1;", "sint32 a = 1;", "FIELD_SCALAR_KIND_CHANGED"},
		{"float a = 1;", "double a = 1;", "FIELD_SCALAR_KIND_CHANGED"},
		{"map<string, int32> a = 1;", "map<string, string> a = 1;", "FIELD_SCALAR_KIND_CHANGED"},
		{"bytes a = 1;", "M a = 1;", "FIELD_KIND_CHANGED"},
		{"M a = 1;", "N a = 1; message N {}", "FIELD_NAMED_TYPE_CHANGED"},
		{"repeated int32 a = 1;", "int32 a = 1;", "FIELD_NUMERIC_LABEL_CHANGED"},
		{"message N {}", "", "MESSAGE_REMOVED"},
		{"message N { int32 a = 1; }", "message N { string a = 1; }", "FIELD_SCALAR_KIND_CHANGED"},
		{"oneof o { int32 a = 1; int32 b = 2; }", "oneof o { int32 a = 1; }", "ONEOF_FIELD_REMOVED"},
		{"int32 a = 1; int32 b = 2;", "oneof o { int32 a = 1; int32 b = 2; }", "MULTIPLE_FIELDS_MOVED_TO_ONEOF"},
		{"int32 a = 1; oneof o { int32 b = 2; }", "oneof o { int32 a = 1; int32 b = 2; }", "FIELD_MOVED_TO_EXISTING_ONEOF"},
		// These three passed, although a reader loses data.
		{"oneof o { int32 a = 1; } oneof p { int32 b = 2; }", "oneof q { int32 a = 1; int32 b = 2; }", "MULTIPLE_FIELDS_MOVED_TO_ONEOF"},
		{"oneof o { int32 a = 1; } oneof p { int32 b = 2; }", "oneof o { int32 a = 1; int32 b = 2; }", "MULTIPLE_FIELDS_MOVED_TO_ONEOF"},
		{"oneof o { int32 a = 1; int32 b = 2; }", "oneof p { int32 b = 2; }", "ONEOF_FIELD_REMOVED"},
		{"oneof o { int32 a = 1; int32 b = 2; }", "oneof p { int32 a = 1; int32 b = 2; }", ""},
		{"oneof o { int32 a = 1; int32 b = 2; }", "oneof o { int32 a = 1; } int32 b = 2;", ""},
		{"oneof o { int32 a = 1; int32 b = 2; }", "oneof o { int32 a = 1; } optional int32 b = 2;", ""},
		{"oneof o { int32 a = 1; int32 b = 2; }", "", ""},
		{"", "required int32 a = 1;", "REQUIRED_FIELD_ADDED"},
		{"required int32 a = 1;", "", "REQUIRED_FIELD_REMOVED"},
	} {
		syntax := when(!strings.Contains(c.writer+c.reader, "required"), proto3)
		writer := parse(t, syntax+"package v1; message M {"+c.writer+"}", nil)
		faults := parse(t, syntax+"package v1; message Added {} message M {"+c.reader+"}", nil).CanRead(writer)
		if got, _, _ := strings.Cut(strings.Join(faults, "\n"), ":"); got != c.want || len(faults) > 1 {
			t.Errorf("{%s} read as {%s}: %q, want %q", c.writer, c.reader, faults, c.want)
		}
	}
}

func TestCanReadComparesImportedMessages(t *testing.T) {
	with := func(field string) *Schema {
		return parse(t, proto3+`import "n.proto"; message M { N n = 1; }`, map[string]string{"n.proto": proto3 + "message N {" + field + "}"})
	}
	got := with("string a = 1;").CanRead(with("int32 a = 1;"))
	if want := "FIELD_SCALAR_KIND_CHANGED: N.a (number 1) is string in the reader's schema and int32 in the writer's"; len(got) != 1 || got[0] != want {
		t.Errorf("got %q", got)
	}
}

func TestOnlyAnImportedMessageCanChangeItsPackage(t *testing.T) {
	with := func(own, imported string) *Schema {
		return parse(t, proto3+"package "+own+`; import "n.proto"; message M { `+imported+".N n = 1; }",
			map[string]string{"n.proto": proto3 + "package " + imported + "; message N {}"})
	}
	if got := with("a", "y").CanRead(with("a", "x")); got != nil {
		t.Errorf("got %q", got)
	}
	if got := with("b", "x").CanRead(with("a", "x")); len(got) != 1 || !strings.HasPrefix(got[0], "PACKAGE_CHANGED") {
		t.Errorf("got %q", got)
	}
}
