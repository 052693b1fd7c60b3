package term

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Printable escapes unprintable characters in Go syntax (\n, \x1b). Clients choose group,
// client and transactional ids freely, so these can contain terminal escape sequences. JSON
// output keeps the original name.
func Printable(s string) string {
	return string(escapeIf([]byte(s), func(r rune, n int) bool { return !isVisible(r, n) }))
}

// printableLines is Printable, but keeps newlines.
func printableLines(s string) string {
	all := strings.Split(s, "\n")
	for i := range all {
		all[i] = Printable(all[i])
	}
	return strings.Join(all, "\n")
}

// isVisible reports whether r, decoded from n bytes, is printable or a space.
func isVisible(r rune, n int) bool {
	return (r != utf8.RuneError || n > 1) && (unicode.IsPrint(r) || unicode.Is(unicode.Zs, r))
}

// escapeControls escapes control characters, invalid UTF-8 and bidirectional overrides, which can
// disguise text. It keeps tabs and newlines.
func escapeControls(text []byte) []byte { return escapeIf(text, isControl) }

// escapeIf escapes each rune r, of n bytes, that is unsafe. It returns text itself if there is none.
func escapeIf(text []byte, unsafe func(r rune, n int) bool) []byte {
	var clean []byte
	done := 0
	for i := 0; i < len(text); {
		r, n := utf8.DecodeRune(text[i:])
		if !unsafe(r, n) {
			i += n
			continue
		}
		quoted := strconv.QuoteToASCII(string(text[i : i+n]))
		clean = append(append(clean, text[done:i]...), quoted[1:len(quoted)-1]...)
		i += n
		done = i
	}
	if clean == nil {
		return text
	}
	return append(clean, text[done:]...)
}

// isControl reports whether a terminal might interpret r, decoded from n bytes.
func isControl(r rune, n int) bool {
	switch {
	case r == '\n', r == '\t':
		return false
	case r == utf8.RuneError:
		return n == 1
	}
	return unicode.IsControl(r) || r >= 0x202a && r <= 0x202e || r >= 0x2066 && r <= 0x2069
}

// partialRuneLen returns the length of an incomplete UTF-8 sequence at the end of text.
func partialRuneLen(text []byte) int {
	for n := 1; n <= min(utf8.UTFMax-1, len(text)); n++ {
		if last := text[len(text)-n:]; utf8.RuneStart(last[0]) {
			if utf8.FullRune(last) {
				return 0
			}
			return n
		}
	}
	return 0
}
