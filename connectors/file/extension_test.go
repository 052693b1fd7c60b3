package file

import (
	"bytes"
	"cmp"
	"encoding/json"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/connectortest"
	"github.com/millrace/millrace/connectors/internal/textform"
	"github.com/millrace/millrace/internal/testkit/sinktest"
	"github.com/millrace/millrace/internal/testkit/sourcetest"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// namedSink runs a sink without `format` again and again.
type namedSink struct {
	t      *testing.T
	path   string
	format string // "" for none
	handle []byte
	log    bytes.Buffer
}

func newNamedSink(t *testing.T, name string) *namedSink {
	return &namedSink{t: t, path: filepath.Join(t.TempDir(), name)}
}

func (n *namedSink) open() (connectors.StagedSink, error) {
	keys := "file: " + strconv.Quote(n.path)
	if n.format != "" {
		keys += ", format: " + n.format
	}
	p, err := sinktest.Plan(sinkSpec, "schema: {n: int64}", keys)
	if err != nil {
		return nil, err
	}
	n.log.Reset()
	return p.Staged(connectors.Env{Pipeline: "p", Node: "out", Logger: slog.New(slog.NewTextHandler(&n.log, nil))})
}

// prepare starts a run, and stages an epoch.
func (n *namedSink) prepare(rows ...int) (s connectors.StagedSink, err error) {
	if s, err = n.open(); err == nil {
		err = s.Recover(n.t.Context(), n.handle)
	}
	if err == nil && len(rows) > 0 {
		if err = s.Write(connectortest.Rows(rows...), nil); err == nil {
			n.handle, err = s.Prepare(n.t.Context(), 1)
		}
	}
	return s, err
}

func (n *namedSink) run(rows ...int) {
	n.t.Helper()
	s, err := n.prepare(rows...)
	if err == nil && len(rows) > 0 {
		err = s.Commit(n.t.Context(), n.handle)
	}
	if err != nil {
		n.t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		n.t.Fatal(err)
	}
}

// content returns the name of the file's compression, and its text.
func (n *namedSink) content() (compression, text string) {
	n.t.Helper()
	data, err := os.ReadFile(n.path)
	if c := textform.CompressionOf(data); c != nil {
		var plain io.ReadCloser
		if plain, err = c.Decompress(bytes.NewReader(data)); err == nil {
			defer plain.Close()
			compression = c.Name
			data, err = io.ReadAll(plain)
		}
	}
	if err != nil {
		n.t.Fatal(err)
	}
	return compression, string(data)
}

func (n *namedSink) want(compression, text, warning string) {
	n.t.Helper()
	if c, got := n.content(); c != compression || got != text || !strings.Contains(n.log.String(), warning) || warning == "" && n.log.Len() > 0 {
		n.t.Errorf("%s has %q in %q, after %q; want %q in %q, after %q", filepath.Base(n.path), got, c, &n.log, text, compression, warning)
	}
}

const twoObjects = "{\"n\":1}\n{\"n\":2}\n"

// o.csv, o.parquet and o.csv.gz all got plain JSON Lines, without a warning.
func TestASinksExtensionCounts(t *testing.T) {
	for _, c := range []struct{ name, format, compression, text, warning string }{
		{"o.CSV", "", "", "n\n1\n2\n", ""},
		{"o.csv", "json", "", twoObjects, ""},
		{"o.log", "", "", twoObjects, ""},
		{"o.csv.gz", "", "gzip", "n\n1\n2\n", ""},
		{"o.gz", "", "gzip", twoObjects, ""},
		{"o.zst", "csv", "zstd", "n\n1\n2\n", ""},
		{"o.csv.bz2", "", "", "n\n1\n2\n", "cannot write bzip2"},
		{"o.parquet", "", "", twoObjects, "use the sink directory with format: parquet"},
		{"o.parquet", "json", "", twoObjects, ""},
		{"o.xlsx", "", "", twoObjects, "cannot write xlsx"},
	} {
		for _, keepsState := range []bool{true, false} {
			n := newNamedSink(t, c.name)
			n.format = c.format
			if n.run(); c.compression != "" {
				n.want(c.compression, "", "")
			}
			if n.run(1); !keepsState {
				n.handle = nil
			}
			n.run(2)
			n.want(c.compression, c.text, c.warning)
		}
	}
}

func TestASinkThatWroteJSONLinesContinues(t *testing.T) {
	n := newNamedSink(t, "o.csv")
	n.format = "json"
	n.run(1)
	n.format, n.handle = "", nil
	n.run(2)
	n.want("", twoObjects, "begun as JSON Lines")
	move(t, "", n.path, n.path+".1")
	n.run(1, 2)
	n.want("", twoObjects, "give the sink a new path for csv")
	n.path += ".csv"
	n.run(3)
	n.want("", "n\n3\n", "")
}

// A compressed CSV file had no header if a replaced worker ended during its successor's first commit.
func TestAReplacedWorkersEmptyMemberKeepsTheHeader(t *testing.T) {
	for _, name := range []string{"o.csv.gz", "o.csv.zst"} {
		n := newNamedSink(t, name)
		replaced, err := n.prepare()
		if err != nil {
			t.Fatal(err)
		}
		s, err := n.prepare(1)
		if err != nil {
			t.Fatal(err)
		}
		for _, err := range []error{replaced.Close(), s.Commit(t.Context(), n.handle), s.Close()} {
			if err != nil {
				t.Fatal(err)
			}
		}
		n.run(2)
		if _, text := n.content(); text != "n\n1\n2\n" {
			t.Errorf("%s has %q", name, text)
		}
	}
}

func TestCompressedSinkConformance(t *testing.T) {
	testseed.Slow(t)
	for _, name := range []string{"o.csv.gz", "o.csv.zst"} {
		t.Run(name, func(t *testing.T) {
			n := newNamedSink(t, name)
			connectortest.TestStaged(t, connectortest.Staged{
				New: func(t *testing.T) connectors.StagedSink {
					s, err := n.open()
					if err != nil {
						t.Fatal(err)
					}
					return s
				},
				Contents: func(t *testing.T) []int {
					_, text := n.content()
					dir := t.TempDir()
					put(t, dir, "plain", text)
					return numbersIn(t, dir+"/plain", "")
				},
			})
		})
	}
}

func TestACompressedFileIsCompletedAfterACrashAtAnyByte(t *testing.T) {
	for name, compression := range map[string]string{"o.csv.gz": "gzip", "o.csv.zst": "zstd"} {
		for cut, whole := 0, 1; cut < whole; cut += 3 {
			n := newNamedSink(t, name)
			want := "n\n2\n3\n"
			if cut%2 == 1 {
				n.run(1)
				want = "n\n1\n2\n3\n"
			}
			if _, err := n.prepare(2); err != nil {
				t.Fatal(err)
			}
			sides, _ := filepath.Glob(filepath.Dir(n.path) + "/.*/*")
			side, err := os.ReadFile(sides[0])
			before, _ := os.ReadFile(n.path)
			var h handle
			if err = cmp.Or(err, json.Unmarshal(n.handle, &h)); err != nil || len(sides) != 1 {
				t.Fatal(sides, err)
			}
			if whole = len(side); len(before) > 0 {
				side = side[h.Header:]
			}
			put(t, "", n.path, string(before)+string(side[:min(cut, len(side))]))
			n.run(3)
			n.want(compression, want, "")
		}
	}
}

func TestRowsAreAppendedOnlyToACompressedFileThatIsWhole(t *testing.T) {
	var theirs bytes.Buffer
	w, _ := textform.ExtensionOf(".gz").Compression.NewCompressor()
	w.Reset(&theirs)
	_, _ = io.WriteString(w, "n\n0") // without a line end
	_ = w.Close()
	n := newNamedSink(t, "o.csv.gz")
	put(t, "", n.path, theirs.String())
	n.run(1)
	n.want("gzip", "n\n0\n1\n", "")

	for name, content := range map[string][]byte{"o.csv.gz": theirs.Bytes()[:theirs.Len()-3], "o.csv.zst": theirs.Bytes(), "o.jsonl": theirs.Bytes()} {
		n := newNamedSink(t, name)
		put(t, "", n.path, string(content))
		if _, err := n.prepare(1); err == nil || !strings.Contains(err.Error(), "move the file away") {
			t.Errorf("%s: %v", name, err)
		}
		move(t, "", n.path, n.path+".old")
		n.run(1)
		if _, text := n.content(); text != "n\n1\n" && text != "{\"n\":1}\n" {
			t.Errorf("%s begins anew with %q", name, text)
		}
	}
}

// A source with a schema and the path trips.csv was taken for lines, and refused.
func TestASourcesExtensionCountsUnlessLinesServe(t *testing.T) {
	dir := t.TempDir()
	for name, content := range map[string]string{"a.csv": "s,n\nx,1\n", "a.TSV": "s\tn\nx,y\t1\n", "a.ndjson": `{"n":1}`, "a.parquet": string(parquetOf(t, 1)), "a.avro": string(avroBlocks(t, 1))} {
		put(t, dir, name, content)
		containerRun(t, dir, `schema: {n: int64}, file: "*`+name[1:]+`"`).Expect("1")
	}
	containerRun(t, dir, "file: a.csv").Expect("s,n", "x,1")
	containerRun(t, dir, "file: a.csv, schema: {line: string}").Expect("s,n", "x,1")
	containerRun(t, dir, "file: a.csv, schema: {raw: string}").Expect("s,n", "x,1")
	containerRun(t, dir, "file: a.csv, schema: {s: string}").Expect("x")
	containerRun(t, dir, "file: a.TSV, schema: {s: string}").Expect("x,y")
	put(t, dir, "b.jsonl", `{"s":"x"}`)
	containerRun(t, dir, "file: b.jsonl, schema: {s: string}").Expect("x")
	containerRun(t, dir, "file: b.jsonl, schema: {raw: string}").Expect(`{"s":"x"}`)
	if _, err := sourcetest.Plan(SourceSpec, "file: a.log, schema: {n: int64}"); err == nil || !strings.Contains(err.Error(), "format: csv") {
		t.Errorf("without a known extension: %v", err)
	}
}
