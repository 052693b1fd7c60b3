package term

import (
	"bytes"
	"slices"
	"strings"
	"testing"
)

// TestTablesHoldNoCommands: any client naming a group, a client or a transaction chose
// what `millrace group list` sent to the administrator's terminal: colours, a title,
// lines that look like others, and in some terminals more than that.
func TestTablesHoldNoCommands(t *testing.T) {
	var out strings.Builder
	rows := [][]string{{"GROUP", "STATE"}, {"a\n\x1b[31mred\x1b[0m", "Empty"}, {"\xff\u009b2J", "Empty"}, {"größe", "Stable"}}
	if err := PrintTable(&out, rows); err != nil {
		t.Fatal(err)
	}
	const want = `GROUP                  STATE
a\n\x1b[31mred\x1b[0m  Empty
\xff\u009b2J           Empty
größe                  Stable
`
	if out.String() != want {
		t.Errorf("%q\nis printed and not\n%q", out.String(), want)
	}
	if rows[1][0] != "a\n\x1b[31mred\x1b[0m" {
		t.Error("the caller's rows have changed")
	}
}

func TestPrintable(t *testing.T) {
	for from, want := range map[string]string{
		"": "", "orders": "orders", `a"b\c d`: `a"b\c d`, "日本 🙂": "日本 🙂",
		"\t\r\x00\x7f": `\t\r\x00\x7f`, "\u202egnp": `\u202egnp`, "\u2028": `\u2028`,
	} {
		if got := Printable(from); got != want {
			t.Errorf("%q becomes %q, not %q", from, got, want)
		}
	}
}

// TestRowsOnATerminal: a record could clear the screen of anyone who viewed it, or have
// the terminal type an answer.
func TestRowsOnATerminal(t *testing.T) {
	const row = "a\tb\x1b]0;owned\a\x1b[2J\u009b2J\r\xff \u202egnp.exe é 日本 👩‍🚀\n"
	const shown = "a\tb" + `\x1b]0;owned\a\x1b[2J\u009b2J\r\xff \u202egnp.exe é 日本 👩‍🚀` + "\n"
	for size := 1; size <= len(row); size++ { // however it is cut
		var out bytes.Buffer
		screen, pipe := &Terminal{out: &out, outIsTerminal: true}, &Terminal{out: &out}
		for part := range slices.Chunk([]byte(row), size) {
			if n, err := screen.Write(part); n != len(part) || err != nil {
				t.Fatal(n, err)
			}
		}
		if out.String() != shown {
			t.Fatalf("in parts of %d: %q, want %q", size, out.String(), shown)
		}
		out.Reset()
		if _, err := pipe.Write([]byte(row)); err != nil || out.String() != row {
			t.Fatalf("a pipe got %q", out.String())
		}
	}
}

// Lines of "millrace list" had four hundred columns, and the rows of a table ended in
// blanks where its last columns were empty.
func TestTablesAreNoWiderThanTheyMust(t *testing.T) {
	rows := [][]string{{"NAME", "WHAT"}, {"a", "one two three four five six"}, {"bcd", ""}}
	if got, want := WrapLastColumn(rows, 30), [][]string{{"NAME", "WHAT"}, {"a", "one two three four five"}, {"", "six"}, {"bcd", ""}}; !slices.EqualFunc(got, want, slices.Equal) {
		t.Errorf("%q, want %q", got, want)
	}
	if got := WrapLastColumn(rows, 0); len(got) != len(rows) {
		t.Errorf("folded for no terminal: %q", got)
	}
	var b strings.Builder
	if err := PrintTable(&b, [][]string{{"A", "B", "C"}, {"x", "1", ""}, {"", "", ""}}); err != nil || b.String() != "A  B  C\nx  1\n\n" {
		t.Errorf("%q %v", b.String(), err)
	}
}

// Rows with names in Chinese, Japanese or Korean stood two columns off for each
// two characters.
func TestTablesAlignWideCharacters(t *testing.T) {
	var b strings.Builder
	if err := PrintTable(&b, [][]string{{"USER", "X"}, {"日本語", "a"}, {"anna", "b"}}); err != nil || b.String() != "USER    X\n日本語  a\nanna    b\n" {
		t.Errorf("%q %v", b.String(), err)
	}
}
