package cli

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
	if err := printTable(&out, rows); err != nil {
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
		if got := printable(from); got != want {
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
		screen, pipe := &terminal{out: &out, outIsTerminal: true}, &terminal{out: &out}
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
