package cli

import (
	"runtime/debug"
	"testing"
)

// TestVersionInAnotherProgram: a program around cli.Main said "millrace (devel)" of any
// Millrace, and meant itself.
func TestVersionInAnotherProgram(t *testing.T) {
	t.Parallel()
	ours := debug.Module{Path: module, Version: "v1.2.3"}
	local := debug.Module{Path: module, Version: "v0.0.0", Replace: &debug.Module{Path: "../millrace"}}
	mine := debug.Module{Path: "example.com/mine", Version: "(devel)"}
	for _, c := range []struct {
		info             debug.BuildInfo
		version, program string
	}{
		{debug.BuildInfo{Main: ours}, "v1.2.3", ""},
		{debug.BuildInfo{Main: mine, Deps: []*debug.Module{{Path: "x", Version: "v9"}, &ours}}, "v1.2.3", "example.com/mine (devel)"},
		{debug.BuildInfo{Main: mine, Deps: []*debug.Module{&local}}, "(devel)", "example.com/mine (devel)"},
	} {
		var v versionInfo
		if v.read(&c.info); v.Version != c.version || v.Program != c.program {
			t.Errorf("%+v is version %q in %q", c.info.Main, v.Version, v.Program)
		}
	}
}
