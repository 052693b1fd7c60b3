// Package term is how a command talks to its user: the standard streams, messages and tables, help,
// questions, and errors in the command line. It knows no cluster and no pipeline.
package term

import (
	"cmp"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/term"

	"github.com/millrace/millrace/internal/text/style"
)

// Terminal interleaves rows on standard output with messages and a redrawn progress line on
// standard error.
//
// Invariants, for each of the two streams:
//  1. A file or pipe gets the text unchanged: no colour, no escaping and no progress line.
//  2. A terminal gets no control character from the text. Colour comes only from a style.Span.
type Terminal struct {
	out, err                            io.Writer
	outIsTerminal, outColour, errColour bool
	In                                  io.Reader
	ErrIsTerminal                       bool
	Live                                bool // standard error shows the progress line
	JSON                                bool // every line on standard error is a JSON object
	Verbose                             bool // the logger includes level Info

	attached []any // the standard streams that were terminals at first

	secrets atomic.Pointer[func(string) string] // see Conceal
	graceNs atomic.Int64

	mu     sync.Mutex
	cut    []byte // incomplete UTF-8 sequence left by the last Write
	shown  bool   // the progress line is on the screen
	status string // text of the progress line
	drawn  int    // lines that Redraw will replace
}

// New returns a terminal on the standard streams.
func New(in io.Reader, out, err io.Writer) *Terminal {
	colour := os.Getenv("NO_COLOR") == ""
	live := takesEscapes(err)
	return &Terminal{
		out: out, outIsTerminal: isTerminal(out), outColour: colour && takesEscapes(out),
		err: err, ErrIsTerminal: isTerminal(err), errColour: colour && live,
		In: in, Live: live, attached: slices.DeleteFunc([]any{in, out, err}, func(stream any) bool { return !isTerminal(stream) }),
	}
}

// UseJSON switches standard error to JSON. It must precede all output.
func (t *Terminal) UseJSON() {
	t.JSON = true
	t.Live = false
	t.errColour = false
}

// fit truncates s to width (0 if unknown), because a wrapped line cannot be redrawn.
func fit(s string, width int) string {
	if runes := []rune(s); width > 1 && len(runes) >= width {
		return string(runes[:width-2]) + "…"
	}
	return s
}

// OutIsTerminal reports whether a person reads standard output.
func (t *Terminal) OutIsTerminal() bool { return t.outIsTerminal }

// OutWidth returns the width of standard output, or 0 if it is not a terminal.
func (t *Terminal) OutWidth() int { return columns(t.out) }

// columns returns the current width of w, or 0 if it is unknown or w is not a terminal.
func columns(w io.Writer) int {
	f, ok := w.(*os.File)
	if !ok {
		return 0
	}
	width, _, err := term.GetSize(int(f.Fd()))
	if err != nil {
		return 0
	}
	return width
}

// HungUp reports whether the terminal that the command was started in has been closed.
func (t *Terminal) HungUp() bool {
	return slices.ContainsFunc(t.attached, func(stream any) bool { return !isTerminal(stream) })
}

func isTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// takesEscapes reports whether w is a terminal that interprets escape sequences.
func takesEscapes(w io.Writer) bool {
	return isTerminal(w) && os.Getenv("TERM") != "dumb" && enableEscapes(w.(*os.File))
}

const eraseLine = "\r\x1b[K"

// Write writes to standard output, above the progress line. It escapes control characters for
// a terminal; a file or pipe gets the bytes unchanged.
func (t *Terminal) Write(b []byte) (int, error) {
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

// WriteSpans implements style.Writer for standard output.
func (t *Terminal) WriteSpans(spans []style.Span) error {
	return t.writeAbove(t.out, render(spans, t.outIsTerminal, t.outColour))
}

// writeErr writes to standard error.
func (t *Terminal) writeErr(spans []style.Span) error {
	if t.JSON { // slog leaves DEL as it is, and a terminal would get \x7f, which is not JSON
		spans = []style.Span{{Text: strings.ReplaceAll(style.Plain(spans), "\x7f", `\u007f`)}}
	}
	return t.writeAbove(t.err, render(spans, t.ErrIsTerminal, t.errColour))
}

// writeAbove writes text above the progress line.
func (t *Terminal) writeAbove(w io.Writer, text string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.hide()
	defer t.draw()
	t.drawn = 0
	_, err := io.WriteString(w, text)
	return err
}

// render returns the bytes that a stream gets for spans.
func render(spans []style.Span, escape, colour bool) string {
	var b strings.Builder
	for _, s := range spans {
		if escape {
			s.Text = string(escapeControls([]byte(s.Text)))
		}
		if colour {
			s.Text = s.ANSI()
		}
		b.WriteString(s.Text)
	}
	return b.String()
}

// Progress replaces the progress line. It does nothing without a terminal.
func (t *Terminal) Progress(s string) {
	if !t.Live {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.hide()
	t.status = s
	t.draw()
}

// Clear removes the progress line permanently.
func (t *Terminal) Clear() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.hide()
	t.status = ""
	if len(t.cut) > 0 { // the sequence was never completed
		_, _ = t.out.Write(escapeControls(t.cut))
		t.cut = nil
	}
}

// Interrupt writes a message without taking mu: Write may be blocked on a pager, and a second
// signal must still be handled.
func (t *Terminal) Interrupt(level slog.Level, event, text string, attrs ...any) {
	s := render(t.message(level, event, text, attrs...), t.ErrIsTerminal, t.errColour)
	if t.Live {
		s = eraseLine + s
	}
	io.WriteString(t.err, s)
}

func (t *Terminal) hide() {
	if t.shown {
		io.WriteString(t.err, eraseLine)
		t.shown = false
	}
}

func (t *Terminal) draw() {
	if t.Live && t.status != "" {
		io.WriteString(t.err, fit(t.status, columns(t.err)))
		t.shown = true
	}
}

// Grace periods for shutdown. A command that has not started work may be blocked on a pipe. A
// pipeline finishes its epoch, for which the engine allows 30 seconds. A node hands over its
// partitions and waits for its disks, and killing it early makes the next start slower.
const (
	idleGrace = time.Second
	StopGrace = 10 * time.Second
	RunGrace  = 40 * time.Second
	NodeGrace = 2 * time.Minute
)

// SetGrace sets how long the command may take to stop after a signal.
func (t *Terminal) SetGrace(d time.Duration) { t.graceNs.Store(int64(d)) }

// Grace returns the latest value given to SetGrace, or idleGrace.
func (t *Terminal) Grace() time.Duration { return cmp.Or(time.Duration(t.graceNs.Load()), idleGrace) }
