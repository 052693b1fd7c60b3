// Package buildinfo finds Millrace's version in a program, which can be a custom binary.
package buildinfo

import (
	"cmp"
	"runtime/debug"
	"strings"
)

// module is the path under which a custom binary lists Millrace as a dependency.
const module = "github.com/millrace/millrace"

// Build identifies a program.
type Build struct {
	Version  string // of Millrace
	Revision string // of the main module
	Program  string // the main module, if Millrace is a dependency
}

// Of reads what the Go toolchain has recorded.
func Of(info *debug.BuildInfo) (b Build) {
	of := &info.Main
	if of.Path != module {
		b.Program = strings.TrimSpace(info.Main.Path + " " + info.Main.Version)
		for _, dep := range info.Deps {
			if dep.Path == module {
				of = dep
			}
		}
		if of.Replace != nil {
			of = of.Replace
		}
	}
	b.Version = cmp.Or(of.Version, "(devel)") // a local directory has no version
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			b.Revision = s.Value
		}
	}
	return b
}
