package expr

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/rand"
	"testing"

	"github.com/millrace/millrace/internal/text/scalar"
)

func TestModuloAndPowerEqualPackageMath(t *testing.T) {
	r := newRand(t)
	number := func() float64 {
		return pick(r, []float64{math.Float64frombits(r.Uint64()), r.NormFloat64(), float64(r.Intn(200)-100) / 10, math.Ldexp(r.Float64(), r.Intn(70)),
			pick(r, []float64{0, math.Copysign(0, -1), 1, 0.5, 1.0 / 3, math.Inf(1), math.Inf(-1), math.NaN(), math.MaxFloat64, 5e-324})})
	}
	same := func(a, b float64) bool { return math.Float64bits(a) == math.Float64bits(b) || a != a && b != b }
	for range 100_000 {
		a, b := number(), number()
		if got, err := floatModulo(a, b); (err != nil) != (b == 0) || err == nil && !same(got, math.Mod(a, b)) {
			t.Fatalf("%v %% %v is %v, %v; want %v", a, b, got, err, math.Mod(a, b))
		}
		if got, _ := power(a, b); !same(got, math.Pow(a, b)) {
			t.Fatalf("%v ^ %v is %v, want %v", a, b, got, math.Pow(a, b))
		}
	}
}

func textOfPieces(r *rand.Rand, most int, pieces ...string) (s string) {
	for range r.Intn(most + 1) {
		s += pick(r, pieces)
	}
	return s
}

func TestJSONTextEqualsPackageJSON(t *testing.T) {
	r := newRand(t)
	for range 5000 {
		s := textOfPieces(r, 4, "a", "é", "€", "😀", "\u2028", "\u2029", "\ufffd", "\xff", "\xe2\x80", "\x7f", "\u0085", "<", `"`, "\n")
		want, _ := json.Marshal(s)
		if got, err := appendJSONText(nil, s); err != nil || string(got) != string(want) {
			t.Fatalf("%q is written as %s, %v; want %s", s, got, err, want)
		}
	}
}

func TestWordsAreNoIntegers(t *testing.T) {
	r := newRand(t)
	for range 5000 {
		s := textOfPieces(r, 3, "e", "E", "x", "nan", "Inf", "z", "1", "0", "-", " ", "@", "[", "é")
		var numbers scalar.Numbers
		if _, err := numbers.Int(scalar.Text(s)); isWord(s) && (err == nil || err == scalar.ErrRange || err == scalar.ErrAmbiguous) {
			t.Fatalf("%q counts as a word, but as an integer it gives the error %v", s, err)
		}
	}
}

func TestTwoDigitsEqualPrintf(t *testing.T) {
	h := newPlaceholder(placeholderForm.FindStringSubmatch("%02d"))
	for x := int64(-300); x < 300; x++ {
		if got, _ := h.appendInt(nil, x); string(got) != fmt.Sprintf("%02d", x) {
			t.Fatalf("%d is written as %s", x, got)
		}
	}
}

func TestListsOfScalarsEqualRows(t *testing.T) {
	batches := jsonBatches(t, newRand(t))
	for _, text := range []string{
		`split(sn + " a  bc defghijk " + u + " ", " ")`, `split(repeat(s, 5), substr(u, 0, 1))`, `[sn, u]`, `[bn, b]`, `[fn, f]`, `[mn, m]`, `[atn, at]`, `[yn]`, `map(words, "k")`,
		`flatten([words, split(sn, ""), words])`, `flatten(reverse([words, [s], words]))`, `flatten([[i], [im, j]][1:])`, `flatten(map(words, split(#, "")))`,
		`flatten(filter([words, [sn], [u, u]], len(#) != 1))`, `map([im, j], idiv(1, #))`,
	} {
		p, err := compile(text, batches[0].Schema, Options{})
		if err != nil || p.Mode() != Columns {
			t.Fatalf("%s does not run on columns: %v", text, err)
		}
		e := p.New()
		for _, b := range batches {
			checkModes(t, p, e, b)
		}
	}
}

// Each first form takes a shortcut, and the second hides it.
func TestShortFormsEqualLongOnes(t *testing.T) {
	batches := jsonBatches(t, newRand(t))
	inside := func(x string) string { return "(let t = string([" + x + "]); substr(t, 1, len(t) - 2))" }
	array := `"[" + ` + inside("sn") + ` + "," + ` + inside("fn") + ` + "," + ` + inside("mn") + ` + "," + ` + inside("yn") + ` + "," + ` + inside("atn")
	for _, forms := range [][2]string{
		{`try(fromJSON(` + array + ` + "]"))`, `try(fromJSON(string(` + array + ` + "]")))`},
		{`try(fromJSON(` + array + ` + "}"))`, `try(fromJSON(string(` + array + ` + "}")))`},
		{`fn ^ 0.25 + fn ^ 0.25 * g ^ 0.25 - g ^ 0.125`, `let x = 0.25 + 0 * len(s); fn ^ x + fn ^ x * g ^ x - g ^ (x / 2)`},
	} {
		short, err := Compile(forms[0], batches[0].Schema, Options{})
		if err != nil {
			t.Fatal(err)
		}
		long, err := Compile(forms[1], batches[0].Schema, Options{})
		if err != nil || short.Type().String() != long.Type().String() {
			t.Fatalf("%s: %v, or not of type %s", forms[1], err, short.Type())
		}
		e := short.New()
		for _, b := range batches {
			if got, want := results(t, short, e, b, Columns), results(t, long, long.New(), b, Rows); !maps.Equal(got, want) {
				t.Fatalf("%s\n got %q\nwant %q", short.text, got, want)
			}
		}
	}
}
