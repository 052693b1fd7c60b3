package dsl

import (
	"bytes"
	"fmt"
	"regexp"
	"strconv"
	"unicode/utf16"

	"gopkg.in/yaml.v3"
)

var (
	// quotedValue matches a quoted value with the mark before it. Single quotes match too, so that their text is passed over.
	quotedValue = regexp.MustCompile(`[:\[{,-][ \t\r\n]*(?:"(?:[^"\\\n]|\\.)*"|'(?:[^'\n]|'')*')`)
	jsonEscape  = regexp.MustCompile(`(?i)\\ud[89ab][0-9a-f]{2}\\ud[c-f][0-9a-f]{2}|\\.`)
	// foreignEscape matches the start of the JSON escapes that the YAML library refuses: a slash, and a surrogate pair.
	foreignEscape = regexp.MustCompile(`(?i)\\/|\\ud[89ab]`)
)

// translateJSONEscapes lets a file hold JSON as it was pasted. It changes only a file that is not valid YAML, and
// pads each string with spaces, so that the values keep their positions.
func translateJSONEscapes(text []byte) []byte {
	if !foreignEscape.Match(text) {
		return text
	}
	if _, err := decodeNode(yaml.NewDecoder(bytes.NewReader(text))); err == nil {
		return text
	}
	return quotedValue.ReplaceAllFunc(text, func(value []byte) []byte {
		if value[len(value)-1] != '"' {
			return value
		}
		translated := jsonEscape.ReplaceAllFunc(value, yamlEscape)
		return append(translated, bytes.Repeat([]byte(" "), len(value)-len(translated))...)
	})
}

func yamlEscape(escape []byte) []byte {
	switch {
	case string(escape) == `\/`:
		return []byte("/")
	case len(escape) == len(`\ud83d\ude00`):
		high, _ := strconv.ParseInt(string(escape[2:6]), 16, 32) // jsonEscape has matched the digits
		low, _ := strconv.ParseInt(string(escape[8:]), 16, 32)
		return fmt.Appendf(nil, `\U%08X`, utf16.DecodeRune(rune(high), rune(low)))
	}
	return escape
}
