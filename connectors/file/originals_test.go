package file

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors"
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
					if got := r.(connectors.OriginalReader).Original(i); string(got) != want[i] {
						t.Fatalf("got %q, want %q", got, want[i])
					}
				}
				want = want[rd.Batch.Rows:]
			}
		})
	}
}

func TestOriginalsBeyondTheLimitAreMissing(t *testing.T) {
	var r reader
	for i, text := range []string{"a", strings.Repeat("b", originalBytes), "c"} {
		r.originals.copy(passage{first: i, end: i + 1, text: []byte(text)})
	}
	if a, b, c := r.Original(0), r.Original(1), r.Original(2); string(a) != "a" || b != nil || string(c) != "c" {
		t.Errorf("got %q, %d bytes and %q", a, len(b), c)
	}
}
