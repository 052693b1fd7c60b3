package bytesize

import "testing"

func TestParseSize(t *testing.T) {
	for text, want := range map[string]int64{
		"0": 0, "512": 512, "10kB": 10_000, "10KB": 10_000, "64MiB": 64 << 20, "1.5GiB": 3 << 29, "2 TB": 2e12, "9007199254740993": 9007199254740993,
	} {
		if got, err := Parse(text); err != nil || got != want {
			t.Errorf("%q is %v (%v), not %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "-1", "MiB", "1XB", "9223372036854775808", "9000000000TiB", "1e3", "NaN"} {
		if got, err := Parse(text); err == nil {
			t.Errorf("%q is not refused but %v", text, got)
		}
	}
}

func TestFormatRoundsToASizeThatParses(t *testing.T) {
	for n, want := range map[int64]string{
		-1: "0 B", 0: "0 B", 1023: "1023 B", 1 << 10: "1 KiB", 1 << 20: "1 MiB", 64 << 20: "64 MiB", 100e6: "95 MiB", 1 << 30: "1 GiB", 3 << 29: "1.5 GiB", 1 << 40: "1 TiB",
	} {
		got := Format(n)
		if _, err := Parse(got); err != nil || got != want {
			t.Errorf("%d is printed as %q (%v), not %q", n, got, err, want)
		}
	}
}
