package regex

import (
	"math/rand"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

const logLine = `192.0.2.1 - - [10/Mar/2026:08:00:01 +0000] "GET /shop?item=7&channel_id=42 HTTP/1.1" 200 512 "-" "Mozilla/5.0 (compatible; Spider/2.1)" 0.020`

var logPatterns = []string{
	`\[([^\]]+)\]`, `" (\d{3}) `, `[\d.]+$`, `(?i)bot|crawler|spider`, `(&|^)channel_id=([^&]*)`,
	`.* "(\S+) (\S+) HTTP`, `^(\S+) \S+ \S+ \[(.*?)\] "(\w+)`, `\b(?:\d{1,3}\.){3}\d{1,3}\b`, `.* from (\S+) port \d+`,
}

// check compares each group of re with regexp's on the texts.
func check(t testing.TB, c *Cache, re *regexp.Regexp, texts ...string) {
	t.Helper()
	for group := range re.NumSubexp() + 1 {
		m := c.NewMatcher(New(re, group))
		for _, s := range texts {
			at := re.FindStringSubmatchIndex(s)
			if m.Match(s) != (at != nil) {
				t.Fatalf("%#q matches %q: %v, want the opposite", re, s, at == nil)
			}
			want, found := "", at != nil && at[2*group] >= 0
			if found {
				want = s[at[2*group]:at[2*group+1]]
			}
			if got, ok := m.Find(s); got != want || ok != found {
				t.Fatalf("group %d of %#q in %q is %q, %v; want %q, %v", group, re, s, got, ok, want, found)
			}
		}
	}
}

func randomPattern(r *rand.Rand, depth int) string {
	if depth == 0 {
		atoms := strings.Fields(`a a b b ab aba k S é 日 \x{FFFD} \n \x20 . (?s:.) [ab] [^a] [^\n] \w \W \d \pL [é-日] [^\x00-\x{10FFFF}] ^ $ $ (?m:^) (?m:$) \b \B (?:) ()`)
		return atoms[r.Intn(len(atoms))]
	}
	forms := strings.Fields(`@@ @@ @@@ @(@) (@)@ (@) (@|@) (?:@|@) (@|) (|@) (@)* (@)+ (@)? (?:@)* (?:@)+ (@)*? (?:@)+? (@)?? (@){2} (?:@){1,3} (?i:@) (?U:@) @$ ^@`)
	var b strings.Builder
	for _, c := range forms[r.Intn(len(forms))] {
		if c == '@' {
			b.WriteString(randomPattern(r, r.Intn(depth)))
		} else {
			b.WriteRune(c)
		}
	}
	return b.String()
}

// randomText includes invalid UTF-8, and the Kelvin sign and the long s, which fold to ASCII.
func randomText(r *rand.Rand) string {
	parts := []string{"a", "a", "a", "b", "b", "ab", "A", "k", "\u212a", "s", "ſ", "é", "É", "日", " ", "\n", "1", "-", "\xff", "\xe6\x97", "\x97", "\ufffd"}
	var b strings.Builder
	for range r.Intn(9) {
		b.WriteString(parts[r.Intn(len(parts))])
	}
	return b.String()
}

func TestEqualsRegexp(t *testing.T) {
	r := rand.New(rand.NewSource(int64(testseed.Get(t))))
	texts := make([]string, 30)
	for range testseed.Size(500, 6000) {
		for i := range texts {
			texts[i] = randomText(r)
		}
		check(t, &Cache{}, regexp.MustCompile(randomPattern(r, 1+r.Intn(5))), texts...)
	}
}

func FuzzEqualsRegexp(f *testing.F) {
	for _, pattern := range logPatterns {
		f.Add(pattern, logLine)
	}
	f.Add(`(?i)(k|ſ)+\b(.)$`, "\u212aS\xff")
	f.Fuzz(func(t *testing.T, pattern, s string) {
		if re, err := regexp.Compile(pattern); err == nil && re.NumSubexp() < 10 {
			check(t, &Cache{}, re, s, s[len(s)/2:], s+s)
		}
	})
}

// This pattern has a state for each sequence of a and b in the last 20 bytes.
func TestFullCache(t *testing.T) {
	r := rand.New(rand.NewSource(int64(testseed.Get(t))))
	re := regexp.MustCompile(`a([ab]{20})[cd]`)
	var c Cache
	m := c.NewMatcher(New(re, 1))
	text := func() string {
		b := make([]byte, 200)
		for i := range b {
			b[i] = "ab"[r.Intn(2)]
		}
		return string(b) + "c"
	}
	for c.declined == 0 {
		m.Match(text())
	}
	check(t, &c, re, text(), text(), text(), text())
	if c.bytes > maxCacheBytes+1<<10 {
		t.Errorf("the cache has %d bytes", c.bytes)
	}
	c.declined = retryAfterBytes
	m.Match(text())
	s := "a" + text()[180:]
	if got, _ := m.Find(s); got != s[1:21] || c.full() || c.declined > 0 {
		t.Errorf("after starting again: found %q in %q, %d bytes, %d declined", got, s, c.bytes, c.declined)
	}
}

func TestLeftToRegexp(t *testing.T) {
	var c Cache
	check(t, &c, regexp.MustCompile(`^x(abcdefghi){1,1000}`), "xabcdefghi", "x")
	if c.bytes > 0 {
		t.Errorf("a large program got an automaton of %d bytes", c.bytes)
	}
	check(t, &c, regexp.MustCompile(`b(c)`), strings.Repeat("a", maxTrailBytes)+"bc")
	if cap(c.trail) > maxTrailBytes {
		t.Errorf("a long text left a trail of %d", cap(c.trail))
	}
}

func TestAllocations(t *testing.T) {
	var c Cache
	for _, pattern := range logPatterns {
		re := regexp.MustCompile(pattern)
		m := c.NewMatcher(New(re, re.NumSubexp()))
		if n := testing.AllocsPerRun(5, func() { m.Match(logLine); m.Find(logLine) }); n > 0 {
			t.Errorf("%#q: %.0f allocations", pattern, n)
		}
	}
}

func BenchmarkFind(b *testing.B) {
	for _, pattern := range logPatterns {
		re := regexp.MustCompile(pattern)
		m := new(Cache).NewMatcher(New(re, re.NumSubexp()))
		b.Run(pattern, func(b *testing.B) {
			for b.Loop() {
				m.Find(logLine)
			}
		})
		b.Run(pattern+"/regexp", func(b *testing.B) {
			for b.Loop() {
				re.FindStringSubmatchIndex(logLine)
			}
		})
	}
}
