package file

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

// pieces gives content in pieces of random size.
type pieces struct {
	content
	rand *rand.Rand
}

func (p pieces) ReadAt(b []byte, offset int64) (int, error) {
	return p.content.ReadAt(b[:min(len(b), 1+p.rand.IntN(60))], offset)
}

// noLines leaves every row to Next.
type noLines struct{ codec.Framer }

func (noLines) Line([]byte) []byte { return nil }

// TestTryLine compares random texts with what is read of them when Next finds every row:
// a line that decodes can still be a part of something else.
func TestTryLine(t *testing.T) {
	text := columnar.Type{Kind: columnar.String}
	texts, err := columnar.NewSchema(columnar.Column{Name: "n", Type: text}, columnar.Column{Name: "s", Type: text})
	if err != nil {
		t.Fatal(err)
	}
	table := []string{"n,s\n", "1,x\n", "2,y\n", "3,\"y\n", "4,z\"\n", "5,\"x\n6,y\"\n", "\"7\",\"\"\"\"\r\n", "1", ",", "\"", " ", "\r", "\n"}
	tests := []struct {
		format string
		schema *columnar.Schema
		parts  []string
	}{
		{"lines", nil, []string{"a", " ", "\r", "\n", "b\n", "\xff"}},
		{"csv", numbered(t), table},
		{"csv", texts, table},
		{"json", numbered(t), []string{"{\"n\":1}\n", "{\"n\":2,\"s\":\"}{\"}\n", "{\"n\":3},\n", "{\"n\":4,\"s\":\n", "{\"n\":5,\"s\":[\n", "{\"n\":6}", "{", "}", "[", "]", ",", `"s":`, `"n":7`, `"`, `\`, " ", "\r", "\n", "}\n", "]}\n"}},
	}
	r := rand.New(rand.NewPCG(testseed.Get(t), 0))
	dir := t.TempDir()
	for range testseed.Size(20, 100) {
		for _, test := range tests {
			var text strings.Builder
			if test.format == "csv" {
				text.WriteString("n,s\n")
			}
			for range r.IntN(30) {
				text.WriteString(test.parts[r.IntN(len(test.parts))])
			}
			put(t, dir, "f", text.String())
			s := newTestSource(t, dir, "f", test.format, test.schema, false, 1000)
			want := readPieces(t, s, filepath.Join(dir, "f"), func(r *reader) { r.rows.Framer = noLines{r.rows.Framer} })
			got := readPieces(t, s, filepath.Join(dir, "f"), func(in *reader) { in.in.content = pieces{in.in.content, r} })
			if !slices.Equal(got, want) {
				t.Fatalf("%s %q:\n got %q\nwant %q", test.format, text.String(), got, want)
			}
		}
	}
}

// readPieces reads a file with a reader that change has changed.
func readPieces(t *testing.T, s connectors.Source, path string, change func(*reader)) (rows []string) {
	opened, err := s.Open(t.Context(), connectors.Split{ID: path}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer opened.Close()
	r := opened.(*reader)
	change(r)
	if err := r.begin(r.in, position{}); err != nil {
		t.Fatal(err)
	}
	for {
		got, err := r.Read(t.Context())
		if err != nil {
			return append(rows, err.Error())
		}
		for i := range got.Batch.Rows {
			row := fmt.Sprint(got.Batch.Pos.Offset[i])
			for _, column := range got.Batch.Cols {
				row += " " + column.ValueStr(i)
			}
			rows = append(rows, row)
		}
		for _, e := range got.Errors {
			rows = append(rows, fmt.Sprintf("%d! %q: %v", e.Offset, e.Raw, e.Err))
		}
		rows = append(rows, got.Warning)
	}
}
