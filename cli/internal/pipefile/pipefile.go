// Package pipefile reads the pipeline file that a command is given.
package pipefile

import (
	"errors"
	"io"
	"io/fs"
	"os"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/dsl"
)

// Load reads a pipeline file. It returns spec.Errors if invalid, a usage error if unreadable.
func Load(t *term.Terminal, path string) (*dsl.Graph, error) {
	_, g, err := Read(t, path, dsl.ReadFile)
	if err == nil {
		t.Conceal(g.Hide)
	}
	return g, err
}

// Read is Load that also returns the file's text, and leaves it to the caller to conceal the pipeline's secrets.
// It reads the files that the pipeline uses with readUsed.
func Read(t *term.Terminal, path string, readUsed func(string) ([]byte, error)) (text []byte, g *dsl.Graph, err error) {
	name, text, err := ReadText(t, path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil, term.Usagef("pipeline file %s does not exist: give a path, or - for standard input", path)
	} else if err != nil {
		return nil, nil, term.Usage(err)
	}
	g, err = dsl.Parse(name, text, dsl.Catalog{ReadFile: readUsed})
	return text, g, err
}

// ReadText returns the text of a pipeline file, and its name for messages.
func ReadText(t *term.Terminal, path string) (name string, text []byte, err error) {
	in, name := t.In, "stdin"
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return "", nil, err
		}
		defer f.Close()
		in, name = f, path
	}
	text, err = io.ReadAll(io.LimitReader(in, 2<<20)) // more than dsl accepts
	return name, text, err
}
