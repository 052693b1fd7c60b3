package lake

import (
	"strings"

	"github.com/millrace/millrace/internal/text/glob"
)

// selects reports whether a source reads an object. It skips hidden names, unless the pattern spells their start.
func selects(p *glob.Pattern, key string) bool {
	if !p.Match(key) {
		return false
	}
	for i := len(p.Prefix); i < len(key); i++ {
		if (i == 0 || key[i-1] == '/') && isHidden(key[i:]) {
			return false
		}
	}
	return true
}

// withExtension returns the text of a pattern that matches only those of the objects whose names end so.
func withExtension(p *glob.Pattern, extension string) (text string, ok bool) {
	switch {
	case extension == "":
		return "", false
	case p.String() == "":
		text = "**"
	case p.IsLiteral():
		text = glob.Escape(strings.TrimSuffix(p.String(), "/")) + "/**"
	case strings.HasSuffix(p.String(), "/"):
		text = p.String() + "**"
	default:
		text = p.String()
	}
	return text + glob.Escape(extension), strings.HasSuffix(text, "*")
}

// spelledBytes returns the length of the folders of a matching key that the pattern names without a wildcard.
func spelledBytes(p *glob.Pattern, key string) int {
	if p.IsLiteral() && p.Prefix != "" && strings.HasPrefix(key, p.Prefix+"/") {
		return len(p.Prefix) + 1
	}
	return len(p.Folder())
}

// isHidden reports whether a path begins with what writers name their side files, such as _SUCCESS.
func isHidden(path string) bool {
	name, _, _ := strings.Cut(path, "/")
	return strings.HasPrefix(name, ".") || strings.HasPrefix(name, "_") && !strings.Contains(name, "=")
}
