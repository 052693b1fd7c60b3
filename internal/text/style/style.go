// Package style marks text for colour on a terminal.
//
//	style.Fprint(w, style.Error("FAIL"), " ", name, "\n")
//
// A terminal's writer escapes control characters, since records and names can hold them, so
// colour cannot travel inside the text. It travels beside it, in a Span. A Writer decides whether
// to show it, and any other io.Writer gets the plain text.
package style

import (
	"fmt"
	"io"
	"regexp"
	"strings"
)

// Span is text in one style. The styles use the terminal's own palette, which suits its background.
type Span struct {
	Text string
	sgr  string // parameters of ECMA-48's Select Graphic Rendition; "" is plain
}

// Bold marks a heading.
func Bold(text string) Span { return Span{text, "1"} }

// Faint marks a detail.
func Faint(text string) Span { return Span{text, "2"} }

// Error marks a failure.
func Error(text string) Span { return Span{text, "1;31"} }

// Warning marks something that needs attention.
func Warning(text string) Span { return Span{text, "1;33"} }

// Success marks a check that has passed.
func Success(text string) Span { return Span{text, "32"} }

// Link marks a URL.
func Link(text string) Span { return Span{text, "4;36"} }

// url matches a URL without the punctuation that follows it in a sentence.
var url = regexp.MustCompile(`https?://\S*[^\s.,;:)]`)

// Links returns text with its URLs marked.
func Links(text string) []Span {
	var spans []Span
	done := 0
	for _, at := range url.FindAllStringIndex(text, -1) {
		spans = append(spans, Span{Text: text[done:at[0]]}, Link(text[at[0]:at[1]]))
		done = at[1]
	}
	return append(spans, Span{Text: text[done:]})
}

// String returns the plain text.
func (s Span) String() string { return s.Text }

// ANSI returns the text between the escape sequences that set and reset its style.
func (s Span) ANSI() string {
	if s.sgr == "" || s.Text == "" {
		return s.Text
	}
	return "\x1b[" + s.sgr + "m" + s.Text + "\x1b[0m"
}

// Writer is a stream that may be able to show styles.
type Writer interface {
	WriteSpans(spans []Span) error
}

// Fprint writes parts to w in one write, with nothing between them. A part is a Span, a []Span,
// or a value to print plainly.
func Fprint(w io.Writer, parts ...any) error {
	var spans []Span
	for _, part := range parts {
		switch part := part.(type) {
		case Span:
			spans = append(spans, part)
		case []Span:
			spans = append(spans, part...)
		default:
			spans = append(spans, Span{Text: fmt.Sprint(part)})
		}
	}
	if styled, ok := w.(Writer); ok {
		return styled.WriteSpans(spans)
	}
	_, err := io.WriteString(w, Plain(spans))
	return err
}

// Plain returns the text of spans.
func Plain(spans []Span) string {
	var b strings.Builder
	for _, s := range spans {
		b.WriteString(s.Text)
	}
	return b.String()
}
