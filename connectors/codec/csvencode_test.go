package codec

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/millrace/millrace/operators/spec"
)

// A spreadsheet showed the text =1+1 as 2, and a phone number as an error.
func TestFormulas(t *testing.T) {
	const kept = "text,n,raw\n=1+1,-1,+w==\n+49 30,-1,\n\"@SUM(1,\"\"2\"\")\",-1,\n\" -2\",-1,\na=b,-1,\n"
	schema := schemaOf(t, "text: string, n: int64, raw: bytes|null")
	d := csvOf(t, schema)
	for _, line := range strings.Split(strings.TrimSpace(kept), "\n")[1:] {
		if err := d.Decode([]byte(line)); err != nil {
			t.Fatal(err)
		}
	}
	b := d.Flush()
	for _, c := range []struct {
		formulas, want string
		warnings       int
	}{
		{"", kept, 1},
		{"keep", kept, 0},
		{"escape", "text,n,raw\n\"'=1+1\",-1,\"'+w==\"\n\"'+49 30\",-1,\n\"'@SUM(1,\"\"2\"\")\",-1,\n\"' -2\",-1,\na=b,-1,\n", 0},
	} {
		cfg := csvConfig(",", true)
		cfg.Values["formulas"] = spec.Value{Text: c.formulas}
		format, _ := Lookup("csv")
		newEncoder, err := format.Encoders(schema, cfg)
		if err != nil {
			t.Fatal(err)
		}
		var logged strings.Builder
		for range 2 { // a sink has an encoder for each task
			e, _ := newEncoder(slog.New(slog.NewTextHandler(&logged, nil)))
			out := append(e.Header(), '\n')
			for row := range b.Selected() {
				if out, err = e.Encode(out, b, row); err != nil {
					t.Fatal(err)
				}
				out = append(out, '\n')
			}
			if string(out) != c.want {
				t.Errorf("formulas %q: wrote\n%s", c.formulas, out)
			}
		}
		if strings.Count(logged.String(), "formulas: escape") != c.warnings {
			t.Errorf("formulas %q: logged %s", c.formulas, &logged)
		}
	}
}

func TestFormulaInAColumnName(t *testing.T) {
	e := newCSVEncoder(schemaOf(t, "@timestamp: string"), csvOptions{header: true, formulas: escapeFormulas})
	if got := string(e.Header()); got != `"'@timestamp"` {
		t.Errorf("header %s", got)
	}
}

// A row whose values were the column names was skipped when the file was read.
func TestCSVRowLikeTheHeader(t *testing.T) {
	schema := schemaOf(t, "name: string, city: string")
	e := newCSVEncoder(schema, csvOptions{csvSyntax: csvSyntax{delimiter: ',', quotes: true}, header: true})
	if got := encodeAll(t, e, batchOf(schema, []any{"name", "city"})); got[0] != `"name",city` {
		t.Errorf("the row is %q", got)
	}
}
