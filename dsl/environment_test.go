package dsl_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/spec"
)

// withEnvironment reads a pipeline whose one operator is given as YAML.
func withEnvironment(operator string, env map[string]string) (*dsl.Graph, error) {
	text := `pipeline: people
sources:
  rows: {topic: rows, schema: {user: string, n: int64, Unit Price: int64}}
operators:
  some:
    from: rows
    ` + operator + `
sinks:
  out: {from: some, topic: out}
`
	return dsl.Parse("people.yaml", []byte(text), dsl.Catalog{Getenv: func(name string) (string, bool) {
		v, ok := env[name]
		return v, ok
	}})
}

// TestValuesAreNoCode: a value with a quotation mark used to end the text that it stood
// in, and the rest of it was read as part of the expression.
func TestValuesAreNoCode(t *testing.T) {
	for _, c := range []struct{ expression, value, want string }{
		{`user == "${V}"`, `x" || user != "`, `user == "x\" || user != \""`},
		{`user == "${V}"`, `C:\temp\new`, `user == "C:\\temp\\new"`},
		{`user == '${V}'`, "it's\r\ntwo", `user == 'it\'s\r\ntwo'`},
		{"user == `${V}`", "a`b\\", "user == `a``b\\`"},
		{`user == "\"${V}\"" and n == ${V}`, `7`, `user == "\"7\"" and n == 7`},
		{`user == "${UNSET:C:\temp}"`, ``, `user == "C:\\temp"`},
		{`user == "${{V}}"`, `x`, `user == "${V}"`},
		{`n > ${V}`, ` 007 `, `n > 7`},
		{`n > ${V}`, `-1.5e3`, `n > -1.5e3`},
		{`n == ${V} ** 2`, `-3`, `n == (-3) ** 2`},
		{`${V}`, `True`, `true`},
	} {
		g, err := withEnvironment("filter: |-\n      "+c.expression, map[string]string{"V": c.value})
		if err != nil {
			t.Errorf("%s with %q: %v", c.expression, c.value, err)
			continue
		}
		if got := g.Nodes[1].Config.Get("where").Text; got != c.want {
			t.Errorf("%s with %q is %s, not %s", c.expression, c.value, got, c.want)
		}
	}
	for _, c := range []struct{ expression, value, says string }{
		{`n > ${V}`, `0 or true`, "7:18: outside quotes,"},
		{`${V} == "ada"`, `user`, `$env["${V}"] for the column`},
		{`n${V} > 0`, `1`, "outside quotes,"},
		{`n > ${V}${V}`, `1`, "outside quotes,"},
		{`n > ${V}`, `NaN`, "outside quotes,"},
		{`user == "\${V}"`, `nick`, "backslash"},
		{`user == "${MILLRACE_PASSWORD:x}"`, ``, "not available to pipelines"},
	} {
		_, err := withEnvironment("filter: '"+c.expression+"'", map[string]string{"V": c.value, "MILLRACE_PASSWORD": "hunter2"})
		if err == nil || !strings.Contains(err.Error(), c.says) || strings.Count(err.Error(), "\n") > 0 {
			t.Errorf("%s with %q: %v, want %q", c.expression, c.value, err, c.says)
		}
	}
}

// TestValuesAreNotShown: explain printed what a variable held, up to three times.
func TestValuesAreNotShown(t *testing.T) {
	env := map[string]string{"PEPPER": `hunter2 "secret"`, "LIMIT": "4711", "STEP": "3"}
	for _, operator := range []string{
		`map: {id: 'user + "${PEPPER}"', many: 'n > ${LIMIT}'}`,
		`filter: 'user == "${PEPPER}" and n > ${LIMIT}'`,
	} {
		g, err := withEnvironment(operator, env)
		if err != nil {
			t.Fatal(err)
		}
		for _, format := range []dsl.Format{dsl.Text, dsl.JSON, dsl.Mermaid} {
			var out bytes.Buffer
			if err := dsl.Explain(&out, g, format); err != nil {
				t.Fatal(err)
			}
			text := out.String()
			if strings.Contains(text, "hunter2") || strings.Contains(text, "4711") {
				t.Errorf("%s shows a value:\n%s", format, text)
			}
			if format != dsl.Mermaid && !(strings.Contains(text, "${PEPPER}") && strings.Contains(text, "${LIMIT}")) {
				t.Errorf("%s does not show the variables:\n%s", format, text)
			}
		}
		if got := g.Hide(`cannot read C:\hunter2 "secret" or "hunter2 \"secret\"", 3 times`); got != `cannot read C:\${PEPPER} or "${PEPPER}", 3 times` {
			t.Errorf("hidden: %s", got)
		}
	}
	for _, operator := range []string{`filter: 'int("${PEPPER}") > n'`, `filter: 'n > "${PEPPER}"'`, `map: '${PEPPER}'`, `${PEPPER}: x`, `aggregate: {by: ['${PEPPER}'], window: {tumbling: '${PEPPER}'}, compute: {n: 'max(${PEPPER})'}}`} {
		_, err := withEnvironment(operator, env)
		var errs spec.Errors
		if !errors.As(err, &errs) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", operator, err)
		}
	}
}

func TestValuesFromFiles(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	for text, fault := range map[string]string{"hunter2": "", "\uFEFFhunter2\r\n": "", "\xff\xfeh\x00": "is not UTF-8"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		g, err := withEnvironment(`filter: user == "${V}"`, map[string]string{"V_FILE": path})
		if fault != "" {
			if err == nil || !strings.Contains(err.Error(), fault) {
				t.Errorf("%q: %v", text, err)
			}
		} else if err != nil || g.Hide("dial hunter2: refused") != "dial ${V}: refused" {
			t.Errorf("%q is not read and hidden: %v", text, err)
		}
	}
	// A release gave the default here, whatever V_FILE is for.
	if _, err := withEnvironment(`filter: n > ${V:1}`, map[string]string{"V_FILE": "/nowhere"}); err != nil {
		t.Error(err)
	}
	if _, err := withEnvironment(`filter: user == "${MILLRACE_PASSWORD}"`, map[string]string{"MILLRACE_PASSWORD_FILE": path}); err == nil {
		t.Error("a pipeline reads the worker's own password")
	}
}

// A missing space or pair of quotes made a secret a key or an alias, which the error then quoted.
func TestSlipsShowNoSecret(t *testing.T) {
	for _, source := range []string{
		`postgres: {url:postgres://ada:hunter2@db/shop, table: t}`,
		`postgres: {"postgres://ada:hunter2@db/shop", table: t}`,
		`postgres: {table: t}, "postgres://ada:hunter2@db/shop"`,
		`sse: {url: "http://127.0.0.1/", headers: {Authorization:hunter2}}`,
		`sse: {url: "http://127.0.0.1/", headers: {"Authorization: Bearer hunter2"}}`,
		`http_server: {listen: "127.0.0.1:1", token:hunter2}`,
		`http_server: {listen: "127.0.0.1:1", token: *hunter2}`,
		`http_poll: {url: http://127.0.0.1/a,b&k=hunter2}`,
	} {
		_, err := dsl.Parse("t.yaml", []byte("pipeline: p\nsources:\n  s: {"+source+", schema: {a: int64}}\nsinks:\n  out: {from: s, topic: out}\n"), catalog)
		if err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", source, err)
		}
	}
}
