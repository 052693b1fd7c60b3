package dbcopy

import "testing"

func TestWidens(t *testing.T) {
	for _, c := range []struct {
		from, to string
		want     bool
	}{
		{"smallint", "bigint", true},
		{"bigint", "integer", false},
		{"integer", "text", false},
		{"integer[]", "bigint[]", false},
		{"character varying(9)", "character varying(10)", true},
		{"character varying(10)", "character varying(9)", false},
		{"character varying(9)", "text", true},
		{"text", "character varying", true},
		{"text", "character varying(9)", false},
		{"character varying(9)", "character varying(9)[]", false},
		{"character(3)", "character(4)", false},
		{"uuid", "text", false},
	} {
		if got := Widens(c.from, c.to); got != c.want {
			t.Errorf("from %s to %s: got %v", c.from, c.to, got)
		}
	}
}
