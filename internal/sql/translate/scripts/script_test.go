package scripts

import (
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	_ "github.com/millrace/millrace/connectors/file"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/translate"
	"github.com/millrace/millrace/internal/text/calendar"
	_ "github.com/millrace/millrace/operators/builtin"
	"github.com/millrace/millrace/operators/columnar"
)

// A script is a file of testdata. It begins with its "zone", its "schema" and each "row" in JSON; the column id is added.
// Each later line that is not indented is a remark after "# ", or an expression. Under an expression stands its refusal, or else
// its type, its value for each row, and its code. A row that fails shows "!". An aggregate has a value for each group of the column g.
//
// PostgreSQL must give the same values, except for an expression after "ours: ".
type script struct {
	zone   *time.Location
	schema *columnar.Schema
	rows   []string
	lines  []string
	cases  []*scriptCase
}

type scriptCase struct {
	translate.Value
	sql     string
	line    int
	ours    bool
	tree    *syntax.Expr
	refusal error
	notes   string
	values  []string
}

func (c *scriptCase) isAggregate() bool {
	return c.tree.Kind == syntax.Call && c.tree.Over == nil && translate.IsAggregate(c.tree.Text)
}
func (c *scriptCase) isSet() bool {
	return c.tree.Kind == syntax.Call && translate.ReturnsSet(c.tree.Text)
}

func TestScripts(t *testing.T) {
	paths, _ := filepath.Glob("testdata/*.txt")
	for _, path := range paths {
		t.Run(filepath.Base(path), func(t *testing.T) {
			s := readScript(t, path)
			s.run(t)
			if *Postgres != "" {
				s.compareWithPostgres(t)
			}
			for _, c := range s.cases {
				s.lines[c.line] += "\n  " + c.result()
			}
			Golden(t, path, strings.Join(s.lines, "\n"))
		})
	}
}

func (c *scriptCase) result() string {
	if fault, ok := errors.AsType[*syntax.Error](c.refusal); ok {
		return fmt.Sprintf("refused at «%s» [%s]: %v", string([]rune(SelectWord + c.sql)[fault.From:fault.To]), fault.Rule, fault)
	}
	values := c.values
	if len(slices.Compact(slices.Clone(values))) == 1 {
		values = values[:1]
	}
	out := fmt.Sprintf("%s%s: %s\n  = %s", c.Type.SQL(), c.notes, strings.Join(values, "  "), c.Code)
	switch {
	case c.Derived:
		out += "\n  derived from a variable"
	case c.Shown != "":
		out += "\n  shown as " + c.Shown
	}
	return out
}

func readScript(t *testing.T, path string) *script {
	s := &script{zone: time.UTC}
	for line := range strings.SplitSeq(ReadFile(t, path), "\n") {
		var err error
		switch word, rest, _ := strings.Cut(line, " "); word {
		case "":
			if line != "" {
				continue
			}
		case "#":
		case "zone":
			s.zone, err = calendar.Zone(rest)
		case "schema":
			s.schema, err = columnar.ParseSchema("id: int64, " + rest)
		case "row":
			s.rows = append(s.rows, fmt.Sprintf(`{"id": %d, %s`, len(s.rows), rest[1:]))
		default:
			c := &scriptCase{line: len(s.lines)}
			c.sql, c.ours = strings.CutPrefix(line, "ours: ")
			s.cases = append(s.cases, c)
			s.translateCase(t, c)
		}
		must(t, err)
		s.lines = append(s.lines, line)
	}
	return s
}

func (s *script) translateCase(t *testing.T, c *scriptCase) {
	e, err := Parse(c.sql)
	if err != nil {
		t.Fatalf("%s: %v", c.sql, err)
	}
	c.tree = e.Tree
	env := translate.Env{Schema: s.schema, Zone: s.zone, Quote: e.Quote}
	env.Column = func(id int) (string, translate.Type) { return e.Columns[id], translate.Type{} }
	env.Note = func(note *syntax.Error) { c.notes = " (" + note.Rule + ")" }
	switch {
	case c.isAggregate() || c.tree.Over != nil:
		c.Value, c.refusal = env.Aggregate(c.tree)
	case c.isSet():
		c.Value, c.refusal = env.List(c.tree)
	default:
		c.Value, c.refusal = env.Expr(c.tree)
	}
}

