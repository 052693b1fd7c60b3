package cli

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// onScreen returns what do writes to a pseudo-terminal.
func onScreen(t *testing.T, do func(screen *os.File)) string {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skipf("no pseudo-terminal: %v", err)
	}
	defer master.Close()
	n, err := unix.IoctlGetUint32(int(master.Fd()), unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	screen, err := os.OpenFile(fmt.Sprint("/dev/pts/", n), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	shown := make(chan []byte)
	go func() {
		text, _ := io.ReadAll(master) // ends with EIO
		shown <- text
	}()
	do(screen)
	screen.Close()
	return strings.ReplaceAll(string(<-shown), "\r\n", "\n")
}

// TestColour: only a stream that is a terminal gets colour, and colour changes no text.
func TestColour(t *testing.T) {
	colour := regexp.MustCompile("\x1b\\[[0-9;]*m")
	for _, c := range []struct {
		name, term, noColor string
		coloured            bool
	}{{"xterm", "xterm", "", true}, {"NO_COLOR", "xterm", "1", false}, {"dumb", "dumb", "", false}} {
		t.Setenv("TERM", c.term)
		t.Setenv("NO_COLOR", c.noColor)
		for _, args := range [][]string{{"list", "sinks"}, {"nonsense"}, {"explain", file(t, "p.yaml", "pipeline: [")}} {
			piped := millrace(t, "", args...)
			var stdout, stderr strings.Builder
			shown := onScreen(t, func(screen *os.File) { Run(t.Context(), args, nil, screen, &stderr) }) +
				onScreen(t, func(screen *os.File) { Run(t.Context(), args, nil, &stdout, screen) })
			if colour.MatchString(shown) != c.coloured || colour.ReplaceAllString(shown, "") != piped.stdout+piped.stderr {
				t.Errorf("%s, %v: the terminal got %q", c.name, args, shown)
			}
			if stdout.String() != piped.stdout || stderr.String() != piped.stderr {
				t.Errorf("%s, %v: beside a terminal, pipes got %q and %q", c.name, args, &stdout, &stderr)
			}
		}
	}
}

func TestConsumeDecodesOnATerminal(t *testing.T) {
	brokers, _ := server(t, t.TempDir())
	millrace(t, `{"id":3,"ad":"\u001b[2J"}`, "produce", "t", "-b", brokers, "--schema", file(t, "click.proto", clickProto)).want(t, 0)
	for flag, want := range map[string]bool{"--keys": true, "--decode=false": false} {
		shown := onScreen(t, func(screen *os.File) {
			Run(t.Context(), []string{"consume", "t", "-b", brokers, flag}, nil, screen, screen)
		})
		if strings.Contains(shown, `{"id":3,`) != want || strings.Contains(shown, "\x1b[2J") {
			t.Errorf("%s: the terminal got %q", flag, shown)
		}
	}
}
