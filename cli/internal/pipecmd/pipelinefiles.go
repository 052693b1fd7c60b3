package pipecmd

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/text/bom"
)

// pipelineText recognizes a pipeline by its name, by a $use or $with for all of it or, if those are missing, by a sink with an input.
// The keys alone would not do: Benthos has a mapping named pipeline, and Vector has sinks.
var pipelineText = regexp.MustCompile(`(?m)^["']?pipeline["']?[ \t]*:[ \t]*[^\s#{\[&]|^\$(?:use|with)[ \t]*:|^sinks:(?s:.*)\bfrom:|` +
	`\A(?:\s|#.*|---)*\{\s*(?:["']?pipeline["']?\s*:\s*[^\s{\[]|\$(?:use|with)\s*:)`) // in flow style

// pipelineFiles expands folders recursively to the pipeline files in them.
func pipelineFiles(args []string) ([]string, error) {
	var files []string
	for _, arg := range args {
		info, err := os.Stat(arg)
		if err != nil || !info.IsDir() { // pipefile.Load reports a bad path
			files = append(files, arg)
			continue
		}
		found, err := yamlFiles(arg, "")
		if err != nil {
			return nil, err
		}
		if found = pipelinesAmong(found, nil); len(found) == 0 {
			return nil, errNoPipelines(arg)
		}
		files = append(files, found...)
	}
	return files, nil
}

// pipelinesAmong returns those of a folder's YAML files that are pipelines. It includes those of running, the paths in use,
// even if they no longer look like pipelines: a file that is half written has not been removed.
func pipelinesAmong(paths, running []string) []string {
	paths = slices.DeleteFunc(paths, func(path string) bool { return !slices.Contains(running, path) && !isPipelineFile(path) })
	libraries, templates := dsl.Shared(paths, dsl.Catalog{ReadFile: dsl.ReadFile})
	return slices.DeleteFunc(paths, func(path string) bool {
		return slices.Contains(templates, path) || slices.Contains(libraries, path) && !slices.Contains(running, path)
	})
}

func errNoPipelines(folder string) error {
	return term.Usagef("no pipeline file in the folder %s; looked for .yaml and .yml files with a line \"pipeline: NAME\"", folder)
}

// mountData is the link through which Kubernetes swaps all files of a mounted ConfigMap at once. Each entry of
// the mount is a link into it, and the files themselves lie in a folder whose name also begins with two dots.
const mountData = "..data/"

// yamlFiles returns the YAML files in a folder and below it, except in the folder skip. It leaves out hidden
// files, which is how editors and copying tools name their temporary ones.
func yamlFiles(folder, skip string) (files []string, err error) {
	entries, err := os.ReadDir(folder)
	if err != nil {
		return nil, term.Usage(err)
	}
	for _, e := range entries {
		name, path := e.Name(), filepath.Join(folder, e.Name())
		info, err := os.Stat(path)
		switch {
		case err != nil: // a dangling link, or a file that has just gone
		case info.IsDir() && descends(e, path, info, skip):
			below, err := yamlFiles(path, skip)
			if err != nil {
				return nil, err
			}
			files = append(files, below...)
		case info.Mode().IsRegular() && name[0] != '.' && slices.Contains([]string{".yaml", ".yml"}, strings.ToLower(filepath.Ext(name))):
			files = append(files, path)
		}
	}
	return files, nil
}

// descends reports whether pipelines are looked for in a folder, or in the one that a link leads to.
func descends(e fs.DirEntry, path string, info fs.FileInfo, skip string) bool {
	if strings.HasPrefix(e.Name(), "..") || slices.Contains([]string{".git", "node_modules", "lost+found"}, e.Name()) {
		return false
	}
	if !e.IsDir() {
		target, _ := os.Readlink(path)
		return target == mountData+e.Name()
	}
	skipped, err := os.Stat(skip)
	return err != nil || !os.SameFile(info, skipped)
}

// isPipelineFile reports whether a YAML file is a pipeline. One that cannot be read may be, and loading it says why.
func isPipelineFile(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return true
	}
	defer f.Close()
	text, err := io.ReadAll(bom.NewReader(io.LimitReader(f, 1<<20)))
	return err != nil || pipelineText.Match(text)
}
