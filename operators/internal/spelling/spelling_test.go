package spelling

import "testing"

func TestNormal(t *testing.T) {
	for _, c := range []struct {
		a, b string
		same bool
	}{
		{"(a)+b * (c)", "a + (b*c)", true},
		{`not a and kind=='x' or b`, `!a && kind == "x" || b`, true},
		{"a not in [1,2]", "!(a in [1, 2])", true},
		{"a - (b - c)", "a - b - c", false},
		{"a / (b * c)", "a / b * c", false},
		{"a * (b / c)", "a * b / c", false},
		{"(a ? b : c) ? d : e", "a ? b : c ? d : e", false},
		{"not (a and b)", "not a and b", false},
		{`a == "x  y"`, `a == "x y"`, false},
		{"a +", "a+", false},
	} {
		if a, b := Normal(c.a), Normal(c.b); (a == b) != c.same {
			t.Errorf("%s is %s, and %s is %s", c.a, a, c.b, b)
		}
	}
}
