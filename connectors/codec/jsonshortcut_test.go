package codec

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

const shortcutSchema = `i: int64|null, f: float64|null, d0: decimal(0)|null, d2: decimal(2)|null, d18: decimal(18)|null, s: string|null,
	b: bool|null, ms: timestamp(ms)|null, sec: timestamp(s)|null, us: timestamp(us)|null, ns: timestamp(ns)|null, j: json|null`

var shortcutValues = []string{
	"0", "7", "-7", "007", "12.5", "-12.50", "-0.0", "12.500", "0.123456789012345678", "1.", "1.e3", "1e3", "1.5E-1", "1.5.5", "12x", "9007199254740993",
	"9999999999999999.99", "99999999999999999", "999999999999999999", "9223372036854775808", "1767225600", "1767225600000", "202601311000", "20260131",
	"-", "-0", "-07", "--7", "-.5", "-7e1", "-9999999999999999.99", "-99999999999999999", "-0.41758241758241754", "523.03172978505631",
	"true", "false", "truer", "null", "nul", `""`, `"a"`, `"ä"`, "\"\xff\"", `"a\n"`, `"a`, `"12"`, `{"a":[1]}`, `{"a":01}`, `[1,]`,
	`"2026-01-31T10:00:00Z"`, `"2026-02-28T23:59:59.1234567+01:00"`, `"2026-01-31 10:00:00.250000"`, `"2026-01-31T10:00:00.25Z"`, `"1767225600000.00000000"`,
}

// checkShortcuts reads a value into columns of all types, with and without their shortcuts.
func checkShortcuts(t *testing.T, with, without *jsonDecoder, value string) {
	for i := range with.fields {
		without.fields[i].shortcut = noShortcut
		row := fmt.Appendf(nil, `{"%s":%s`, with.fields[i].key, value)
		if got, want := fmt.Sprint(with.Decode(row)), fmt.Sprint(without.Decode(row)); got != want {
			t.Fatalf("%s: %s, want %s", row, got, want)
		}
	}
	if got, want := rowsOf(with.Flush()), rowsOf(without.Flush()); !slices.Equal(got, want) {
		t.Fatalf("%s is read as\n%v, want\n%v", value, got, want)
	}
}

func TestShortcuts(t *testing.T) {
	rng, schema := random(t), schemaOf(t, shortcutSchema)
	with, without := newJSONDecoder(schema, nil, timeReader{}), newJSONDecoder(schema, nil, timeReader{})
	for _, value := range shortcutValues {
		for _, rest := range []string{"", "}", " }", `,"other":"` + strings.Repeat("x", 64) + `"}`} {
			checkShortcuts(t, with, without, value+rest)
		}
	}
	for range testseed.Size(300, 6000) {
		value := []byte(shortcutValues[rng.IntN(len(shortcutValues))])
		value[rng.IntN(len(value))] = "0123456789.-:eZ\"\\"[rng.IntN(17)]
		checkShortcuts(t, with, without, string(value)+"}"+strings.Repeat(" ", rng.IntN(20)))
	}
}

func FuzzShortcuts(f *testing.F) {
	for _, value := range []string{"12.5", `"2026-01-31T10:00:00.25Z"`, `{"a":[1]}`} {
		f.Add(value + "}")
	}
	schema := schemaOf(f, shortcutSchema)
	f.Fuzz(func(t *testing.T, value string) {
		checkShortcuts(t, newJSONDecoder(schema, nil, timeReader{}), newJSONDecoder(schema, nil, timeReader{}), value)
	})
}
