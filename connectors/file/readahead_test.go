package file

import (
	"fmt"
	"io"
	"math/rand/v2"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

// oddLines are what a chunk must leave to the reader, or what changes the reader's later messages.
var oddLines = map[string][]string{
	"json": {"", "{broken", `{"n":"x"}`, `{"s":"no n"}`, `{"n":1,"AT":1}`, `{"n":1,"at":202603041015}`, `{"n":1}{"n":2}`, `{"n":1},`,
		`{"n":1,"s":"` + strings.Repeat("x", 900) + `"}`, "{\"n\":1,\"inner\":\n{\"n\":2}\n}"},
	"csv": {"", ",,", "s,at,n", "a,,x", "a,1", `"stray,,1`, "a,202603041015,1", strings.Repeat("x", 900) + ",,1",
		"\"quoted\n" + strings.Repeat("a,,1\n", 70) + "\",,2"},
}

func randomText(rng *rand.Rand, format string) string {
	var b strings.Builder
	row, end := `{"s":"é%s","n":%d}`, []string{"\n", "\r\n"}[rng.IntN(2)]
	b.WriteString([]string{"", "\ufeff"}[rng.IntN(2)])
	if format == "csv" {
		row = `"é""%s",,%d`
		b.WriteString("s,at,n" + end)
	}
	for n := range 1500 {
		if odd := oddLines[format]; rng.IntN(400) == 0 {
			b.WriteString(odd[rng.IntN(len(odd))] + end)
		}
		fmt.Fprintf(&b, row+end, strings.Repeat("x", rng.IntN(700)), n)
	}
	return b.String()[:b.Len()-rng.IntN(4)]
}

// transcript returns all that a reader reports about a random file, and how many of its batches were decoded ahead.
func transcript(t *testing.T, seed uint64, processors int) (lines []string, queued int) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(processors))
	rng, dir := rand.New(rand.NewPCG(seed, 0)), t.TempDir()
	format, maxRows, follow := []string{"json", "csv"}[seed%2], 20+rng.IntN(40), seed%3 == 0
	text := randomText(rng, format)
	versions := []string{text}
	if follow {
		versions = []string{text[:rng.IntN(len(text))], text}
	} else if seed%3 == 1 {
		packed := zipped(text)
		versions[0] = packed[:len(packed)-100*rng.IntN(2)]
	}
	schema, err := columnar.ParseSchema("n: int64, s: string, at: timestamp(ms)|null")
	if err != nil {
		t.Fatal(err)
	}
	var r *reader
	open := func(at []byte) {
		opened, err := newTestSource(t, dir, "f", format, schema, follow, 800).Open(t.Context(), connectors.Split{ID: filepath.Join(dir, "f")}, at)
		if err != nil {
			t.Fatal(err)
		}
		r = opened.(*reader)
		r.maxRows, r.queue.MaxRows = maxRows, maxRows
	}
	put(t, dir, "f", versions[0])
	open(nil)
	defer func() { r.Close() }()
	for {
		got, err := r.Read(t.Context())
		if err == io.EOF {
			return lines, queued
		} else if err != nil {
			t.Fatal(err)
		}
		for i, line := range got.Batch.Pos.Offset {
			cols := got.Batch.Cols
			lines = append(lines, fmt.Sprintln(line, cols[0].ValueStr(i), cols[1].ValueStr(i), cols[2].ValueStr(i), strings.TrimSpace(string(r.Original(i)))))
		}
		for _, e := range got.Errors {
			lines = append(lines, fmt.Sprintf("%d %.800s %v", e.Offset, e.Raw, e.Err))
		}
		_, at, err := parseCommitted(got.Next)
		lines = append(lines, fmt.Sprintln(at.offset, at.line, at.cut, err, got.Warning, got.AtEnd))
		if got.Batch != r.rows.Decoder.Flush() {
			if queued++; at.file.read <= at.offset {
				t.Fatalf("seed %d: a replay would take %+v for the end of the file", seed, at)
			}
		}
		if follow && got.AtEnd {
			if versions = versions[1:]; len(versions) == 0 {
				return lines, queued
			}
			put(t, dir, "f", versions[0])
		} else if !got.AtEnd && rng.IntN(40) == 0 {
			r.Close()
			open(slices.Clone(got.Next))
		}
	}
}

func TestReadingAheadChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for seed := range testseed.Range(testseed.Size(6, 60)) {
			want, _ := transcript(t, seed, 1)
			got, queued := transcript(t, seed, 3)
			for i := range min(len(got), len(want)) {
				if got[i] != want[i] {
					t.Fatalf("seed %d: got %q, want %q", seed, got[i], want[i])
				}
			}
			if len(got) != len(want) || queued == 0 {
				t.Fatalf("seed %d: %d entries, want %d; %d batches were decoded ahead", seed, len(got), len(want), queued)
			}
		}
	})
}

func TestTextThatWasReadAheadIsDroppedWithItsFile(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(3))
	dir := t.TempDir()
	put(t, dir, "f", strings.Repeat(`{"n":1,"s":"`+strings.Repeat("x", 500)+"\"}\n", 16_000))
	r, err := newTestSource(t, dir, "f", "json", numbered(t), false, 1<<20).Open(t.Context(), connectors.Split{ID: filepath.Join(dir, "f")}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	for range 4 {
		if _, err := r.Read(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	put(t, dir, "f", "{\"n\":2}\n")
	if got, err := r.Read(t.Context()); err == nil || !strings.Contains(err.Error(), "written again") {
		t.Errorf("read %+v and %v after the file was rewritten", got, err)
	}
}
