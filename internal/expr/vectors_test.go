package expr

import (
	"os"
	"strings"
	"testing"
)

func TestVectors(t *testing.T) {
	raw, err := os.ReadFile("testdata/vectors.txt")
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(string(raw), "\n")
	for i, line := range lines {
		if want, ok := strings.CutPrefix(line, "  "); ok {
			if got := evaluateOne(t, lines[i-1], Options{}); got != want {
				t.Errorf("%s\n got %s\nwant %s", lines[i-1], got, want)
			}
		}
	}
}

// scalarCalls have the columns of randomColumns as arguments.
var scalarCalls = []string{
	`sha256(sn)`, `md5(yn)`, `hmac(sn, "key")`, `uuid(sn)`, `base64(yn)`, `from_base64(sn)`, `hex(sn)`, `from_hex(sn)`,
	`url_host("//" + sn)`, `url_path(sn)`, `url_param("?" + sn, u)`, `url_decode(sn)`, `ip_in(sn, "::/0")`, `ip_in("10.0.0." + sn, "10.0.0.0/" + u)`,
	`ln(fn)`, `log10(fn)`, `atan2(im, m)`, `geo_distance(fn, i, m, g)`, `fn % g`, `mn % q`, `i % m`, `m % f`,
	`pad(sn, im % 9, u)`, `pad(s, i)`, `mask(sn, i, j)`, `mask(s)`, `format("%5s|%-4d|%07.1f|%.3f|%e", bn, im, fn, mn, i)`,
	`regex_replace(sn, "([a-z])(.)", "$2$1")`, `regex_replace(sn, "x*", "-")`, `regex_extract_all(sn, "[a-z]")`,
	`add_months(atn, im, "Europe/Berlin")`, `iso_week(atn)`, `format_time(atn, "%G-W%V %e %3f %s")`, `parse_time(sn, "%b %e %T", 2026)`,
	`hour(atn, b ? "Asia/Tokyo" : sn)`, `truncate(atn, "1d", b ? "Asia/Tokyo" : "UTC")`, `format_time(at, "%F %R", c ? "Asia/Tokyo" : "America/Lima")`,
	`truncate(atn, "8h", "Europe/Berlin")`, `truncate(atn, "1h", b ? "Asia/Kolkata" : "UTC")`, `format("%.0f %.1e %s", fn, g, duration(im))`,
	`try(int(sn))`, `try(i + j) + int(s)`, `int(s) + (try(i * j) ?? 0)`, `try(bool(s) or try(int(u)) > i + j)`, `try(let x = s + u; from_hex(x))`, `try(fromJSON(s))`,
	`try(map(split(s, ","), int(#)))`, `map(split(s, ","), try(int(#) + int(u)))`, `try(any(split(s, ""), int(#) > 0))`, `try(sum(p.c))`,
}

func TestScalarCallsInBothModes(t *testing.T) {
	d, schema := &data{r: newRand(t)}, mustSchema(t, randomColumns...)
	for _, text := range scalarCalls {
		p, err := compile(text, schema, Options{})
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		e := p.New()
		for range 3 {
			b := d.batch(schema, 40)
			checkModes(t, p, e, b)
			if _, faults, _ := e.Run(b); faults != nil && !p.MayFail() {
				t.Errorf("%s cannot fail, but: %v", text, faults.List[0].Err)
			}
		}
		checkLeaks(t, p, d.batch(schema, 40))
	}
}

// allocationsPerRow evaluates an expression over many copies of a row. cells are as in a script's table.
func allocationsPerRow(t *testing.T, text string, cells map[string]string) float64 {
	const rows = 100
	var lines []string
	for column, cell := range cells {
		lines = append(lines, column+strings.Repeat("  "+cell, rows))
	}
	b := table(t, lines)
	p, err := compile(text, b.Schema, Options{})
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	e := p.New()
	return testing.AllocsPerRun(5, func() {
		if _, faults, err := e.Run(b); err != nil || faults != nil {
			t.Fatalf("%s: %v, %v", text, err, faults)
		}
	}) / rows
}

func TestScalarCallsDoNotAllocate(t *testing.T) {
	cells := map[string]string{"s string": `"http://a.org/1/2?q=x+y"`, "ip string": `"10.0.0.1"`, "z string": `"Asia/Tokyo"`, "f float64": "1.5", "at timestamp(us)": `timestamp("2026-01-02")`}
	for _, text := range []string{
		`sha256(s) + hmac(s, "key") + uuid(s)`, `from_base64(base64(from_hex(hex(s))))`, `url_host(s) + url_param(s, "q")`, `ip_in(ip, "10.0.0.0/8")`,
		`geo_distance(f, f, 0, 0)`, `format("%08.2f %30s", f, mask(s, 2))`, `regex_replace(s, "/([0-9])", "$1")`, `regex_extract_all(s, "[0-9]")`,
		`hour(add_months(at, 1, z), z)`, `parse_time(format_time(at, "%F %b %f"), "%F %b %f")`, `try(f / 0)`,
	} {
		if n := allocationsPerRow(t, text, cells); n > 0.3 {
			t.Errorf("%s allocates %.1f times a row", text, n)
		}
	}
}
