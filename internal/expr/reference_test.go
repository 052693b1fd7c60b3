package expr

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/text/fielddoc"
	"github.com/millrace/millrace/operators/columnar"
)

const referencePath = "../../docs/reference/expressions.md"

// TestExamples evaluates every example of the documentation, once folded at
// compile time and once by the evaluation, as columns and row by row.
func TestExamples(t *testing.T) {
	for _, f := range append(Functions(), Operators()...) {
		if len(f.Examples) == 0 && f.Name != "now" {
			t.Errorf("%s has no example", f.Name)
		}
		for _, ex := range f.Examples {
			for _, opts := range []Options{{}, {noFold: true}} {
				if got := evaluateOne(t, ex.Expr, opts); got != ex.Result {
					t.Errorf("%s is %s, the documentation says %s", ex.Expr, got, ex.Result)
				}
			}
		}
	}
}

// evaluateOne returns the value of an expression without columns.
func evaluateOne(t *testing.T, text string, opts Options) string {
	t.Helper()
	p, err := compile(text, emptySchema, opts)
	if err != nil {
		return err.Error()
	}
	b := &columnar.Batch{Schema: emptySchema, Rows: 3, Sel: []int32{1}}
	e := p.New()
	checkModes(t, p, e, b)
	return results(t, p, e, b, p.Mode())[1]
}

// TestReference checks that docs/reference/expressions.md lists the functions and operators
// as they are; -update rewrites its tables.
func TestReference(t *testing.T) {
	raw, err := os.ReadFile(referencePath)
	if err != nil {
		t.Fatal(err)
	}
	doc := string(raw)
	doc = replaceSection(t, doc, "operators", operatorTable())
	doc = replaceSection(t, doc, "functions", functionTables())
	if doc == string(raw) {
		return
	}
	if !*update {
		t.Fatalf("%s is not current: run go test ./internal/expr -run TestReference -update", referencePath)
	}
	if err := os.WriteFile(referencePath, []byte(doc), 0o644); err != nil {
		t.Fatal(err)
	}
}

func replaceSection(t *testing.T, doc, name, content string) string {
	begin, end := fmt.Sprintf("<!-- %s: generated, do not edit -->\n", name), fmt.Sprintf("<!-- %s: end -->", name)
	before, rest, ok1 := strings.Cut(doc, begin)
	_, after, ok2 := strings.Cut(rest, end)
	if !ok1 || !ok2 {
		t.Fatalf("%s has no section %s", referencePath, name)
	}
	return before + begin + content + end + after
}

func operatorTable() string {
	var b strings.Builder
	b.WriteString("| operator | meaning | example |\n|---|---|---|\n")
	var notes strings.Builder
	for _, op := range Operators() {
		fmt.Fprintf(&b, "| %s | %s | %s |\n", codes(names(op.Name)...), meaning(op, names(op.Name)[0], &notes), example(op))
	}
	return b.String() + notes.String()
}

// names returns the spellings of an operator: "and &&".
func names(s string) []string {
	if s == "? : if" {
		return []string{"? :", "if"}
	}
	return strings.Fields(s)
}

func functionTables() string {
	var b, notes strings.Builder
	category := ""
	for _, f := range Functions() {
		if f.Category != category {
			category = f.Category
			b.WriteString(notes.String())
			notes.Reset()
			title := strings.ToUpper(category[:1]) + category[1:]
			if category == "json" {
				title = "JSON functions" // the page has another heading JSON
			}
			fmt.Fprintf(&b, "\n### %s\n\n| function | meaning | example |\n|---|---|---|\n", title)
		}
		fmt.Fprintf(&b, "| %s | %s | %s |\n", codes(signatures(f)...), meaning(f, f.Name, &notes), example(f))
	}
	return strings.TrimPrefix(b.String(), "\n") + notes.String() + "\n"
}

// signatures returns a function's signatures. One that only adds a last argument to another
// replaces it, with that argument in brackets.
func signatures(f Function) []string {
	var merged []string
	for _, s := range f.Signatures {
		call, result, _ := strings.Cut(s, ")")
		comma := strings.LastIndex(call, ", ")
		if i := slices.Index(merged, call[:max(comma, 0)]+")"+result); i >= 0 {
			merged[i] = call[:comma] + "[" + call[comma:] + "])" + result
		} else {
			merged = append(merged, s)
		}
	}
	return merged
}

// meaning describes a function, without what the page says once for all of them.
// It returns only the first sentence of a long description, and adds the rest to the notes below the table.
func meaning(f Function, name string, notes *strings.Builder) string {
	text := strings.TrimSuffix(f.Doc, inClosure)
	if nulls := strings.TrimPrefix(strings.TrimPrefix(f.Nulls, "null in, null out"), "; "); nulls != "" {
		text += " " + fielddoc.Sentence(nulls)
	}
	if first, rest, ok := strings.Cut(text, ". "); ok && len(strings.Fields(text)) > 30 {
		fmt.Fprintf(notes, "\n**`%s`.** %s\n", name, rest)
		text = first + ". See below."
	}
	return inCell(text)
}

// example returns the first example; millrace list shows all.
func example(f Function) string {
	if len(f.Examples) == 0 {
		return ""
	}
	return fmt.Sprintf("`%s` = `%s`", inCell(f.Examples[0].Expr), inCell(f.Examples[0].Result))
}

// codes returns code, one line for each text.
func codes(texts ...string) string {
	out := make([]string, len(texts))
	for i, s := range texts {
		out[i] = "`" + inCell(s) + "`"
	}
	return strings.Join(out, "<br>")
}

// inCell returns text in a table, where a bar would end the cell.
func inCell(s string) string { return strings.ReplaceAll(s, "|", `\|`) }
