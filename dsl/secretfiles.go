package dsl

import (
	"bytes"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/net/renew"
	"github.com/millrace/millrace/internal/text/bom"
)

// keptRenewals is how many renewed values of a secret stay hidden, besides its first. A message can quote an
// earlier one, but a token that changes hourly must not slow every message down.
const keptRenewals = 16

// secretFiles holds the variables that a pipeline takes from files. It is safe for concurrent use.
//
//  1. A graph is planned with the first values, so a renewal changes no fingerprint, identity or expression.
//  2. The graphs that are parsed again under other rules share it, and so have the same first values.
//  3. All of them hide a renewed value before a connector gets it.
type secretFiles struct {
	hidden atomic.Pointer[redactor]    // of renewed
	target atomic.Pointer[slog.Logger] // see Graph.SetLogger

	mu      sync.Mutex
	byName  map[string]*secretFile
	renewed map[string][]replacement // by the text in the pipeline's file; the newest last
}

type secretFile struct {
	first string
	*renew.Value[string]
}

// open returns the first value of a variable's file.
func (s *secretFiles) open(name, path string) (string, error) {
	if known := s.named(name); known != nil {
		return known.first, nil
	}
	value, err := renew.New(name+fileSuffix, s.logger(), func(in *renew.Inputs) (string, error) { return readSecret(in, path) })
	if err != nil {
		return "", err
	}
	file := &secretFile{value.Get(), value}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byName == nil {
		s.byName = map[string]*secretFile{}
	}
	s.byName[name] = file
	return file.first, nil
}

func (s *secretFiles) named(name string) *secretFile {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byName[name]
}

// follow sets t.current if a file can renew t, which is a part of a secret field.
func (s *secretFiles) follow(t *tree) {
	if t.bad || !slices.ContainsFunc(t.variables, func(v variable) bool { return s.fileOf(v) != nil }) {
		return
	}
	t.current = func() string {
		now := tree{source: t.source, variables: t.variables}
		now.fill(s.current)
		if now.text != t.text && !t.isOneVariable() {
			s.conceal(t.source, replacement{now.text, "***"})
		}
		return now.text
	}
}

// fileOf returns nil unless a file can renew the variable.
func (s *secretFiles) fileOf(v variable) *secretFile {
	if file := s.named(v.name); file != nil && v.set && file.Renewable() {
		return file
	}
	return nil
}

func (s *secretFiles) current(v variable) string {
	file := s.fileOf(v)
	if file == nil {
		return v.value
	}
	value := file.Get()
	if value != v.value {
		source := "${" + v.name + "}"
		s.conceal(source, replacement{value, source})
	}
	return value
}

// conceal registers the newest value of a text in the pipeline's file.
func (s *secretFiles) conceal(source string, r replacement) {
	s.mu.Lock()
	defer s.mu.Unlock()
	past := s.renewed[source]
	if len(past) > 0 && past[len(past)-1] == r {
		return
	}
	if s.renewed == nil {
		s.renewed = map[string][]replacement{}
	}
	s.renewed[source] = append(past[max(0, len(past)+1-keptRenewals):], r)
	var all redactor
	for _, values := range s.renewed {
		for _, r := range values {
			all.add(r.text, r.shown)
		}
	}
	s.hidden.Store(&all)
}

// extend returns h with the renewed values that occur in text. Two passes would show a part of a value that contains
// another. s may be nil.
func (s *secretFiles) extend(h redactor, text string) redactor {
	if s == nil || s.hidden.Load() == nil {
		return h
	}
	for _, r := range *s.hidden.Load() {
		if strings.Contains(text, r.text) {
			h = slices.Clone(h)
			h.add(r.text, r.shown)
		}
	}
	return h
}

// readSecret returns the text of a file, without a byte order mark and the line ends after it.
func readSecret(in *renew.Inputs, path string) (string, error) {
	text, err := in.File(path, maxFileBytes)
	value := strings.TrimRight(string(bom.Trim(text)), "\r\n")
	switch {
	case err != nil:
		return "", err
	case len(text) > maxFileBytes:
		return "", fmt.Errorf("%s is larger than %d bytes", path, maxFileBytes)
	case !utf8.Valid(text) || bytes.IndexByte(text, 0) >= 0:
		return "", fmt.Errorf("%s is not UTF-8; save it as that", path)
	case in.Renewal && value == "":
		return "", fmt.Errorf("%s is empty", path)
	}
	return value, nil
}
