package cli

import (
	"os"
	"testing"
)

func TestEval(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		"orders.csv":   "Order ID;price;paid;at\n1;2.5;true;2026-01-01 10:00\n007;x;;2026-01-02\n",
		"orders.json":  "[{\"a\": 1,\n \"b\": \"x\"}, {\"a\": 2.5, \"c\": [1]}]",
		"damaged.json": "{\"a\": 1}\noops\n{\"a\": 2}\n{\"a\": 3}\n",
		"notes":        "one two\nthree\n",
	} {
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		args   []string
		status int
		says   []string
	}{
		{[]string{"1 + 2"}, 0, []string{"type    int64\nresult  3\n"}},
		{[]string{`merge({a: 1}, {b: to_map(o)})`, "--row", `{"o": {"k": 2}}`}, 0, []string{`type    {a: int64, b: {"*": json|null}}`, `result  {"a":1,"b":{"k":2}}`}},
		{[]string{`hour(at) + n`, "--row", `{"at": "2026-01-01T10:00:00Z", "n": 1, "x": null, "o": {"a": 1}}`}, 0,
			[]string{"row     {at: timestamp(ms), n: int64, x: string|null, o: json}\n", "result  11\n"}},
		{[]string{`hour(at)`, "--row", `{"at": "2026-01-01T10:00:00Z"}`, "--zone", "Europe/Berlin"}, 0, []string{"result  11\n"}},
		{[]string{`hour(at, "UTC")`, "orders.csv", "--zone", "Europe/Berlin"}, 0, []string{`"2026-01-01T09:00:00Z"       9`}},
		{[]string{`1`, "--zone", "Berlin"}, 2, []string{"did you mean Europe/Berlin?"}},
		{[]string{"price / prise", "--row", `{"price": 5}`}, 2, []string{"did you mean price?\n  price / prise\n          ^^^^^\n"}},
		{[]string{"1 +\n int(s)", "--row", `{"s": "x"}`}, 1, []string{`"x" is not an integer` + "\n   int(s)\n   ^^^\n"}},
		{[]string{"a", "--row", `[1]`}, 2, []string{"--row takes a JSON object"}},
		{[]string{`price + "!"`, "orders.csv"}, 0, []string{"{Order ID: string, price: string, paid: bool|null, at: timestamp(ms)}", "ROW  price  RESULT\n", `  2  "x"    "x!"`}},
		{[]string{`a * 2`, "orders.json"}, 0, []string{"{a: float64, b: string|null, c: json|null}", "  2  2.5       5\n"}},
		{[]string{`int(b)`, "orders.json"}, 0, []string{`error: int: "x" is not an integer`}},
		{[]string{`a`, "damaged.json", "-n", "2"}, 0, []string{"cannot decode line 2"}},
		{[]string{`nothing`, "orders.json"}, 2, []string{"the file has the columns {a: float64"}},
		{[]string{`upper(line)`, "notes", "-n", "1"}, 0, []string{`  1  "one two"  "ONE TWO"`}},
		{[]string{"a", "missing"}, 2, []string{"file missing does not exist"}},
		{[]string{"a", "."}, 2, []string{"not a regular file"}},
		{[]string{"a", "+", "b"}, 2, []string{"put the expression in quotes"}},
		{nil, 2, []string{"eval needs an expression"}},
	} {
		millrace(t, "", append([]string{"eval"}, c.args...)...).want(t, c.status, c.says...)
	}
}
