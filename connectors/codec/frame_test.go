package codec

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// frames cuts a file into rows as a connector does that reads it in pieces of random
// size, or at once without a generator; each row comes with the number of its line, one that is skipped as a "skipped".
func frames(t *testing.T, rng *rand.Rand, f Framer, file string, maxRow int) []string {
	t.Helper()
	var rows []string
	unread, read, line := "", 0, 1
	fill := func() bool {
		n := len(file) - read
		if rng != nil {
			n = min(n, 1+rng.IntN(30))
		}
		unread += file[read : read+n]
		read += n
		return n > 0
	}
	take := func(n int) {
		line += strings.Count(unread[:n], "\n")
		unread = unread[n:]
	}
	for {
		n, ok, err := f.Head([]byte(unread), read == len(file))
		if err != nil {
			return []string{"!" + err.Error()}
		}
		if take(n); ok {
			break
		}
		if !fill() {
			return nil
		}
	}
	for whole := false; ; {
		row, n := f.Next([]byte(unread), maxRow, whole)
		if row != nil {
			rows = append(rows, fmt.Sprintf("%d %s", line, row))
		}
		if take(n); n > 0 {
			continue
		}
		if len(unread) > maxRow {
			rows = append(rows, fmt.Sprintf("%d skipped", line))
			for skip, done := f.Skip(), false; !done; {
				n, done = skip([]byte(unread))
				if take(n); !done && !fill() {
					done = true
				}
			}
			continue
		}
		if !fill() {
			if len(unread) == 0 {
				return rows
			}
			if whole {
				t.Fatalf("%q is no row and not passed over", unread)
			}
			whole = true
		}
	}
}

// frameTest is a file and its rows.
type frameTest struct {
	file   string
	rows   []string
	maxRow int // 60 if it is 0
}

func testFrames(t *testing.T, tests []frameTest, framer func() Framer) {
	rng := random(t)
	for _, test := range tests {
		for range 20 {
			if test.maxRow == 0 {
				test.maxRow = 60
			}
			if got := frames(t, rng, framer(), test.file, test.maxRow); !slices.Equal(got, test.rows) {
				t.Errorf("%q:\n got %q\nwant %q", test.file, got, test.rows)
				break
			}
		}
	}
}

func TestLineFrames(t *testing.T) {
	testFrames(t, []frameTest{
		{file: ""},
		{file: "a\r\n\n b", rows: []string{"1 a", "2 ", "3  b"}},
		{file: "a\n" + strings.Repeat("x", 200) + "\nb\n", rows: []string{"1 a", "2 skipped", "3 b"}},
	}, func() Framer { return FramerOf(nil) })
}

// continued is a Framed whose rows continue after a line that ends with a backslash.
type continued struct{ Decoder }

func (continued) TakesHeader() bool                  { return true }
func (continued) Header([]byte) error                { return nil }
func (continued) GoesOn(open bool, line []byte) bool { return strings.HasSuffix(string(line), `\`) }

func TestFramedFrames(t *testing.T) {
	testFrames(t, []frameTest{
		{file: "names\na\\\nb\nc\n", rows: []string{"2 a\\\nb", "4 c"}},
		{file: "names\na\nb\\", rows: []string{"2 a", "3 b\\"}},
	}, func() Framer { return FramerOf(continued{}) })
}

func TestCSVFrames(t *testing.T) {
	wide := strings.Repeat("x", 100)
	testFrames(t, []frameTest{
		{file: "a,b\n1,x\n2,y", rows: []string{"2 1,x", "3 2,y"}},
		{file: "a,b\r\n1,\"x\r\ny\"\r\n2,z\r\n", rows: []string{"2 1,\"x\r\ny\"", "4 2,z"}},
		{file: "a,b\n1,\"x \"\"y\"\"\"\n2,z\n", rows: []string{`2 1,"x ""y"""`, "3 2,z"}},
		{file: "a,b\n1,24\"\n2,36\"\n3,x\n", rows: []string{`2 1,24"`, `3 2,36"`, "4 3,x"}},
		{file: "a,b\n1, \"x\ny\" \n2,z\n", rows: []string{"2 1, \"x\ny\" ", "4 2,z"}},
		// A quote that nobody closes, and one that the next row's closes.
		{file: "a,b\n1,\"x\n2,y\n3,z\n", rows: []string{`2 1,"x`, "3 2,y", "4 3,z"}},
		{file: "a,b\n\"1,x\n2,\"y\"\n3,z\n", rows: []string{`2 "1,x`, `3 2,"y"`, "4 3,z"}},
		{file: "a,b\n1,\"x\n\"2\",y\n3,z\n", rows: []string{`2 1,"x`, `3 "2",y`, "4 3,z"}},
		{file: "a,b\n1,\"x\n" + strings.Repeat("2,y\n", 30), maxRow: 20, rows: append([]string{`2 1,"x`}, numberedLines(3, 30, "2,y")...)},
		// Blank lines, also in a file of one column.
		{file: "\na,b\n\n1,\n \t\n\"\",\n\n", rows: []string{"4 1,", `6 "",`}},
		{file: "a,b\n,\n1,x\n", rows: []string{"2 ,", "3 1,x"}},
		{file: "a,b\n" + wide + "\n1,x\n", rows: []string{"2 skipped", "3 1,x"}},
	}, func() Framer { return csvOf(t, schemaOf(t, "a: int64|null, b: string|null")) })
	testFrames(t, []frameTest{{file: "a\n1\n\n2\n", rows: []string{"2 1", "3 ", "4 2"}}}, func() Framer { return csvOf(t, schemaOf(t, "a: int64|null")) })
	testFrames(t, []frameTest{{file: "a\n1\n\n2\n\n", rows: []string{"2 1", "4 2"}}}, func() Framer { return csvOf(t, schemaOf(t, "a: int64")) })
	// The empty rows below a spreadsheet's table.
	testFrames(t, []frameTest{{file: "a,b\n1,x\n,\r\n , \n", rows: []string{"2 1,x"}}}, func() Framer { return csvOf(t, schemaOf(t, "a: int64, b: string")) })
	testFrames(t, []frameTest{{file: "a,b\n,\n\n", rows: []string{"2 ,"}}}, func() Framer { return csvOf(t, schemaOf(t, "a: string, b: string")) })
	testFrames(t, []frameTest{{file: "a,b\n1,\"x\n2,y\"\n", rows: []string{`2 1,"x`, `3 2,y"`}}}, func() Framer {
		return csvOf(t, schemaOf(t, "a: string"), "quotes=false")
	})
}

