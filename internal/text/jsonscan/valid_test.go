package jsonscan

import (
	"encoding/json"
	"math/rand/v2"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// randomText is a JSON value, which is damaged one time in three.
func randomText(rng *rand.Rand) []byte {
	v := appendValue(nil, rng, 4)
	if rng.IntN(3) > 0 {
		return v
	}
	const junk = "\"\\\\{}[],: 0-.e\x00\x1f\x80\xff"
	i := rng.IntN(len(v))
	if rng.IntN(4) == 0 {
		return v[:i]
	}
	v[i] = junk[rng.IntN(len(junk))]
	return v
}

func appendValue(v []byte, rng *rand.Rand, depth int) []byte {
	pick := func(texts ...string) { v = append(v, texts[rng.IntN(len(texts))]...) }
	text := func() {
		pick(`"`)
		for range rng.IntN(6) {
			pick(`a`, `plain words of some length`, `\"`, `\\`, strings.Repeat(`\\`, rng.IntN(40)), `\u00e4`, `\ud83d`, `ä`, "\ufffd", `]`, `{`, "\x7f")
		}
		pick(`"`)
	}
	kind := rng.IntN(6)
	switch {
	case kind == 0:
		text()
	case kind == 1 || depth == 0:
		pick("true", "false", "null", "0", "-12.50", "1767225600000", "1E+3", "0.25e7")
	default:
		pick("[{"[kind%2:][:1])
		for i := range rng.IntN(4) {
			if i > 0 {
				pick(",", ", ")
			}
			if kind%2 == 1 {
				text()
				pick(":", " : ")
			}
			v = appendValue(v, rng, depth-1)
		}
		pick("", "\n")
		pick("]}"[kind%2:][:1])
	}
	return v
}

func checkValid(t *testing.T, v []byte) {
	end := ValidEnd(v, SkipSpace(v, 0))
	got, want := end > 0 && SkipSpace(v, end) == len(v), json.Valid(v) && utf8.Valid(v)
	if _, err := SkipValue(v, SkipSpace(v, 0)); got != want && err != errDepth {
		t.Fatalf("%q: valid is %v, want %v", v, got, want)
	}
}

func TestValidEnd(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for range testseed.Size(3000, 100_000) {
		checkValid(t, randomText(rng))
	}
	for depth, want := range map[int]int{MaxDepth: 2 * MaxDepth, MaxDepth + 1: 0} {
		if end := ValidEnd([]byte(strings.Repeat("[", depth)+strings.Repeat("]", depth)), 0); end != want {
			t.Errorf("%d levels end at %d, want %d", depth, end, want)
		}
	}
}

func FuzzValidEnd(f *testing.F) {
	f.Add([]byte(`{"a": [-1.5e+3, true, "\u00e4\n", {}]}`))
	f.Fuzz(checkValid)
}
