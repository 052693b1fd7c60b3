// Package scaffold writes first pipelines: one that summarizes a guessed source, a demo that
// needs no input, and a Go module with an operator. It returns text and touches no file.
package scaffold

import (
	"cmp"
	_ "embed"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"text/template"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/query/infer"
	"github.com/millrace/millrace/internal/text/yamltext"
)

// maxName is the length at which a derived name is cut.
const maxName = 60

var (
	//go:embed demo.yaml
	demo string
	//go:embed pipeline.tmpl
	pipeline string
)

// Demo returns an endless pipeline of generated rows whose times begin at start.
func Demo(start time.Time) string {
	return strings.Replace(demo, "2026-01-01T00:00:00Z", start.UTC().Format(time.RFC3339), 1)
}

// Pipeline returns a commented pipeline that prints a summary of the source. It checks the result
// against the registered verbs.
func Pipeline(name string, source *infer.Source) (string, error) {
	return render(pipeline, newPlan(name, source), source)
}

// render fills in a template, and checks the result with the variables of a source.
func render(text string, data any, source *infer.Source) (string, error) {
	t := template.Must(template.New("pipeline").Funcs(template.FuncMap{
		"key": yamltext.Key, "scalar": yamltext.Scalar, "expression": yamltext.Expression, "indent": yamltext.Indent, "comment": comment,
	}).Parse(text))
	var b strings.Builder
	if err := t.Execute(&b, data); err != nil {
		return "", err
	}
	_, err := dsl.Parse("the guessed pipeline", []byte(b.String()), dsl.Catalog{Getenv: source.Getenv})
	return b.String(), err
}

var (
	notInName  = regexp.MustCompile(`[^a-z0-9-]+`)
	extensions = regexp.MustCompile(`(?i)\.\w+(\.gz|\.zst|\.bz2)?$`)
)

// Name returns a valid pipeline name that resembles text.
func Name(text string) string {
	name := notInName.ReplaceAllString(strings.ToLower(text), "_")
	return cmp.Or(strings.Trim(name[:min(len(name), maxName)], "_-"), "pipeline")
}

// FileName returns the Name of a file without its folder and extension.
func FileName(path string) string { return Name(extensions.ReplaceAllString(filepath.Base(path), "")) }

// comment replaces the characters that would end a YAML comment or hide in it.
func comment(text string) string {
	return strings.Map(func(r rune) rune {
		if strconv.IsPrint(r) {
			return r
		}
		return ' '
	}, text)
}
