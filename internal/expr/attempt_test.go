package expr

import (
	"maps"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

var listColumns = append([]string{
	"items [{n: int64, x: float64|null, name: string|null, ok: bool|null, cost: decimal(2), tags: [string], at: {k: int64|null, l: string|null}}]",
	"ints [int64|null]", "words [string]", "flags [bool|null]",
}, randomColumns...)

// In these forms OBJECTS, INTS and WORDS are lists, and <o @b> is a closure's body over objects (or ints or words).
var listForms = map[string][]string{
	"OBJECTS": {"items", "items", "items", "filter(OBJECTS, <o @b>)", "map(OBJECTS, #)", "(let l = OBJECTS; l)",
		"reverse(OBJECTS)", "OBJECTS[@i % 3:-1]", "sortBy(OBJECTS, <o @f>)", `sortBy(OBJECTS, <o @s>, "desc")`, "flatten([OBJECTS, OBJECTS])", "(@b ? OBJECTS : OBJECTS)", "[first(OBJECTS), nil, last(OBJECTS)]"},
	"INTS": {"ints", "ints", "map(OBJECTS, <o @i>)", "map(WORDS, <w @i>)", "filter(INTS, <i @b>)", "[@i, @i]", "[1, 2, 7]", "(1..(@i % 4))",
		"INTS[1:]", "slice(INTS, @i % 3)", "sort(INTS)", "uniq(INTS)", "map(OBJECTS, {{a: <o @i>, b: <o @s>}.a})",
		"flatten([INTS, [@i], nil])", "(INTS ?? INTS)", "(@b ? nil : INTS)", `(@b ? INTS : fail("no"))`, "flatten(map(OBJECTS, INTS))"},
	"WORDS": {"words", `split(@s, ",")`, `split("a,b", "")`, "map(INTS, <i @s>)", "first(OBJECTS).tags", "find(OBJECTS, <o @b>).tags", "reverse(WORDS)", `["a", @s]`,
		"split(@s, @s)", `split(@s, "")`, "flatten(map(OBJECTS, .tags))", "(@b ? WORDS : WORDS)", "flatten([WORDS, words])", "words[@i % 3:]"},
	"@b": {"any(OBJECTS, <o @b>)", "all(OBJECTS, <o @b>)", "none(INTS, <i @b>)", "one(WORDS, <w @b>)", "any(flags, #)", "(@i in INTS)", "(@s in WORDS)",
		"(INTS == nil)", "(INTS == INTS)", "(last(OBJECTS).at == nil)", "find(flags, not #)", "any(OBJECTS, any(.tags, <w @b>))",
		"any(OBJECTS, let o = #; all(INTS, # < o.n or <i @b>))", "all(map(INTS, <i @b>), #)", "first([@b, @b])"},
	"@i": {"count(OBJECTS, <o @b>)", "sum(OBJECTS, <o @i>)", "sum(INTS)", "len(OBJECTS)", "INTS[@i % 3]", "max(INTS)", "find(INTS, <i @b>)", "OBJECTS[-1].at.k",
		"reduce(INTS, #acc + <i @i>, @i)", "reduce(OBJECTS, count(.tags, len(#) > #acc), 0)", "sum(OBJECTS, reduce(.tags, #acc + <w @i>, .n))"},
	"@f": {"sum(OBJECTS, <o @f>)", "mean(INTS)", "first(OBJECTS).x", "sum([@i, 2.5])", "reduce(INTS, #acc / 2 + #, 1)"},
	"@m": {"sum(OBJECTS, <o @m>)", "min(map(OBJECTS, .cost))"},
	"@s": {`join(WORDS, "+")`, "last(WORDS)", "string(OBJECTS)", "find(OBJECTS, <o @b>).name",
		"reduce(WORDS, <w @s> + #acc, @s)", "join(WORDS, @s)", `join(reverse(split(@s, "")), "")`, `join(map(split(@s, ""), <w @s>), "")`,
		`join(map(split(@s, ""), "aé本" contains # ? substr("ü1", indexOf("aé本", #), 1) : #), "")`, `join(map(split(@s, ""), string(int(#))), "")`},
	"@d": {"sum(INTS, <i @d>)"},
	"any": {"@b", "@b", "@i", "@f", "@m", "@s", "@d", "OBJECTS", "INTS", "WORDS", "map(OBJECTS, .at)", "map(INTS, WORDS)",
		"map(OBJECTS, let y = <o @i> + 1; {a: y, b: {c: <o @b>, d: .tags}})",
		"[{b: @i, a: @s}]", "(@b ? nil : [@b ? nil : {z: @f, m: @m, ok: @b}])", "map(filter(OBJECTS, <o @b>), .at)", `sortBy(OBJECTS, <o @i>, "desc")`},
}

var (
	elementLeaves = map[byte]map[kind][]string{
		'o': {kInt: {".n", ".at.k", "#index", "len(.tags)"}, kFloat: {".x"}, kString: {".name", ".at.l"}, kBool: {".ok", "(.n > 0)", "(.name == sn)"}, kDecimal: {".cost"}},
		'i': {kInt: {"#", "#index"}, kBool: {"(# > 0)", "(6 % # == 0)"}, kString: {"string(#)"}},
		'w': {kString: {"#"}, kInt: {"len(#)", "int(#)"}, kBool: {`(# < "b")`}},
	}
	listHole = regexp.MustCompile(`OBJECTS|INTS|WORDS|<[oiw] @.>|@.`)
)

// listExpression returns one of the listForms. Its holes are filled with further ones, which depth bounds.
func (g *generator) listExpression(name string, depth int) string {
	form := listForms[name][0]
	if depth > 0 {
		form = pick(g.r, listForms[name])
	}
	return listHole.ReplaceAllStringFunc(form, func(hole string) string {
		if hole[0] != '<' && (hole[0] != '@' || name == "any") {
			return g.listExpression(hole, depth-1)
		}
		outer := g.vars
		defer func() { g.vars = outer }()
		if g.vars = map[kind][]string{}; hole[0] == '<' {
			g.vars, hole = maps.Clone(elementLeaves[hole[1]]), hole[3:5]
		}
		if depth > 0 && g.r.Intn(3) == 0 {
			g.vars[kBool] = append([]string{g.listExpression("@b", depth-1)}, g.vars[kBool]...)
			g.vars[kInt] = append([]string{g.listExpression("@i", depth-1)}, g.vars[kInt]...)
		}
		return g.fill(hole, g.r.Intn(3))
	})
}

func TestListColumnsEqualRows(t *testing.T) {
	r := newRand(t)
	schema := mustSchema(t, listColumns...)
	d := &data{r: r}
	var batches []*columnar.Batch
	for rows := range 12 {
		batches = append(batches, d.batch(schema, 2*rows))
	}
	tries, compared := testseed.Size(400, 4000), 0
	for range tries {
		g := &generator{r: r}
		text := g.listExpression("any", 2+r.Intn(3))
		p, err := compile(text, schema, Options{noFold: r.Intn(4) == 0})
		if err != nil || p.Mode() != Columns {
			continue
		}
		compared++
		e := p.New()
		for range 3 {
			checkModes(t, p, e, pick(r, batches))
		}
	}
	if compared < tries/2 {
		t.Errorf("only %d of %d expressions ran on columns", compared, tries)
	}
}

// Lists of text are copied in one piece or string by string, depending on their layout and the length of the strings.
func TestTextListsEqualRows(t *testing.T) {
	schema := mustSchema(t, "a [string]", "b [string]", "c [string|null]", "n int64")
	d := &data{r: newRand(t)}
	long := table(t, []string{`  a [string]  ["` + strings.Repeat("x", 20*maxCopiedText) + `"]  ["y"]`, `  b [string]  []  ["z"]`, `  c [string|null]  []  []`, `  n int64  1  2`})
	for _, text := range []string{
		"flatten([a, b])", "flatten([a, c])", "flatten([a[1:], b, a])", "flatten([flatten([a, b]), a])", "[a, b]",
		"n > 0 ? a : b", "flatten([a, b])[1:]", "a[0:]", `filter(flatten([a, b]), # != "a")`,
	} {
		p, err := Compile(text, schema, Options{})
		if err != nil || p.Mode() != Columns {
			t.Fatalf("%s: %v, or not on columns", text, err)
		}
		e := p.New()
		for rows := range 40 {
			checkModes(t, p, e, d.batch(schema, rows))
		}
		checkModes(t, p, e, long)
	}
}

// The limits of a row hold in a column program, and other rows of the batch keep their values.
func TestAttemptKeepsLimits(t *testing.T) {
	b := table(t, []string{`  n int64  400  2`, `  s string  repeat("x", 500000)  "x"`})
	for text, want := range map[string]string{
		`any(1..n, any(1..n, # < 0))`:           "steps",
		`any(1..n, any(1..n, # > 0))`:           "true",
		`count(1..n, -# in 1..n or # in [0])`:   "0",
		`len(map(1..n, string(#) + s))`:         "steps",
		`any(1..n, string(#) + s != "")`:        "true",
		`len(1..(n * 3000))`:                    "elements in total",
		`len(json(map(1..n, 1..(n * n)))) > 0`:  "longer than",
		`map(1..2, # == 1 ? 0 : sum(1..n * n))`: "steps",
	} {
		p, err := Compile(text, b.Schema, Options{})
		if err != nil || p.Mode() != Columns {
			t.Fatalf("%s: %v, or not on columns", text, err)
		}
		got := results(t, p, p.New(), b, Columns)
		if !strings.Contains(got[0], want) || strings.HasPrefix(got[1], "!") {
			t.Errorf("%s: %.100q and %q, want %q", text, got[0], got[1], want)
		}
	}
}

// Each function of a chain has its own steps, also on columns. Those in one closure share theirs, and all share what they build.
func TestAttemptCountsStepsByFunction(t *testing.T) {
	b := table(t, []string{`  a [int64]  [` + strings.Repeat("1,", 59999) + `2]  [1]`})
	for text, abandons := range map[string]bool{
		`count(map(filter(sortBy(a, -#), # > 0), # + 1), # > 0)`:                     false,
		`count([1], count(a, # > 0) == count(a, # > 1))`:                             true,
		"len(" + strings.Repeat("map(", 17) + "a" + strings.Repeat(", #)", 17) + ")": true,
	} {
		p, err := Compile(text, b.Schema, Options{})
		if err != nil || p.Mode() != Columns {
			t.Fatalf("%s: %v, or not on columns", text, err)
		}
		e := p.New()
		got := results(t, p, e, b, Columns)
		if e.abandoned != abandons || strings.HasPrefix(got[0], "!") != abandons {
			t.Errorf("%s: %.100q, abandoned: %v, want %v", text, got[0], e.abandoned, abandons)
		}
		checkModes(t, p, e, b)
	}
}
