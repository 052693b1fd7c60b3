package columnar

import (
	"fmt"
	"strings"
	"testing"
)

func TestSchemaText(t *testing.T) {
	for _, text := range []string{
		"{a: int64, b: string|null}",
		"{a.b: int64, c: {d: string, e: {f: timestamp(us)|null}}, g: decimal(2)}",
	} {
		if s, err := ParseSchema(text); err != nil || s.String() != text {
			t.Errorf("%s: %v, %v", text, s, err)
		}
	}
	for _, test := range []struct{ text, want string }{
		{"", "expected name: type"},
		{"a", "expected name: type"},
		{"a: int", "unknown type"},
		{"a: {b: int64", "object a is not closed"},
		{"a: int64}", "unexpected"},
		{"a: int64, a: string", `column "a" appears twice`},
		{"a: {b: int64}, a.b: string", `column "a.b" appears twice`},
		{"a: {b: int64}, a: string", `"a" is a column and an object`},
	} {
		if _, err := ParseSchema(test.text); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v, want %s", test.text, err, test.want)
		}
	}
}

func TestObjects(t *testing.T) {
	s, err := ParseSchema("n: int64, user: {id: int64, home: {city: string}}, a.b: int64, user: {x.y: int64}")
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		got  any
		want string
	}{
		{s.Find("n"), "[0]"},
		{s.Find("user"), "[1 2 4]"},
		{s.Find("user.home"), "[2]"},
		{s.Find("a"), "[]"},
		{s.Lookup("user", "id"), "1"},
		{s.Lookup("user.id"), "-1"},
		{s.Lookup("a.b"), "3"},
		{s.Lookup("a", "b"), "-1"},
		{s.Members("user"), "[id home x.y]"},
		{s.Members("n"), "[]"},
		{len(s.Place("user.home.street")), "3"},
		{len(s.Place("user.home")), "2"},
		{len(s.Place("user.x.y")), "2"},
		{len(s.Place("n.m")), "1"},
		{paths(s.Rename("user", "buyer")), "map[1:[buyer.id buyer id] 2:[buyer.home.city buyer home city] 4:[buyer.x.y buyer x.y]]"},
		{paths(s.Rename("user.home", "home")), "map[2:[home.city home city]]"},
		{paths(s.Rename("n", "user.n")), "map[0:[user.n user n]]"},
		{paths(s.Rename("user.id", "id")), "map[1:[id]]"},
	} {
		if got := fmt.Sprint(test.got); got != test.want {
			t.Errorf("%s, want %s", got, test.want)
		}
	}
}

// paths returns the columns' names, each with the path that leads there.
func paths(columns map[int]Column) map[int][]string {
	all := map[int][]string{}
	for i, c := range columns {
		all[i] = append([]string{c.Name}, c.Path()...)
	}
	return all
}
