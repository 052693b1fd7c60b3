// Package schemafile reads the text of a schema from a file.
package schemafile

import (
	"fmt"
	"io"
	"os"
)

// maxBytes is the most that any type of schema allows.
const maxBytes = 8 << 20

// Read returns a file's text. It refuses a large file, such as one of data, without reading all of it.
func Read(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxBytes+1))
	if len(text) > maxBytes {
		return "", fmt.Errorf("%s is larger than %d MiB, which no schema is", path, maxBytes>>20)
	}
	return string(text), err
}
