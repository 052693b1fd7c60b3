// Package arch checks the repository's structure in a test: the direction of imports, where heavy
// modules are used, the length of files, and one statement on a line. The rules are the tables in layers.go.
package arch

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Check reads every Go file of a repository and returns what breaks the rules,
// sorted. It needs no build: files are only parsed.
//
//  1. A package imports only packages of this module on lower layers, so there is no cycle.
//  2. Every package with Go files has a layer.
//  3. Nobody imports the standard library's log.
//  4. Only their Importers use restricted modules.
//  5. A file is not longer than its limit.
//  6. A package has a comment that begins "Package x", or "Command x" for a main.
//  7. No file puts work off with a TODO or a FIXME.
//  8. An if or a switch holds only a statement that it tests, and no assignment has more than two values.
//  9. The engine asserts no value to an interface of its own, except an error.
//
// Test files may import anything but the standard log: they wire packages together
// to see them work. Rules 8 and 9 do not apply to them.
func Check(repository fs.FS) ([]string, error) {
	c := checker{packages: map[string]*pkg{}}
	err := fs.WalkDir(repository, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			return c.enter(repository, name)
		}
		if !strings.HasSuffix(name, ".go") {
			return nil
		}
		text, err := fs.ReadFile(repository, name)
		if err != nil {
			return err
		}
		return c.file(name, text)
	})
	if err != nil {
		return nil, err
	}
	c.comments()
	c.checkAssertions()
	slices.Sort(c.faults)
	return c.faults, nil
}

type checker struct {
	packages map[string]*pkg // by directory
	engine   assertions
	faults   []string
}

// pkg is what is remembered of a package until all its files are read.
type pkg struct {
	name      string
	commented bool
}

func (c *checker) faultf(format string, args ...any) {
	c.faults = append(c.faults, fmt.Sprintf(format, args...))
}

// enter skips what is not part of the module.
func (c *checker) enter(repository fs.FS, name string) error {
	base := path.Base(name)
	if name == "." {
		return nil
	}
	if base == "testdata" || base == "vendor" || strings.HasPrefix(base, ".") || strings.HasPrefix(base, "_") {
		return fs.SkipDir
	}
	if _, err := fs.Stat(repository, path.Join(name, "go.mod")); err == nil {
		return fs.SkipDir // a module of its own
	}
	return nil
}

func (c *checker) file(name string, text []byte) error {
	dir, test := path.Dir(name), strings.HasSuffix(name, "_test.go")
	mode := parser.ParseComments | parser.SkipObjectResolution
	if test {
		mode |= parser.ImportsOnly
	}
	positions := token.NewFileSet()
	f, err := parser.ParseFile(positions, name, text, mode)
	if err != nil {
		return fmt.Errorf("arch: %w", err)
	}
	c.length(name, text, test)
	for _, spec := range f.Imports {
		imported, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			return fmt.Errorf("arch: %s: %w", name, err)
		}
		c.imports(name, dir, imported, test)
	}
	for _, word := range []string{"TODO", "FIXME"} {
		if bytes.Contains(text, []byte("// "+word)) {
			c.faultf("%s: puts work off with %s; do it or file an issue", name, word)
		}
	}
	if test {
		return nil
	}
	c.statements(f, source{positions.File(f.Pos()), text})
	if (Placement{Path: "engine/..."}).holds(dir) {
		c.engine.add(f, positions)
	}
	p := c.packages[dir]
	if p == nil {
		p = &pkg{name: f.Name.Name}
		c.packages[dir] = p
		if _, known := placementOf(dir); !known {
			c.faultf("%s: no layer for this package; add it to internal/testkit/arch/layers.go", dir)
		}
	}
	p.commented = p.commented || describes(f)
	return nil
}

// describes reports whether a file has the package's comment.
func describes(f *ast.File) bool {
	first := "Package " + f.Name.Name + " "
	if f.Name.Name == "main" {
		first = "Command "
	}
	return f.Doc != nil && strings.HasPrefix(f.Doc.Text(), first)
}

func (c *checker) comments() {
	for dir, p := range c.packages {
		if !p.commented {
			c.faultf("%s: package %s has no comment that says what it is", dir, p.name)
		}
	}
}

func (c *checker) length(name string, text []byte, test bool) {
	limit := maxLines
	if test {
		limit = maxTestLines
	}
	if n := bytes.Count(text, []byte("\n")); n > limit {
		c.faultf("%s: has %d lines, more than %d; divide it by concept", name, n, limit)
	}
}

// imports checks one import.
func (c *checker) imports(name, dir, imported string, test bool) {
	if imported == "log" {
		c.faultf("%s: imports the standard library's log; use log/slog", name)
		return
	}
	if test {
		return
	}
	c.restricted(name, dir, imported)
	target, ours := strings.CutPrefix(imported, module+"/")
	if !ours || target == dir {
		return
	}
	from, _ := placementOf(dir)
	to, known := placementOf(target)
	if known && to.Layer >= from.Layer {
		c.faultf("%s: %s imports %s, which does not stand below it", name, dir, target)
	}
}

// restricted checks an import of a restricted module.
func (c *checker) restricted(name, dir, imported string) {
	for restricted, importers := range Importers {
		if imported != restricted && (!strings.HasPrefix(imported, restricted+"/") || strings.HasPrefix(restricted, module)) {
			continue
		}
		if !slices.ContainsFunc(slices.Concat(importers, free), func(p string) bool { return Placement{Path: p}.holds(dir) }) {
			c.faultf("%s: %s imports %s, which belongs to %s", name, dir, restricted, belongs(importers))
		}
	}
}

func belongs(importers []string) string {
	if len(importers) == 0 {
		return "tests"
	}
	return strings.Join(importers, ", ")
}

// placementOf returns the placement of a directory, preferring an exact match.
func placementOf(dir string) (Placement, bool) {
	for _, exact := range []bool{true, false} {
		for _, r := range Layers {
			if exact && r.Path == dir || !exact && r.holds(dir) {
				return r, true
			}
		}
	}
	return Placement{}, false
}

// holds reports whether a directory matches the path.
func (r Placement) holds(dir string) bool {
	if all, ok := strings.CutSuffix(r.Path, "/..."); ok {
		return dir == all || strings.HasPrefix(dir, all+"/")
	}
	if parent, ok := strings.CutSuffix(r.Path, "/*"); ok {
		return path.Dir(dir) == parent
	}
	return r.Path == dir
}
