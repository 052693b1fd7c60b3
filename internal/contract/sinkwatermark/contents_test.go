package sinkwatermark

import (
	"slices"
	"testing"
)

func TestAHeaderCarriesATablesKey(t *testing.T) {
	key := []string{"ad id", "a,b:c", "window_start"}
	header := HeaderValue{Writer: Writer{Pipeline: "p"}, Order: Order{Flags: Table}, Contents: TableOf(TextKeys, key)}
	format, got := ContentsIn([]byte(Header), header.Append([]byte("+"))).Key()
	if format != TextKeys || !slices.Equal(got, key) {
		t.Errorf("the key is %q in the format %q", got, format)
	}
}

func TestTheContentsOfEarlierReleases(t *testing.T) {
	for value, want := range map[string]Contents{
		"p 1 5 5":               Stream,
		"p 1 5 5 0 0 1 7 0":     Stream,
		"p 1 5 5 0 0 4 7 0":     SomeTable,
		"p 1 5 5 0 0 20 0 0":    SomeTable, // a refresh
		"p 1 5 5 0 0 4 0 0 123": "",        // any sink without a watermark, after a rewind
	} {
		if got := ContentsIn([]byte(Header), []byte(value)); got != want {
			t.Errorf("%q holds %q, want %q", value, got, want)
		}
	}
}
