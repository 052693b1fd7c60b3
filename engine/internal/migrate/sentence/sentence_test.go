package sentence

import (
	"os"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/contract/statelayout"
)

// TestSentencesOfReleases reads testdata/sentences.txt. Each entry is a sentence as the operators wrote it, and in the
// next line the encoded layout that the same operator has now. Both are stored formats, so never change an entry.
func TestSentencesOfReleases(t *testing.T) {
	data, err := os.ReadFile("testdata/sentences.txt")
	if err != nil {
		t.Fatal(err)
	}
	kinds := map[statelayout.Kind]bool{}
	for entry := range strings.SplitSeq(strings.TrimSpace(string(data)), "\n\n") {
		stored, encoded, _ := strings.Cut(entry, "\n")
		want, err := statelayout.Decode(encoded)
		if err != nil {
			t.Fatal(err)
		}
		kinds[want.Kind] = true
		if got := Parse(stored).Encode(); got != encoded {
			t.Errorf("%s\nis parsed as %s\nwant         %s", stored, got, encoded)
		}
		if got := Of(want); got != stored {
			t.Errorf("%s\nis written as %s\nwant          %s", encoded, got, stored)
		}
	}
	if len(kinds) != 18 {
		t.Errorf("the entries have only the kinds %v", kinds)
	}
}

// TestRaiseKeepsAProgramsFormat: a program's own operator could store any text, also one that reads like a built-in's.
func TestRaiseKeepsAProgramsFormat(t *testing.T) {
	for _, stored := range []string{"", "counts", "changes", "sum by {key: string}", "by {} compute count()", "a, keys in UTC", `only the columns [] of b`} {
		for _, format := range []string{stored, "edited"} {
			if got := Raise(stored, statelayout.Layout{Format: format}); !got.Equal(statelayout.Layout{Format: stored}) {
				t.Errorf("%q is raised to %s for the format %q", stored, got.Encode(), format)
			}
		}
	}
}

// TestRaiseNeedsNoParserWithoutAnEdit uses a name that no parser could tell from two columns.
func TestRaiseNeedsNoParserWithoutAnEdit(t *testing.T) {
	present := statelayout.Layout{Kind: statelayout.NumberedRows, Inputs: []statelayout.Input{{Rows: []statelayout.Column{{Name: "a: int64, b", Type: "string"}}}}}
	if got := Raise("numbered rows of a stream {a: int64, b: string}", present); !got.Equal(present) {
		t.Errorf("got %s", got.Encode())
	}
	if got := Raise("numbered rows of a stream {a: int64, c: string}", present); len(got.Input(0).Rows) != 2 {
		t.Errorf("after an edit, got %s", got.Encode())
	}
}

// FuzzParse checks that no text is lost or makes the parser panic.
func FuzzParse(f *testing.F) {
	data, err := os.ReadFile("testdata/sentences.txt")
	if err != nil {
		f.Fatal(err)
	}
	for entry := range strings.SplitSeq(string(data), "\n\n") {
		stored, _, _ := strings.Cut(entry, "\n")
		f.Add(stored[:len(stored)/2])
	}
	f.Fuzz(func(t *testing.T, stored string) {
		if got := Of(Parse(stored)); got != stored {
			t.Errorf("%q is written again as %q", stored, got)
		}
	})
}
