package pipetest

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	_ "github.com/millrace/millrace/connectors/generate"
	_ "github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators"
	_ "github.com/millrace/millrace/operators/builtin"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

var update = flag.Bool("update", false, "rewrite golden files")

// TestReports: every file in testdata has tests; its .golden holds what a person is told.
func TestReports(t *testing.T) {
	files, err := filepath.Glob("testdata/*.yaml")
	if err != nil || len(files) == 0 {
		t.Fatalf("found the files %v, %v", files, err)
	}
	for _, path := range files {
		g, err := dsl.Load(path, dsl.Catalog{})
		if err != nil {
			t.Fatal(err)
		}
		var told strings.Builder
		for i := range g.Tests {
			report, err := Run(t.Context(), g, &g.Tests[i], Options{Seed: 7})
			if err != nil {
				t.Fatal(err)
			}
			told.WriteString(g.Tests[i].Name + "\n" + report.String())
			if report.Passed() != (report.String() == "") {
				t.Errorf("%s: passed is %v, and the report is %q", g.Tests[i].Name, report.Passed(), report)
			}
		}
		golden := strings.TrimSuffix(path, ".yaml") + ".golden"
		if *update {
			if err := os.WriteFile(golden, []byte(told.String()), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if want, err := os.ReadFile(golden); err != nil || string(want) != told.String() {
			t.Errorf("%s (run with -update and review the diff): %v\n%s", golden, err, told.String())
		}
	}
}

// numbered adds the column n: the number of the row, or of its batch, in the order in which
// they come. It says that it is exact, which is wrong.
type numbered struct {
	batches bool
	schema  *columnar.Schema
	n       int64
}

func init() {
	operators.Register(&operators.Spec{
		Name: "numbered", Summary: "Numbers rows.",
		Fields: []spec.Field{{Name: "of", Type: spec.Enum, Values: []string{"rows", "batches"}, Required: true}},
		Plan: func(in operators.PlanInput) (*operators.Plan, error) {
			schema, err := columnar.NewSchema(in.Inputs[0].Columns[0], columnar.Column{Name: "n", Type: columnar.Type{Kind: columnar.Int64}})
			return &operators.Plan{Output: schema, Class: operators.Exact, New: func() (operators.Operator, error) {
				return &numbered{batches: in.Config.Get("of").Text == "batches", schema: schema}, nil
			}}, err
		},
	})
}

func (*numbered) Open(*operators.Context) error { return nil }

func (o *numbered) Process(_ int, b *columnar.Batch, out operators.Output) error {
	n := columnar.NewBuffer(o.schema.Columns[1].Type, b.Rows)
	for i := range b.Rows {
		if !o.batches || i == 0 {
			o.n++
		}
		n.AppendInt64(o.n)
	}
	return out.Emit(&columnar.Batch{Schema: o.schema, Rows: b.Rows, Cols: append(b.Cols[:1:1], n.Array())})
}

func (*numbered) Timer(int32, []byte, int64, operators.Output) error { return nil }
func (*numbered) Watermark(int64, operators.Output) error            { return nil }
func (*numbered) Close() error                                       { return nil }

// The file that has the parts of queries in their place passes the same tests, unless those expect SQL in a message.
func TestFileWithParts(t *testing.T) {
	g, err := dsl.Load("testdata/sql.yaml", dsl.Catalog{})
	if err != nil {
		t.Fatal(err)
	}
	var file strings.Builder
	if err := dsl.Explain(&file, g, dsl.YAML); err != nil {
		t.Fatal(err)
	}
	if g, err = dsl.Parse("parts.yaml", []byte(file.String()), dsl.Catalog{}); err != nil {
		t.Fatal(err)
	}
	if report, err := Run(t.Context(), g, &g.Tests[0], Options{}); err != nil || !report.Passed() {
		t.Errorf("%v\n%v", err, report)
	}
}
