package scaffold

import (
	"embed"
	"fmt"
	"io/fs"
	"regexp"
	"strconv"
	"strings"
)

// ModulePath is Millrace's own.
const ModulePath = "github.com/millrace/millrace"

// starter is a package of this module, so that its tests run with all others.
//
//go:embed starter
var starter embed.FS

var (
	moduleLine  = regexp.MustCompile(`(?m)^module ` + regexp.QuoteMeta(ModulePath) + `\s*$`)
	goLine      = regexp.MustCompile(`(?m)^go \S+`)
	requirement = regexp.MustCompile(`(?m)^(?:\t|require )(\S+ v\S+)`)
)

// Clone is a copy of Millrace's source.
type Clone struct {
	Dir          string // absolute
	GoMod, GoSum string
}

// IsMillrace reports whether the clone's go.mod is that of Millrace.
func (c Clone) IsMillrace() bool { return moduleLine.MatchString(c.GoMod) }

// Module returns the files of a Go module with an operator, a pipeline, a test and a Dockerfile, by name. It has all requirements and
// checksums of the clone, so it builds wherever that does, without a download.
func Module(name string, clone Clone) map[string]string {
	files := map[string]string{"go.mod": goMod(name, clone), "go.sum": clone.GoSum}
	entries, _ := fs.ReadDir(starter, "starter") // reading embedded files cannot fail
	for _, e := range entries {
		text, _ := fs.ReadFile(starter, "starter/"+e.Name())
		files[e.Name()] = strings.ReplaceAll(string(text), " starter", " "+name)
	}
	return files
}

func goMod(name string, clone Clone) string {
	var b strings.Builder
	fmt.Fprintf(&b, "module example.com/%s\n\n%s\n\nrequire %s v0.0.0\n\n", name, goLine.FindString(clone.GoMod), ModulePath)
	fmt.Fprintf(&b, "replace %s => %s\n\nrequire (\n", ModulePath, strconv.Quote(clone.Dir))
	for _, m := range requirement.FindAllStringSubmatch(clone.GoMod, -1) {
		fmt.Fprintf(&b, "\t%s // indirect\n", m[1])
	}
	return b.String() + ")\n"
}
