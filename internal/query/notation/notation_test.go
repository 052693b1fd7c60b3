package notation

import (
	"reflect"
	"testing"

	"github.com/millrace/millrace/operators/spec"
)

func TestOf(t *testing.T) {
	for text, want := range map[string]Set{
		"": 0, "-12": Integer, " 7 ": Integer, "9007199254740993": Integer | Long, "007": Code, "+4930123456": Code,
		"3.0": Places(1) | PointZero, "3.10": Places(2) | Padded, "1e3": Exponent, "1,249": Comma | Places(3),
		"true": Boolean, "N/A": Missing, "2026-01-31": Date, "2026-01-31 10:00": Clock, "13/01/2026": Text | firstRight, "many": Text,
	} {
		if got := Of([]byte(text)); got != want {
			t.Errorf("%q: got %b, want %b", text, got, want)
		}
	}
}

func TestWatchReachesTheDecoderWhole(t *testing.T) {
	format := spec.Config{Values: map[string]spec.Value{}}
	want := Watch{Unseen: map[string]Set{"": Member, `a "b"`: ^Integer}, Labels: []string{"Köln"}, Row: "r"}
	want.Apply(format)
	if got := Watched(format); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v", got)
	}
}
