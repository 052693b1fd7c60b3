package dsl

import (
	"strings"
	"time"

	"github.com/millrace/millrace/operators/spec"
)

// Limits that keep a hostile file from exhausting memory or stack. The largest published
// pipelines are about 100 KiB and ten levels deep.
const (
	maxFileBytes = 1 << 20
	maxDepth     = 64
	maxValues    = 100_000 // scalars, mappings and lists, aliases and used values counted at each use
	maxTextBytes = 4 << 20 // of keys and scalars, likewise
	maxErrors    = 200     // reported at once
)

// file is the text of a pipeline, or of a file that it uses.
type file struct {
	name   string
	lines  [][]rune  // without line breaks
	usedAt *spec.Pos // of the $use; nil for the pipeline's own file
	*reading
}

// reading holds what the files of one pipeline share, such as the errors found in them.
type reading struct {
	getenv    func(string) (string, bool)
	zone      *time.Location // the pipeline's
	hidden    redactor
	files     *secretFiles
	variables []string // the names that it refers to
	secrets   []*tree  // the values of secret fields
	errs      spec.Errors
	count     int // errors found, including those beyond maxErrors

	variant  variant
	partial  bool // see ParseUpTo
	hadSinks bool // a partial file had sinks of its own

	readFile func(string) ([]byte, error) // see Catalog.ReadFile
	used     usedFiles
	givers   []*scope // those with a $with
	expanded bool     // the tree is not the file's text: it has had $use, << or x- keys

	incomplete bool // see builder.fail
}

func newFile(name string, text []byte, catalog Catalog) *file {
	return &file{name: name, lines: splitLines(text), reading: &reading{
		getenv: catalog.Getenv, zone: time.UTC, files: catalog.files, readFile: catalog.ReadFile, used: catalog.used,
	}}
}

func splitLines(text []byte) (lines [][]rune) {
	for line := range strings.SplitSeq(string(text), "\n") {
		lines = append(lines, []rune(strings.TrimSuffix(line, "\r")))
	}
	return lines
}

// pos returns the position of a 1-based line and column.
func (f *file) pos(line, col int) spec.Pos {
	return spec.Pos{File: f.name, Line: line, Col: col, UsedAt: f.usedAt}
}

// line returns line n (1-based), or nil if it is out of range.
func (f *file) line(n int) []rune {
	if n < 1 || n > len(f.lines) {
		return nil
	}
	return f.lines[n-1]
}

// report records an error. Beyond maxErrors it only counts: users fix the first few and retry.
func (f *file) report(e *spec.Error) {
	if f.count++; f.count > maxErrors {
		return
	}
	if len(f.hidden) > 0 {
		e.Msg = f.hidden.hide(e.Msg, minRedactedLen)
	}
	e.Msg = urlPassword.ReplaceAllString(e.Msg, "$1***@")
	f.errs = append(f.errs, e)
}

// errorf records an error with a rule, a position and a message.
func (f *file) errorf(p spec.Pos, rule, format string, args ...any) *spec.Error {
	e := spec.Errorf(p, rule, format, args...)
	f.report(e)
	return e
}
