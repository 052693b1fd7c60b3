package term

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"time"
)

// TestProgressFitsTheTerminal: a progress line that wraps cannot be drawn over and
// leaves its pieces between the results.
func TestProgressFitsTheTerminal(t *testing.T) {
	line := "  11 849 rows in, 58 out, 5 005 rows/s, epoch 10"
	for width, want := range map[int]string{0: line, 200: line, len(line) + 1: line, 20: "  11 849 rows in, …"} {
		if got := fit(line, width); got != want {
			t.Errorf("in %d columns: %q, want %q", width, got, want)
		}
	}
}

// TestRowsAboveProgress: rows are written where the progress line was, which comes
// again below them, and nothing of it is left at the end.
func TestRowsAboveProgress(t *testing.T) {
	var screen bytes.Buffer
	term := &Terminal{out: &screen, err: &screen, Live: true}
	term.Progress("working")
	term.Write([]byte("row\n"))
	term.Clear()
	if want := "working" + eraseLine + "row\nworking" + eraseLine; screen.String() != want {
		t.Errorf("the screen got %q, want %q", screen.String(), want)
	}
}

func TestTableAlignsThousands(t *testing.T) {
	var b strings.Builder
	if err := PrintTable(&b, [][]string{{"", "ROWS"}, {"a", Thousands(24000)}, {"b", Thousands(7)}}); err != nil {
		t.Fatal(err)
	}
	if want := "     ROWS\na  24 000\nb       7\n"; b.String() != want {
		t.Errorf("printed\n%swant\n%s", b.String(), want)
	}
}

// TestColourComesOnlyFromStyles: the text of a coloured message still cannot control the terminal.
func TestColourComesOnlyFromStyles(t *testing.T) {
	var screen strings.Builder
	term := &Terminal{err: &screen, ErrIsTerminal: true, errColour: true}
	term.Warn("notice", "\x1b[31m see http://localhost/\x1b[2J.")
	if want := "\x1b[1;33mmillrace:\x1b[0m \\x1b[31m see \x1b[4;36mhttp://localhost/\\x1b[2J\x1b[0m.\n"; screen.String() != want {
		t.Errorf("the screen got %q, want %q", &screen, want)
	}
	term.LoggerAt(0).Error("lost", "level", "WARN")
	if want := " level=\x1b[1;31mERROR\x1b[0m msg=lost level=WARN\n"; !strings.HasSuffix(screen.String(), want) {
		t.Errorf("the screen got %q, want %q at its end", &screen, want)
	}
}

// TestJSONLogsOnATerminal: escaping for a terminal, as under docker run -t, keeps the lines valid.
func TestJSONLogsOnATerminal(t *testing.T) {
	var screen strings.Builder
	term := &Terminal{err: &screen, ErrIsTerminal: true, errColour: true, Live: true}
	term.UseJSON()
	term.Progress("working")
	const text = "a\n\x1b\x7f\u009b\u202e level=WARN b"
	term.LoggerAt(0).Warn(text, "took", time.Second)
	var got struct{ Time, Level, Msg, Took string }
	if err := json.Unmarshal([]byte(screen.String()), &got); err != nil || got.Time == "" || got.Level != "WARN" || got.Msg != text || got.Took != "1s" {
		t.Errorf("the screen got %q: %v", &screen, err)
	}
}
