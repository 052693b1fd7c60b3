package tracecontext

import (
	"strings"
	"testing"
)

const parent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"

func TestAppend(t *testing.T) {
	long := "a=" + strings.Repeat("x", 250) + ",b=" + strings.Repeat("y", 250)
	for _, c := range []struct{ name, parent, state, want string }{
		{"plain", parent, "", parent},
		{"with state", parent, "a=1, t@b=x y", parent + "a=1, t@b=x y"},
		{"future version", "01" + parent[2:] + "-more", "", parent},
		{"future version without a separator", "01" + parent[2:] + "more", "", ""},
		{"forbidden version", "ff" + parent[2:], "", ""},
		{"too long", parent + "-more", "", ""},
		{"too short", parent[:54], "", ""},
		{"upper case", strings.ToUpper(parent), "", ""},
		{"zero trace ID", "00-" + strings.Repeat("0", 32) + parent[35:], "", ""},
		{"zero span ID", parent[:36] + strings.Repeat("0", 16) + "-01", "", ""},
		{"bad flags", parent[:54] + "\xff", "", ""},
		{"state alone", "", "a=1", ""},
		{"state without a value", parent, "a", parent},
		{"state with a line break", parent, "a=1\r\nb: 2", parent},
		{"state with too many members", parent, strings.Repeat("a=1,", 33), parent},
		{"long state", parent, long + ",c=123456789", parent + long},
		{"one huge member", parent, "a=" + strings.Repeat("x", 600), parent},
	} {
		if got := string(Append(nil, []byte(c.parent), []byte(c.state))); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestSampled(t *testing.T) {
	for flags, want := range map[string]bool{"00": false, "01": true, "02": false, "03": true, "0a": false, "0b": true, "": false} {
		if got := Sampled([]byte(parent[:flagsAt] + flags)); got != want {
			t.Errorf("flags %q: got %v", flags, got)
		}
	}
}

func TestAppendDoesNotAllocate(t *testing.T) {
	dst, p, state := make([]byte, 0, 100), []byte(parent), []byte("a=1,b=2")
	if n := testing.AllocsPerRun(10, func() { dst = Append(dst[:0], p, state) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func FuzzAppend(f *testing.F) {
	f.Add([]byte(parent), []byte("a=1"))
	f.Fuzz(func(t *testing.T, p, state []byte) {
		context := Append(nil, p, state)
		p, state = Split(context)
		if again := Append(nil, p, state); string(again) != string(context) || len(state) > maxStateBytes {
			t.Errorf("%q becomes %q", context, again)
		}
	})
}
