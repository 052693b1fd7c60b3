package infer

import (
	"maps"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/millrace/millrace/operators/columnar"
)

// folders has the names of folders such as day=2026-01-31 above the files.
type folders struct {
	names  []string
	common []string // those that every file has
	seen   bool     // some file was added
}

// WithFolders returns s with a column for each wanted name of a folder, unless the rows have such a column.
// The source fills it.
func (s *Source) WithFolders(wanted func(name string) bool) *Source {
	if !s.HasNotations() {
		return s
	}
	with := *s
	with.Columns, with.options = slices.Clone(s.Columns), maps.Clone(s.options)
	for _, name := range s.sample.folders.names {
		if s.hasMember(name) || !wanted(name) {
			continue
		}
		with.Columns = append(with.Columns, &Column{Path: []string{name}, Type: columnar.Type{Kind: columnar.String, Nullable: true}})
		if s.Format == "csv" && !slices.Contains(s.sample.folders.common, name) {
			with.allowMissing()
		}
	}
	return &with
}

// allowMissing lets a file of CSV lack a folder's column, which is among the last.
func (s *Source) allowMissing() {
	if s.options["header"] == "false" {
		s.options["null_padding"] = "true"
	} else {
		s.options["missing_columns"] = "true"
	}
}

// addFolders records the names that the folders of a file give.
func (in *sample) addFolders(path string) {
	f := &in.folders
	var own []string
	for folder := range strings.SplitSeq(filepath.ToSlash(filepath.Dir(path)), "/") {
		name, _, ok := strings.Cut(folder, "=")
		if plain, err := url.PathUnescape(name); err == nil {
			name = plain
		}
		if !ok || name == "" || strings.ContainsAny(name, "*?[.") {
			continue
		}
		own = append(own, name)
		if !slices.Contains(f.names, name) {
			f.names = append(f.names, name)
		}
	}
	f.common = slices.DeleteFunc(own, func(name string) bool { return f.seen && !slices.Contains(f.common, name) })
	f.seen = true
}
