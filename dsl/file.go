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
	maxValues    = 100_000 // scalars, mappings and lists, aliases counted at each use
	maxTextBytes = 4 << 20 // of keys and scalars, likewise
	maxErrors    = 200     // reported at once
)

// file holds a pipeline's text and the errors found in it.
type file struct {
	name      string
	lines     [][]rune // without line breaks
	getenv    func(string) (string, bool)
	zone      *time.Location // the pipeline's
	hidden    redactor
	files     *secretFiles
	variables []string // the names that it refers to
	secrets   []*tree  // the values of secret fields
	errs      spec.Errors
	count     int // errors found, including those beyond maxErrors

	legacy  Legacy // see Graph.WithLegacy
	partial bool   // see ParseUpTo
}

func newFile(name string, text []byte, getenv func(string) (string, bool)) *file {
	f := &file{name: name, getenv: getenv, zone: time.UTC}
	for line := range strings.SplitSeq(string(text), "\n") {
		f.lines = append(f.lines, []rune(strings.TrimSuffix(line, "\r")))
	}
	return f
}

// pos returns the position of a 1-based line and column.
func (f *file) pos(line, col int) spec.Pos {
	return spec.Pos{File: f.name, Line: line, Col: col}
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
