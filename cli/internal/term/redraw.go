package term

import (
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/millrace/millrace/internal/text/style"
)

// OutHeight returns the lines of standard output, or 0 if it cannot be redrawn.
func (t *Terminal) OutHeight() int {
	if !takesEscapes(t.out) {
		return 0
	}
	_, height, _ := term.GetSize(int(t.out.(*os.File).Fd()))
	return max(height, 0)
}

// Redraw replaces the lines of its last call, unless a message has followed them. The first is a heading.
// They must be fewer than OutHeight.
func (t *Terminal) Redraw(lines []string) error {
	const noWrap, wrap, up, eraseBelow = "\x1b[?7l", "\x1b[?7h", "\x1b[A", "\r\x1b[J"
	text := render([]style.Span{style.Bold(lines[0]), {Text: strings.Join(lines, "\n")[len(lines[0]):] + "\n"}}, true, t.outColour)
	t.mu.Lock()
	defer t.mu.Unlock()
	_, err := io.WriteString(t.out, strings.Repeat(up, t.drawn)+eraseBelow+noWrap+text+wrap)
	t.drawn = len(lines)
	return err
}
