package httpsource

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/text/jsonscan"
)

// jsonFault explains why the value at p is not valid JSON. The fast scanner does not report where it has
// failed, so the library reads the value again.
func jsonFault(text []byte, p int) error {
	var value json.RawMessage
	err := json.NewDecoder(bytes.NewReader(text[p:])).Decode(&value)
	at, read := p, p+len(value)
	problem := fmt.Sprintf("the value that begins there has half a surrogate pair, or more than %d levels", jsonscan.MaxDepth)
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		read = p + int(syntax.Offset)
		at, problem = max(p, read-1), syntax.Error()
		if bytes.HasPrefix(text[at:], []byte("NaN")) || bytes.HasPrefix(text[at:], []byte("Infinity")) {
			problem = "JSON has no NaN or Infinity; use null or a string"
		}
	} else if err != nil {
		at = len(text)
		read = len(text)
		problem = "it ends within a value"
	}
	for i := p; i < read; {
		c, size := utf8.DecodeRune(text[i:])
		if c == utf8.RuneError && size == 1 {
			at, problem = i, fmt.Sprintf("the byte 0x%02X is not UTF-8; convert the text from its encoding, such as Latin-1, to UTF-8", text[i])
			break
		}
		i += size
	}
	line, column := bytes.Count(text[:at], []byte("\n"))+1, utf8.RuneCount(text[bytes.LastIndexByte(text[:at], '\n')+1:at])+1
	return fmt.Errorf("it is not valid JSON at line %d, column %d: %s", line, column, problem)
}

// beginsWithJSON reports whether text begins with a JSON object or array.
func beginsWithJSON(text []byte) bool {
	p := jsonscan.SkipSpace(text, 0)
	return p < len(text) && (text[p] == '{' || text[p] == '[') && jsonscan.ValidEnd(text, p) > 0
}
