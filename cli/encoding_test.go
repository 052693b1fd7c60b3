package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/text/encoding/htmlindex"
)

// encoded returns text in an encoding, without a byte order mark.
func encoded(t *testing.T, encoding, text string) string {
	t.Helper()
	e, err := htmlindex.Get(encoding)
	if err == nil {
		text, err = e.NewEncoder().String(text)
	}
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// No encoding is guessed. The error has the place and the option, and the option gives the answer.
func TestQueryNamesTheEncoding(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, encoding, text, flags, place, answer string }{
		{"value.csv", "windows-1252", "k,n\na,1\nKöln,2\n", "--where n == 2", ", line 3", "k,n;Köln,2"},
		{"late.csv", "windows-1252", "k,n\n" + strings.Repeat("a,1\n", 17_000) + "Köln,2\n", `--where k == "Köln"`, ", line 17002", "k,n;Köln,2"},
		{"total.csv", "windows-1252", "k,n\na,1\nb,2\nSüd Total,3\n", "--compute s: sum(n) --input-option totals=true", ", line 4", "s;3"},
		{"header.csv", "windows-1252", "Straße,n\na,1\n", "--by Straße", ", line 1", "Straße,count;a,1"},
		{"titled.csv", "windows-1252", "Report;\n\nStraße;n\na;1\nb;2\n", "--select Straße", ", line 3", "Straße;a;b"},
		{"value.jsonl", "windows-1252", `{"k":"Köln"}`, "--select k", ", line 1", "k;Köln"},
		{"name.jsonl", "windows-1252", `{"größe":1}`, "--compute s: sum(größe)", ", line 1", "s;1"},
		{"a.log", "windows-1252", "up\nin Köln\n", `--where line contains "Köln"`, ", line 2", "line;in Köln"},
		{"a.csv", "utf-16le", "k,n\nKöln,2\n", "--select k", "", "k;Köln"},
		{"a.log", "utf-16be", "up\ndown\n", `--where line == "up"`, "", "line;up"},
	} {
		t.Run(c.name, func(t *testing.T) {
			path, remedy := file(t, c.name, encoded(t, c.encoding, c.text)), "--input-option encoding="+c.encoding
			query(t, path, c.flags).want(t, 1, c.name+c.place, remedy)
			query(t, path, c.flags+" "+remedy).wantAnswer(t, c.answer)
		})
	}
}

// Japanese text in UTF-16 without a byte order mark was called binary data, with no word of the option.
func TestQueryNamesTheEncodingForBinaryData(t *testing.T) {
	t.Parallel()
	path := file(t, "a.csv", encoded(t, "utf-16le", "名前,都市\n山田太郎,東京都渋谷区\n鈴木花子,大阪府大阪市\n"))
	query(t, path, "--select 名前").want(t, 1, "binary data", "utf-16le", "--input-option encoding=NAME")
	query(t, path, "--select 名前 --input-option encoding=utf-16le").wantAnswer(t, "名前;山田太郎;鈴木花子")
}

// A no-break space in another encoding makes a column text, so the query fails before it reads a row.
func TestQueryNamesTheEncodingOfANumber(t *testing.T) {
	t.Parallel()
	path := file(t, "a.csv", "k;n\na;1\na;2\nb;1\xa0000\n")
	query(t, path, "--compute s: sum(n)").want(t, 2, `"1\xa0000" is not UTF-8`, "--input-option encoding=windows-1252")
	query(t, path, "--compute s: sum(n) --input-option encoding=windows-1252").wantAnswer(t, "s;1003")
}

func TestSelectNamesTheEncoding(t *testing.T) {
	t.Parallel()
	for _, encoding := range []string{"windows-1252", "utf-16le"} {
		statement := fmt.Sprintf("SELECT k FROM '%s'", file(t, "a.csv", encoded(t, encoding, "k,n\nKöln,1\n")))
		millrace(t, "", "query", statement).want(t, 1, "a.csv", "--input-option encoding="+encoding)
		millrace(t, "", "query", statement, "-o", "csv", "--input-option", "encoding="+encoding).wantAnswer(t, "k;Köln")
	}
}

// The sample ends before the second file, so the run meets it.
func TestQueryNamesTheEncodingOfALaterFile(t *testing.T) {
	t.Parallel()
	dir := filepath.Dir(file(t, "a.csv", "k,n\n"+strings.Repeat("a,1\n", 17_000)))
	if err := os.WriteFile(filepath.Join(dir, "b.csv"), []byte(encoded(t, "utf-16le", "k,n\nb,1\n")), 0o644); err != nil {
		t.Fatal(err)
	}
	query(t, filepath.Join(dir, "*.csv"), "--by k").want(t, 1, "b.csv", "--input-option encoding=utf-16le")
}

func TestPipelineNamesTheEncoding(t *testing.T) {
	t.Parallel()
	for _, encoding := range []string{"windows-1252", "utf-16le", "utf-16be"} {
		path := file(t, "a.log", encoded(t, encoding, "Köln\n"))
		run := func(setting string) outcome {
			const pipeline = "pipeline: p\nsources: {in: {file: {path: %q, %s}, format: lines}}\nsinks: {out: {from: in, stdout: {}}}\n"
			return millrace(t, "", "run", file(t, "p.yaml", fmt.Sprintf(pipeline, path, setting)))
		}
		run("").want(t, 1, "a.log", "encoding: "+encoding)
		run("encoding: "+encoding).want(t, 0, "Köln")
	}
}

// create and eval have no option for the encoding, so they must not name one of their own.
func TestCreateAndEvalNameTheEncoding(t *testing.T) {
	t.Parallel()
	for _, encoding := range []string{"windows-1252", "utf-16le"} {
		for _, text := range []string{"Straße,n\nKöln,1\n", "k,n\nKöln,1\n"} {
			path := file(t, "a.csv", encoded(t, encoding, text))
			millrace(t, "", "create", path, "--out", "-").want(t, 2, "millrace query "+path+" --input-option encoding="+encoding+" --as-pipeline")
			written := millrace(t, "", "query", path, "--input-option", "encoding="+encoding, "--as-pipeline")
			millrace(t, "", "run", file(t, "p.yaml", written.stdout)).want(t, 0, "Köln")
			if o := millrace(t, "", "eval", "n", path); !strings.Contains(o.stdout+o.stderr, "iconv -f "+encoding+" -t UTF-8 "+path) {
				t.Errorf("eval of %q in %s:\n%s%s", text, encoding, o.stdout, o.stderr)
			}
		}
	}
	millrace(t, "", "create", file(t, "a.csv", "k,n\na,1\nK\xf6ln,2\n"), "--out", "-").want(t, 0, "a.csv, line 3", "encoding: windows-1252")
}
