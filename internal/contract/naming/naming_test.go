package naming

import "testing"

func TestWhoGetsAName(t *testing.T) {
	own, builtin := new("own"), Builtin(new("built-in"))
	for _, c := range []struct {
		name                string
		first, second, kept *string
		ok                  bool
	}{
		{"http", own, builtin, own, true},
		{"http", builtin, own, own, true},
		{"http", own, new("own"), own, false},
		{"http", builtin, Builtin(new("built-in")), builtin, false},
		{"file", builtin, own, builtin, false},
		{"file", own, builtin, own, false},
	} {
		specs := map[string]*string{}
		Add(specs, Sink, c.name, c.first)
		if ok := Add(specs, Sink, c.name, c.second); ok != c.ok || specs[c.name] != c.kept {
			t.Errorf("%s: %s, then %s: got %t, and kept %s", c.name, *c.first, *c.second, ok, *specs[c.name])
		}
	}
}

func TestNoFurtherNameIsReserved(t *testing.T) {
	for kind, want := range map[Kind]int{Source: 3, Operator: 12, Sink: 3, Format: 5, Function: 69, Aggregate: 21} {
		if got := len(reserved[kind]); got != want {
			t.Errorf("%d names of the kind %s are reserved, want %d: a new built-in must give way to a program's", got, kind, want)
		}
	}
}
