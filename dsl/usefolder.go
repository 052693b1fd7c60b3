package dsl

import (
	"bytes"
	"path/filepath"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/text/bom"
)

// Shared returns those of a folder's files that only serve the others, and are no pipelines themselves. A library is a
// used file that names no pipeline. A template is a used file with a variable that a $with sets, and that is in its pipeline's
// name or has no value otherwise. Any other file is a pipeline, even if others use it.
//
// It reads the files with catalog.ReadFile, and leaves their errors to Parse.
func Shared(paths []string, catalog Catalog) (libraries, templates []string) {
	catalog = catalog.orDefault()
	getenv := catalog.Getenv
	catalog.Getenv = func(name string) (string, bool) { // a secret's file can be a pipe, which only Parse may read
		_, set := getenv(name)
		_, inFile := getenv(name + fileSuffix)
		return "", set || inFile
	}
	given := map[string]map[string]bool{} // by the absolute path of each used file: the variables that a $with sets
	for _, path := range paths {
		if text, _ := catalog.ReadFile(path); bytes.Contains(bom.Decode(text), []byte(useKey)) {
			f, _ := outline(path, text, catalog)
			f.noteUses(given)
		}
	}
	for _, path := range paths {
		names, used := given[absolute(path)]
		if !used {
			continue
		}
		text, _ := catalog.ReadFile(path)
		switch f, t := outline(path, text, catalog); {
		case t == nil:
		case t.get("pipeline") != nil && t.isTemplateFor(names):
			templates = append(templates, path)
		case t.get("pipeline") == nil && (!f.incomplete || t.shape == isMapping):
			libraries = append(libraries, path)
		}
	}
	return libraries, templates
}

// outline returns a file's tree without checking it, or nil.
func outline(path string, text []byte, catalog Catalog) (*file, *tree) {
	text = bom.Decode(text)
	catalog.used = usedFiles{}
	f := newFile(path, text, catalog)
	return f, buildTree(f, text)
}

// noteUses adds the other files that f has used, and the variables that it has set for them.
func (f *file) noteUses(given map[string]map[string]bool) {
	for path := range f.used {
		if given[absolute(path)] == nil {
			given[absolute(path)] = map[string]bool{}
		}
	}
	for _, s := range f.givers {
		for doc := range s.reached {
			if doc.path == filepath.Clean(f.name) {
				continue
			}
			for name := range s.with {
				given[absolute(doc.path)][name] = true
			}
		}
	}
}

// isTemplateFor reports whether a pipeline depends on one of the variables for its name, or lacks the value of one.
func (t *tree) isTemplateFor(names map[string]bool) (is bool) {
	name := t.get("pipeline")
	t.each(func(t *tree) {
		is = is || slices.ContainsFunc(t.variables, func(v variable) bool {
			return names[v.name] && (t == name || !v.set && !strings.Contains(t.source[v.from:v.to], ":"))
		})
	})
	return is
}

func absolute(path string) string {
	if whole, err := filepath.Abs(path); err == nil {
		return whole
	}
	return path
}
