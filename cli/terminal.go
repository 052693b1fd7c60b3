package cli

import (
	"io"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
)

// terminal interleaves rows on standard output with messages and a redrawn progress line on
// standard error.
type terminal struct {
	mu            sync.Mutex
	out           io.Writer
	err           io.Writer
	live          bool   // standard error is a terminal
	outIsTerminal bool   // standard output is a terminal, so control characters are escaped
	cut           []byte // incomplete UTF-8 sequence left by the last Write
	shown         bool   // the progress line is on the screen
	status        string // text of the progress line
}

func newTerminal(out, err io.Writer) *terminal {
	return &terminal{out: out, err: err, live: isTerminal(err) && os.Getenv("TERM") != "dumb", outIsTerminal: isTerminal(out)}
}

// fit truncates s to width (0 if unknown), because a wrapped line cannot be redrawn.
func fit(s string, width int) string {
	if runes := []rune(s); width > 1 && len(runes) >= width {
		return string(runes[:width-2]) + "…"
	}
	return s
}

// width and outWidth return the terminal widths of standard error and standard output.
func (t *terminal) width() int    { return columns(t.err) }
func (t *terminal) outWidth() int { return columns(t.out) }

// columns returns the current width of w, or 0 if it is unknown or w is not a terminal.
func columns(w io.Writer) int {
	f, ok := w.(*os.File)
	if !ok {
		return 0
	}
	size, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ)
	if err != nil {
		return 0
	}
	return int(size.Col)
}

func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	_, err := unix.IoctlGetTermios(int(f.Fd()), unix.TCGETS)
	return err == nil
}

const eraseLine = "\r\x1b[K"

// Write writes to standard output, above the progress line. It escapes control characters for
// a terminal; a file or pipe gets the bytes unchanged.
func (t *terminal) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.hide()
	defer t.draw()
	if !t.outIsTerminal {
		return t.out.Write(b)
	}
	text := append(t.cut, b...)
	whole := len(text) - partialRuneLen(text)
	t.cut = slices.Clone(text[whole:])
	if _, err := t.out.Write(escapeControls(text[:whole])); err != nil {
		return 0, err
	}
	return len(b), nil
}

// progress replaces the progress line. It does nothing without a terminal.
func (t *terminal) progress(s string) {
	if !t.live {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.hide()
	t.status = s
	t.draw()
}

// clear removes the progress line permanently.
func (t *terminal) clear() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.hide()
	t.status = ""
	if len(t.cut) > 0 { // the sequence was never completed
		_, _ = t.out.Write(escapeControls(t.cut))
		t.cut = nil
	}
}

// interrupt writes a message without taking mu: Write may be blocked on a pager, and a second
// signal must still be handled.
func (t *terminal) interrupt(s string) {
	if t.live {
		s = eraseLine + s
	}
	io.WriteString(t.err, s)
}

// errors returns a writer for messages on standard error, above the progress line.
func (t *terminal) errors() io.Writer { return errorWriter{t} }

type errorWriter struct{ t *terminal }

func (w errorWriter) Write(b []byte) (int, error) {
	w.t.mu.Lock()
	defer w.t.mu.Unlock()
	w.t.hide()
	defer w.t.draw()
	if !w.t.live {
		return w.t.err.Write(b)
	}
	if _, err := w.t.err.Write(escapeControls(b)); err != nil { // messages quote rows and names
		return 0, err
	}
	return len(b), nil
}

func (t *terminal) hide() {
	if t.shown {
		io.WriteString(t.err, eraseLine)
		t.shown = false
	}
}

func (t *terminal) draw() {
	if t.live && t.status != "" {
		io.WriteString(t.err, fit(t.status, t.width()))
		t.shown = true
	}
}
