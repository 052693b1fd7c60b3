package sinkwatermark

import (
	"maps"
	"math"
	"testing"
)

func TestFormats(t *testing.T) {
	w := Writer{"clean", TargetOf("a")}
	if got := string(Tag{w, -5, 7}.Append(nil)); got != "clean 3904355907 -5 7" {
		t.Errorf("the tag is %q", got)
	}
	hold := Hold{w, 9, -2}
	if got := WithHold("v1 3", hold); got != "v1 3 held clean 3904355907 9 -2" || HoldIn(got) != hold || HoldIn("v1 3 4") != (Hold{}) {
		t.Errorf("the metadata is %q, and holds %v", got, HoldIn(got))
	}
	watermarks := map[Target]int64{2: math.MinInt64, 1: 8}
	if got := WithCommitted("v1 3 by 0a", watermarks); got != "v1 3 by 0a w1=8 w2=-9223372036854775808" || !maps.Equal(CommittedIn(got+" 0:5"), watermarks) {
		t.Errorf("the commit ID is %q, and holds %v", got, CommittedIn(got))
	}
}

// Any producer can write the header, and its writer's name ends up in the reader's offsets.
func FuzzTag(f *testing.F) {
	for _, seed := range []string{"p 1 2 3", "held 1 2 3 4", "p 1 2", " 1 2 3", "a\n 1 2 3", ""} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		tag, ok := ParseTag(value)
		if !ok {
			return
		}
		if again, _ := ParseTag(tag.Append(nil)); again != tag {
			t.Errorf("%v becomes %v", tag, again)
		}
		if hold := (Hold{tag.Writer, tag.Time, tag.Watermark}); HoldIn(WithHold("v1 1", hold)) != hold {
			t.Errorf("%v does not survive a commit", hold)
		}
	})
}
