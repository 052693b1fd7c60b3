package sinkwatermark

import (
	"maps"
	"math"
	"testing"
)

func TestFormats(t *testing.T) {
	w := Writer{"clean", TargetOf("a")}
	order := Order{OutOfOrder: 5, Disorder: 6, Flags: NoneLate | ByRows, Time: ColumnOf("a")}
	for text, tag := range map[string]HeaderValue{
		"clean 3904355907 -5 7 5 6 9 3904355907 0":    {w, -5, 7, order, 0, ""},
		"clean 3904355907 -5 7 5 6 9 3904355907 0 41": {w, -5, 7, order, 41, ""},
	} {
		if parsed, _ := ParseHeaderValue([]byte(text)); parsed != tag || string(tag.Append(nil)) != text {
			t.Errorf("the tag is %q, and is parsed as %v", tag.Append(nil), parsed)
		}
	}
	for metadata, hold := range map[string]Hold{
		"v1 3":            {},
		"v1 3 ahead: 8 4": {Ahead: Ahead{8, 4}},
		"v1 3 held clean 3904355907 9 -2 5 6 9 3904355907 0 true false":            {Writer: w, Newest: 9, Shift: -2, Order: order, Mixed: true},
		"v1 3 held clean 3904355907 9 0 5 6 9 3904355907 0 false true ahead: 12 0": {Writer: w, Newest: 9, Order: order, Behind: true, Ahead: Ahead{Newest: 12}},
	} {
		if got := WithHold("v1 3", hold); got != metadata || HoldIn(got) != hold {
			t.Errorf("the metadata is %q, and holds %v; want %q", got, HoldIn(got), metadata)
		}
	}
	watermarks := map[Target]int64{2: math.MinInt64, 1: 8}
	if got := WithCommitted("v1 3 by 0a", watermarks); got != "v1 3 by 0a w1=8 w2=-9223372036854775808" || !maps.Equal(CommittedIn(got+" 0:5"), watermarks) {
		t.Errorf("the commit ID is %q, and holds %v", got, CommittedIn(got))
	}
}

func TestFormatsWithoutAnOrder(t *testing.T) {
	w := Writer{"clean", TargetOf("a")}
	if got, ok := ParseHeaderValue([]byte("clean 3904355907 -5 7")); !ok || got != (HeaderValue{Writer: w, Watermark: -5, Time: 7}) {
		t.Errorf("the tag is %v", got)
	}
	if got := HoldIn("v1 3 4 held clean 3904355907 9 -2"); got != (Hold{Writer: w, Newest: 9, Shift: -2}) {
		t.Errorf("the hold is %v", got)
	}
}

// Any producer can write the header, and its writer's name ends up in the reader's offsets.
func FuzzTag(f *testing.F) {
	for _, seed := range []string{"p 1 2 3", "held 1 2 3 4", "p 1 2 3 4 5 6 7 8", "p 1 2 3 -4 5 6 7 8", "p 1 2", " 1 2 3", "a\n 1 2 3", ""} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		tag, ok := ParseHeaderValue(value)
		if !ok {
			return
		}
		if again, _ := ParseHeaderValue(tag.Append(nil)); again != tag {
			t.Errorf("%v becomes %v", tag, again)
		}
		if hold := (Hold{Writer: tag.Writer, Newest: tag.Time, Shift: tag.Watermark, Order: tag.Order}); HoldIn(WithHold("v1 1", hold)) != hold {
			t.Errorf("%v does not survive a commit", hold)
		}
	})
}
