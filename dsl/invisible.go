package dsl

import (
	"fmt"
	"unicode"

	"github.com/millrace/millrace/operators/spec"
)

// Text pasted from a web page, chat or word processor can contain characters that look blank
// but are not YAML whitespace. YAML then reads `file: x` as one word and reports an unrelated
// error, often on another line.

// invisibleNames names the common invisible characters.
var invisibleNames = map[rune]string{
	0x00a0: "a no-break space", 0x00ad: "a soft hyphen", 0x2009: "a thin space", 0x200b: "a zero width space",
	0x202f: "a narrow no-break space", 0x2028: "a line separator", 0x3000: "an ideographic space", 0xfeff: "a byte order mark",
}

// invisible reports whether r is invisible or looks like a space.
func invisible(r rune) bool {
	return r > 0x7e && (unicode.IsSpace(r) || unicode.In(r, unicode.Cf, unicode.Zl, unicode.Zp, unicode.Cc))
}

// reportInvisible reports an invisible character.
func (f *file) reportInvisible(p spec.Pos, r rune) {
	name := fmt.Sprintf("U+%04X", r)
	if known := invisibleNames[r]; known != "" {
		name = known + " (" + name + ")"
	}
	f.errorf(p, "yaml-invisible", "found %s, which is invisible but is not YAML whitespace", name).Hint =
		"delete it or use a plain space; quote the value if it is intended"
}

// blameInvisible reports the nearest invisible character at or before line, if replacing all
// of them with spaces fixes the parse error there.
func (f *file) blameInvisible(line int) bool {
	clean := make([]rune, 0, len(f.lines))
	at, col := 0, 0
	for i, text := range f.lines {
		for j, r := range text {
			if invisible(r) {
				if i < line && i+1 != at {
					at, col = i+1, j+1
				}
				r = ' '
			}
			clean = append(clean, r)
		}
		clean = append(clean, '\n')
	}
	if at == 0 {
		return false
	}
	before, _ := yamlError(f.text())
	if after, _ := yamlError(string(clean)); after != 0 && after <= before {
		return false
	}
	f.reportInvisible(f.pos(at, col), f.line(at)[col-1])
	return true
}

// checkInvisible reports an invisible character where a space would have parsed differently:
// at either end of an unquoted scalar, or after a colon.
func (f *file) checkInvisible(t *tree) {
	text := []rune(t.text)
	for i, r := range text {
		if invisible(r) && (i == 0 || i == len(text)-1 || text[i-1] == ':') {
			f.reportInvisible(t.locate(i), r)
			t.bad = true
			return
		}
	}
}
