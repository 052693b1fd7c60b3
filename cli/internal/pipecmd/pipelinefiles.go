package pipecmd

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/millrace/millrace/cli/internal/term"
)

// pipelineText recognizes a pipeline by its name or, if that is missing, by a sink with an input.
// The keys alone would not do: Benthos has a mapping named pipeline, and Vector has sinks.
var pipelineText = regexp.MustCompile(`(?m)^["']?pipeline["']?[ \t]*:[ \t]*[^\s#{\[&]|^sinks:(?s:.*)\bfrom:`)

// pipelineFiles expands folders recursively to the pipeline files in them.
func pipelineFiles(args []string) ([]string, error) {
	var files []string
	for _, arg := range args {
		info, err := os.Stat(arg)
		if err != nil || !info.IsDir() { // load reports a bad path
			files = append(files, arg)
			continue
		}
		before := len(files)
		// The separator makes the walk follow arg if it is a link.
		err = filepath.WalkDir(arg+string(filepath.Separator), func(path string, d fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			if d.IsDir() && (d.Name() == ".git" || d.Name() == "node_modules") {
				return fs.SkipDir
			}
			is, err := isPipelineFile(path)
			if is {
				files = append(files, path)
			}
			return err
		})
		if err != nil {
			return nil, term.Usage(err)
		}
		if len(files) == before {
			return nil, term.Usagef("no pipeline file in the folder %s; looked for .yaml and .yml files with a line \"pipeline: NAME\"", arg)
		}
	}
	return files, nil
}

func isPipelineFile(path string) (bool, error) {
	if !slices.Contains([]string{".yaml", ".yml"}, strings.ToLower(filepath.Ext(path))) {
		return false, nil
	}
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() { // such as an editor's lock link
		return false, nil
	}
	f, err := os.Open(path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	text, err := io.ReadAll(transform.NewReader(io.LimitReader(f, 1<<20), unicode.BOMOverride(transform.Nop)))
	return pipelineText.Match(text), err
}
