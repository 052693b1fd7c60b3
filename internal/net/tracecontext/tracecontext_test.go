package tracecontext

import (
	"strings"
	"testing"
)

const parent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"

func TestAppend(t *testing.T) {
	member := func(key string, size int) string { return key + "=" + strings.Repeat("x", size-2) }
	four := member("a", 120) + "," + member("b", 120) + "," + member("c", 120) + "," + member("d", 120)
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
		{"reserved flags", "cc" + parent[2:flagsAt] + "ff-more", "", parent[:flagsAt] + "03"},
		{"only reserved flags", parent[:flagsAt] + "1c", "", parent[:flagsAt] + "00"},
		{"long state", parent, four + "," + member("e", 100), parent + four},
		{"large first member", parent, member("l", 129) + "," + four, parent + four},
		{"large members go only as needed", parent, member("l", 255) + "," + member("m", 255) + ",z=1", parent + member("l", 255) + ",z=1"},
		{"large and old members", parent, member("l", 200) + "," + four + "," + member("m", 200) + "," + member("e", 100), parent + four},
		{"one huge member", parent, "a=" + strings.Repeat("x", 600), parent},
	} {
		if got := string(Append(nil, Headers{Parent: []byte(c.parent), State: []byte(c.state)})); got != c.want {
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

func TestBaggage(t *testing.T) {
	long := "a=" + strings.Repeat("x", maxBaggageBytes-2)
	for baggage, want := range map[string]string{
		"userId = Am%C3%A9lie;p, k=a=b": "userId = Am%C3%A9lie;p, k=a=b",
		long + ",b=1":                   long,
		long + "x":                      "",
		"no value":                      "",
		"a=1\r\nb: 2":                   "",
	} {
		for _, p := range []string{parent, ""} {
			context := Append(nil, Headers{Parent: []byte(p), Baggage: []byte(baggage)})
			if h := Split(context); string(h.Parent) != p || len(h.State) > 0 || string(h.Baggage) != want || Sampled(context) != (p != "") {
				t.Errorf("%.40q beside %q: got %.60q", baggage, p, h)
			}
		}
	}
}

func TestAppendDoesNotAllocate(t *testing.T) {
	dst, h := make([]byte, 0, 100), Headers{[]byte(parent), []byte("a=1,b=2"), []byte("c=3")}
	if n := testing.AllocsPerRun(10, func() { dst = Append(dst[:0], h) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func FuzzAppend(f *testing.F) {
	f.Add([]byte(parent), []byte("a=1"), []byte("b=2"))
	f.Fuzz(func(t *testing.T, p, state, baggage []byte) {
		context := Append(nil, Headers{p, state, baggage})
		h := Split(context)
		if again := Append(nil, h); string(again) != string(context) || len(h.State) > maxStateBytes {
			t.Errorf("%q becomes %q", context, again)
		}
	})
}
