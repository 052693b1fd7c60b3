package httpsource

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// eventsOf shows each event of a stream as type/id/data.
func eventsOf(in io.Reader, maxData int) (all []string) {
	r := &eventReader{in: bufio.NewReaderSize(in, 16), maxData: maxData}
	for {
		switch e, err := r.next(); {
		case err != nil:
			return all
		case e.data != nil && e.fault != nil:
			all = append(all, "fault")
		case e.data != nil:
			all = append(all, fmt.Sprintf("%s/%s/%s", e.kind, e.id, e.data))
		}
	}
}

var streams = map[string][]string{
	"data: a\ndata:  b\n\ndata:c\n\n":               {"message//a\n b", "message//c"},
	"data: a\r\rdata: b\r\n\r\ndata: c\n\r":         {"message//a", "message//b", "message//c"},
	"\ufeffdata: a\n\n\ufeffdata: b\n\n":            {"message//a"},
	": comment\n\nother: x\ndata\n\ndata\ndata\n\n": {"message//", "message//\n"},
	"event: add\nid: 1\ndata: a\n\ndata: b\n\n":     {"add/1/a", "message/1/b"},
	"event: add\n\nid: 7\n\ndata: a\n\n":            {"message/7/a"},
	"id: 1\ndata: a\n\nid\ndata: b\n\n":             {"message/1/a", "message//b"},
	"id: 1\n\nid: \x00\ndata: a:b\n\n":              {"message/1/a:b"},
	"data: a\n\nid: 2\ndata: cut off\n":             {"message//a"},
	"data: 0123456789abcdef\ndata\n\ndata: b\n\n":   {"fault", "message//b"},
}

func TestEvents(t *testing.T) {
	for text, want := range streams {
		if got := eventsOf(strings.NewReader(text), 16); !slices.Equal(got, want) {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestLongLineTakesNoMemory(t *testing.T) {
	r := &eventReader{in: bufio.NewReader(strings.NewReader("data: " + strings.Repeat("x", 1<<20) + "\nid: 3\n\n")), maxData: 100}
	if e, err := r.next(); err != nil || e.fault == nil || string(e.id) != "3" || cap(r.line) > 4*maxFieldBytes {
		t.Fatalf("%v, %v, with a buffer of %d bytes", e.fault, err, cap(r.line))
	}
}

var lineEnd = regexp.MustCompile("\r\n|\r|\n")

// standardEvents follows the steps of the HTML standard on a whole text.
func standardEvents(text string, maxData int) (all []string) {
	var data, kind, id string
	lines := lineEnd.Split(strings.TrimPrefix(text, "\ufeff"), -1)
	for _, line := range lines[:len(lines)-1] {
		name, value, _ := strings.Cut(line, ":")
		switch value = strings.TrimPrefix(value, " "); {
		case line == "":
			if kind == "" {
				kind = "message"
			}
			if len(data) > maxData+1 {
				all = append(all, "fault")
			} else if data != "" {
				all = append(all, kind+"/"+id+"/"+data[:len(data)-1])
			}
			data, kind = "", ""
		case name == "data":
			data += value + "\n"
		case name == "event":
			kind = value
		case name == "id" && !strings.ContainsFunc(value, isControl):
			id = value
		}
	}
	return all
}

func compareEvents(t *testing.T, text string) {
	const maxData = 24
	want := standardEvents(text, maxData)
	for _, in := range []io.Reader{strings.NewReader(text), iotest.OneByteReader(strings.NewReader(text))} {
		if got := eventsOf(in, maxData); len(text) <= maxFieldBytes && !slices.Equal(got, want) {
			t.Fatalf("%q: got %q, want %q", text, got, want)
		}
	}
}

func FuzzEvents(f *testing.F) {
	for text := range streams {
		f.Add(text)
	}
	f.Fuzz(compareEvents)
}

func TestRandomStreams(t *testing.T) {
	words := []string{"data", "data: ", "id:", "event:", "retry:", ":", " ", "\n", "\n", "\r", "\r\n", "\n\n", "\ufeff", "\x00", "1", "some text"}
	for seed := range testseed.Explore(1) {
		rng := rand.New(rand.NewPCG(seed, 0))
		for range testseed.Size(5000, 50_000) {
			var text strings.Builder
			for range rng.IntN(30) {
				text.WriteString(words[rng.IntN(len(words))])
			}
			compareEvents(t, text.String())
		}
	}
}

func BenchmarkEvents(b *testing.B) {
	text := strings.Repeat("id: 123456\ndata: {\"id\":\"o-123456\",\"country\":\"DE\",\"total\":12.5}\n\n", 1000)
	b.SetBytes(int64(len(text)))
	b.ReportAllocs()
	for b.Loop() {
		r := &eventReader{in: bufio.NewReader(strings.NewReader(text)), maxData: maxMessageBytes}
		for err := error(nil); err == nil; {
			_, err = r.next()
		}
	}
}
