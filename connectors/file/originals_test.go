package file

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/contract/connector"
)

func TestOriginals(t *testing.T) {
	const rows = batchRows + 500
	pad := strings.Repeat("x", 100) // so that a Read refills its buffer
	for name, test := range map[string]struct{ format, head, row, between, tail string }{
		"lines":          {"json", "", `{"n": %d, "s": "%s"}`, "\n", ""},
		"among bad ones": {"json", "", `{"n": %d, "s": "%s"}`, "\n\nbroken\n", "\n"},
		"on one line":    {"json", "[", `{"n":%d,"s":"%s"}`, ",", "]"},
		"on two lines":   {"json", "[", "{\"n\":%d,\n\"s\":\"%s\"}", ", ", "]\n"},
		"csv":            {"csv", "n,s\r\n", "%d,%s", "\r\n", "\r\n"},
		"quoted csv":     {"csv", "n,s\n", "%d,\"a\n%s\"", "\n", "\n"},
	} {
		t.Run(name, func(t *testing.T) {
			var want []string
			for i := range rows {
				want = append(want, fmt.Sprintf(test.row, i, pad))
			}
			dir := t.TempDir()
			put(t, dir, "a", test.head+strings.Join(want, test.between)+test.tail)
			s := newTestSource(t, dir, "a", test.format, numbered(t), false, 1<<20)
			defer s.Close()
			splits, err := s.Splits(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			r, err := s.Open(t.Context(), splits[0], nil)
			if err != nil {
				t.Fatal(err)
			}
			defer r.Close()
			for len(want) > 0 {
				rd, err := r.Read(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				for i := range rd.Batch.Rows {
					if got := r.(connector.OriginalReader).Original(i); string(got) != want[i] {
						t.Fatalf("got %q, want %q", got, want[i])
					}
				}
				want = want[rd.Batch.Rows:]
			}
		})
	}
}

// Dead letters lacked their record if it lay beyond the first megabytes of a batch, or if the row
// failed after its Read had ended.
func TestEveryRecordCanBeFound(t *testing.T) {
	for name, c := range map[string]struct{ rows, pad int }{"many rows": {3 * batchRows, 1}, "large rows": {100, originalBytes / 40}} {
		t.Run(name, func(t *testing.T) {
			line := func(n int64) string { return fmt.Sprintf(`{"n":%d,"s":"%s"}`, n, strings.Repeat("x", c.pad)) }
			var text strings.Builder
			for n := range int64(c.rows) {
				text.WriteString(line(n+1) + "\n")
			}
			dir := t.TempDir()
			put(t, dir, "a", text.String())
			s := newTestSource(t, dir, "a", "json", numbered(t), false, 1<<20)
			defer s.Close()
			splits, err := s.Splits(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			r, err := s.Open(t.Context(), splits[0], nil)
			if err != nil {
				t.Fatal(err)
			}
			defer r.Close()
			for read := 0; read < c.rows; {
				rd, err := r.Read(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				if read += rd.Batch.Rows; string(r.(connector.OriginalReader).Original(rd.Batch.Rows-1)) != line(int64(read)) {
					t.Errorf("the original of line %d is missing", read)
				}
			}
			f := r.(connector.FindingReader).NewFinder()
			defer f.Close()
			for _, n := range []int64{2, 2, 3, int64(c.rows), int64(c.rows / 2), 1, int64(c.rows) + 1} {
				if _, got, ok := f.Find(t.Context(), n, false); ok != (n <= int64(c.rows)) || ok && string(got) != line(n) {
					t.Errorf("line %d is %.30q, %v", n, got, ok)
				}
			}
		})
	}
}

// After a rotation a line number can name two records.
func TestAmbiguousLinesAreNotFound(t *testing.T) {
	b := bookmarks{rotated: true, list: []bookmark{{first: 1, last: 9}, {first: 1, last: 4, file: 1}}}
	for _, c := range []struct {
		line         int64
		recent, want bool
	}{{3, true, false}, {7, true, true}, {7, false, false}} {
		if _, ok := b.find(c.line, c.recent); ok != c.want {
			t.Errorf("%+v: found is %v", c, ok)
		}
	}
}
