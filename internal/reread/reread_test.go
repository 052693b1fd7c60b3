package reread

import (
	"slices"
	"testing"

	"github.com/millrace/millrace/operators/columnar"
)

var key = []columnar.Column{{Name: "name", Type: columnar.Type{Kind: columnar.String}}, {Name: "n", Type: columnar.Type{Kind: columnar.Int64}}}

func text(s string) []byte {
	b := columnar.NewBuffer(key[0].Type, 1)
	b.AppendString(s)
	return Encode(key[0].Type, b.Array())
}

func number(n int64) []byte {
	b := columnar.NewBuffer(key[1].Type, 1)
	b.AppendInt64(n)
	return Encode(key[1].Type, b.Array())
}

func TestFilter(t *testing.T) {
	has, err := Span{
		{{Column: "name", Values: [][]byte{text("a"), text("")}}, {Column: "n", From: number(-1), To: number(2)}},
		{{Column: "n", To: number(-9)}},
		{{Column: "n", From: number(9)}},
	}.Filter(key)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name string
		n    int64
		want bool
	}{{"a", -1, true}, {"", 1, true}, {"a", 2, false}, {"a", -2, false}, {"ab", 0, false}, {"b", -10, true}, {"b", -9, false}, {"b\x00", 9, true}} {
		if got := has(slices.Concat(text(c.name), number(c.n))); got != c.want {
			t.Errorf("%q, %d: got %v", c.name, c.n, got)
		}
	}
	if _, err := (Span{{{Column: "day"}}}).Filter(key); err == nil {
		t.Error("a bound on a column outside the key was accepted")
	}
}
