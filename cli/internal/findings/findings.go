// Package findings writes the errors and warnings of pipeline files for code-review tools.
// Messages and paths come from the files under review, so each format escapes them.
package findings

import (
	"cmp"
	"os"
	"path/filepath"

	"github.com/millrace/millrace/operators/spec"
)

// Finding is an error or a warning, as lint prints it with -o json.
type Finding struct {
	File     string `json:"file"`
	Line     int    `json:"line"` // from 1; 0 if unknown
	Col      int    `json:"col"`  // in code points, likewise
	Severity string `json:"severity"`
	Rule     string `json:"rule"`
	Message  string `json:"message"`
	Hint     string `json:"hint,omitempty"`
}

// Append appends errs with a severity, "error" or "warning".
func Append(to []Finding, severity string, errs spec.Errors) []Finding {
	for _, e := range errs {
		to = append(to, Finding{e.Pos.File, e.Pos.Line, e.Pos.Col, severity, e.Rule, e.Message(), e.Hint})
	}
	return to
}

func (f Finding) text() string {
	if f.Hint == "" {
		return f.Message
	}
	return f.Message + "; " + f.Hint
}

// rule is never empty, although a custom verb can leave Rule out.
func (f Finding) rule() string { return cmp.Or(f.Rule, "pipeline") }

// path returns the file as a repository names it: with slashes, and relative if it is below the
// working directory.
func (f Finding) path() string {
	path := filepath.Clean(f.File)
	if dir, err := os.Getwd(); err == nil {
		if rel, err := filepath.Rel(dir, path); err == nil && filepath.IsLocal(rel) {
			path = rel
		}
	}
	return filepath.ToSlash(path)
}