func numberedLines(from, n int, text string) []string {
	lines := make([]string, n)
	for i := range lines {
		lines[i] = fmt.Sprintf("%d %s", from+i, text)
	}
	return lines
}

func TestJSONFrames(t *testing.T) {
	giant := strings.Repeat(`,"x":{"y":"} ]"}`, 10)
	testFrames(t, []frameTest{
		{file: ""},
		{file: "{\"a\":1}\n{\"a\":{\"b\":\"}\"}}\r\n\n  \n{\"a\":2}", rows: []string{`1 {"a":1}`, `2 {"a":{"b":"}"}}`, `5 {"a":2}`}},
		{file: "[\n  {\"a\": 1},\n  {\"a\": 2}\n]\n", rows: []string{`2 {"a": 1}`, `3 {"a": 2}`}},
		{file: `[{"a":1},{"a":[{"b":2}]} , {"a":3}]`, rows: []string{`1 {"a":1}`, `1 {"a":[{"b":2}]}`, `1 {"a":3}`}},
		{file: "{\"a\":[{\"b\":1},\n{\"b\":2}]}\n{\"a\":{\"b\":1}}\r\n{\"a\":1},{\"a\":2}\n{\"a\":3}", rows: []string{"1 {\"a\":[{\"b\":1},\n{\"b\":2}]}", `3 {"a":{"b":1}}`, `4 {"a":1}`, `4 {"a":2}`, `5 {"a":3}`}},
		{file: "[]\n[{\"a\":1}][{\"a\":2}]", rows: []string{`2 {"a":1}`, `2 {"a":2}`}},
		{file: "{\n \"a\": 1\n}\n{\n \"a\": [\n  {\"b\": 2}\n ]\n}\n", rows: []string{"1 {\n \"a\": 1\n}", "4 {\n \"a\": [\n  {\"b\": 2}\n ]\n}"}},
		{file: "{\"a\":1}[\n\r{\"a\":2}]\n{\"a\":3}", rows: []string{`1 {"a":1}`, `2 {"a":2}`, `3 {"a":3}`}},
		{file: `{"a":1}{"a":2} {"a":"}, {"}`, rows: []string{`1 {"a":1}`, `1 {"a":2}`, `1 {"a":"}, {"}`}},
		// A line that was cut off costs itself alone.
		{file: "{\"a\":1,\"b\n{\"a\":2}\n", rows: []string{`1 {"a":1,"b`, `2 {"a":2}`}},
		{file: "{\"a\":1,\n{\"a\":2}\n{\"a\":3}\n", rows: []string{`1 {"a":1,`, `2 {"a":2}`, `3 {"a":3}`}},
		{file: "{\"a\":\n{\"a\":2}\n{\"a\":3}\n", rows: []string{`1 {"a":`, `2 {"a":2}`, `3 {"a":3}`}},
		{file: "{\"a\":[\n{\"a\":2}", rows: []string{`1 {"a":[`, `2 {"a":2}`}},
		{file: "{\"a\":1}}\n{\"a\":2}\n", rows: []string{`1 {"a":1}}`, `2 {"a":2}`}},
		{file: "{\"a\":1} and more\n{\"a\":2}\n", rows: []string{`1 {"a":1} and more`, `2 {"a":2}`}},
		{file: "started\n{\"a\":2}\n[1,2]\n", rows: []string{"1 started", `2 {"a":2}`, "3 [1,2]"}},
		// An object that is too long for memory ends where its brackets say.
		{file: `[{"a":1` + giant + `},{"a":2}]`, rows: []string{"1 skipped", `1 {"a":2}`}},
		{file: "{\"a\":1" + strings.ReplaceAll(giant, ",", ",\n") + "}\n{\"a\":2}", rows: []string{"1 skipped", `12 {"a":2}`}},
		{file: strings.Repeat("{ ", 100) + "\n{\"a\":2}\n", rows: []string{"1 skipped", `2 {"a":2}`}},
		{file: strings.Repeat("x ", 100) + "\n{\"a\":2}\n", rows: []string{"1 skipped", `2 {"a":2}`}},
	}, func() Framer { return newJSONDecoder(schemaOf(t, "a: int64"), nil, timeReader{}) })
}