// run computes the values. Aggregates and window functions run in operators, over a stream and over a table.
func (s *script) run(t *testing.T) {
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "rows.json"), []byte(strings.Join(s.rows, "\n")+"\n"), 0o600))
	operators := "  table: {from: stream, table: {key: id}}\n"
	sinks := "  rows: {from: stream, file: rows.out.json}\n  keyed: {from: table, file: keyed.json}\n"
	results := map[string][]string{}
	bySink := map[string]*scriptCase{}
	for _, c := range s.cases {
		verb := "aggregate: {by: [g]"
		if c.tree.Over != nil {
			verb = "over: {by: [g], order: [id]"
		}
		if c.refusal != nil || !c.isAggregate() && c.tree.Over == nil {
			continue
		}
		for _, input := range []string{"stream", "table"} {
			name := fmt.Sprint(input, c.line)
			operators += fmt.Sprintf("  of_%s: {from: %s, %s, compute: {result: %q}}}\n", name, input, verb, c.Code)
			sinks += fmt.Sprintf("  %s: {from: of_%[1]s, file: %[1]s.json}\n", name)
			bySink[name], results[name] = c, make([]string, len(s.rows))
		}
	}
	graph, err := dsl.Parse("script.yaml", fmt.Appendf(nil, "pipeline: script\nzone: %s\noptions: {state_partitions: 1}\nsources:\n  stream: {file: rows.json, schema: %s}\noperators:\n%ssinks:\n%s",
		s.zone, s.schema, operators, sinks), dsl.Catalog{})
	must(t, err)
	_, err = engine.Once(t.Context(), engine.OnceOptions{Graph: graph, Dir: dir, TempDir: dir, Parallelism: 1, Rows: func(sink *dsl.Node, b *columnar.Batch) error {
		if sink.Name == "rows" {
			s.runScalars(t, b)
		} else if c := bySink[sink.Name]; c != nil {
			key := "g"
			if c.tree.Over != nil {
				key = "id"
			}
			keys := columnar.Int64s(b.Cols[b.Schema.Index(key)])
			for row, value := range s.evaluate(t, c, "result", b) {
				results[sink.Name][keys[row]] = value
			}
		}
		return nil
	}})
	must(t, err)
	for name, c := range bySink {
		values := slices.DeleteFunc(results[name], func(v string) bool { return v == "" })
		if c.values != nil && !slices.Equal(c.values, values) {
			t.Errorf("%s differs between a stream and a table: %s and %s", c.sql, c.values, values)
		}
		c.values = values
	}
}

func (s *script) runScalars(t *testing.T, b *columnar.Batch) {
	for _, c := range s.cases {
		if c.refusal == nil && !c.isAggregate() && c.tree.Over == nil {
			for _, value := range s.evaluate(t, c, c.Code, b) {
				c.values = append(c.values, value)
			}
		}
	}
}

// evaluate yields the value of some code for each row, and checks that it has the case's type.
func (s *script) evaluate(t *testing.T, c *scriptCase, code string, b *columnar.Batch) iter.Seq2[int32, string] {
	return func(yield func(int32, string) bool) {
		p, err := expr.Compile(code, b.Schema, expr.Options{Zone: s.zone, Objects: true, Deterministic: true})
		if err != nil {
			t.Errorf("%s: %v", c.sql, err)
			return
		}
		if got := p.Type(); got.Kind != c.Type.Kind || got.Scale != c.Type.Scale || got.Nullable && !c.Type.Nullable {
			t.Errorf("%s has the type %s, not %s", c.sql, got, c.Type)
		}
		if p.Mode() == expr.Rows && code == c.Code {
			c.notes = " (rows)"
		}
		values, faults, err := p.New().Run(b)
		if err != nil {
			t.Errorf("%s: %v", c.sql, err)
			return
		}
		for row := range b.Selected() {
			value := "!"
			if faults.Get(row) == nil {
				value = show(s.cell(values, int(row), c.Type))
			}
			if c.isSet() && value == "null" {
				value = "[]"
			}
			if !yield(row, value) {
				return
			}
		}
	}
}

// cell returns a value as PostgreSQL's to_json does.
func (s *script) cell(values arrow.Array, i int, typ translate.Type) any {
	if values.IsNull(i) {
		return nil
	}
	switch a := values.(type) {
	case *array.List:
		list := []any{}
		for from, to := a.ValueOffsets(i); from < to; from++ {
			list = append(list, s.cell(a.ListValues(), int(from), typ.Element()))
		}
		return list
	case *array.Decimal64:
		return json.Number(columnar.AppendDecimal(nil, int64(a.Value(i)), typ.Scale))
	case *array.Binary:
		return fmt.Sprintf(`\x%x`, a.Value(i))
	case *array.Timestamp:
		layout := "2006-01-02T15:04:05.999999"
		if !typ.Local {
			layout += "-07:00"
		}
		return time.UnixMicro(int64(a.Value(i))).In(s.zone).Format(layout)
	case *array.String:
		if typ.Kind == columnar.JSON {
			return json.RawMessage(a.Value(i))
		}
	}
	return values.GetOneForMarshal(i)
}

var stringOrNumber = regexp.MustCompile(`"(\\.|[^"\\])*"|-?[0-9][-+.e0-9]*`)

// show returns JSON with sorted keys, and with 12 digits for numbers that are not whole.
func show(value any) string {
	raw, _ := json.Marshal(value) // a failure shows as a wrong value
	decoder := json.NewDecoder(strings.NewReader(string(raw)))
	decoder.UseNumber()
	value = "no JSON"
	_ = decoder.Decode(&value)
	raw, _ = json.Marshal(value)
	return stringOrNumber.ReplaceAllStringFunc(string(raw), func(token string) string {
		whole, fraction, _ := strings.Cut(token, ".")
		if n, err := strconv.ParseInt(whole, 10, 64); err == nil && strings.Trim(fraction, "0") == "" {
			return fmt.Sprint(n)
		}
		if f, err := strconv.ParseFloat(token, 64); err == nil {
			return fmt.Sprintf("%.12g", f)
		}
		return token
	})
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
