//go:build unix

package glob

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func enterTree(t testing.TB) {
	t.Chdir(t.TempDir())
	for name := range strings.FieldsSeq(`x .x a/x a/_b/x c/* c/- c/] c/[x] c/\ c/é` + " c/\xff") {
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, nil, 0o644)); err != nil {
			t.Skip(err) // some file systems refuse such names
		}
	}
	if err := errors.Join(os.Symlink("..", "a/up"), os.Symlink("a", "link"), os.Symlink("loop", "loop")); err != nil {
		t.Fatal(err)
	}
}

// Pipelines rely on the escapes, links and hidden names of filepath.Glob.
func TestPathsAgreeWithTheStandardLibrary(t *testing.T) {
	enterTree(t)
	for pattern := range strings.FieldsSeq(`x none a * ./*x */x */*/x a//* a/up/*/x ../*/x c/? c/\* c/\[* c/\\* \c/* c/[\]] c/[+\-a] c/[^é] c/[a-ü] x/* c/[`) {
		want, _ := filepath.Glob(pattern)
		if got := Paths(pattern); !slices.Equal(got, want) {
			t.Errorf("%s matches %q, want %q", pattern, got, want)
		}
	}
}

func TestPaths(t *testing.T) {
	enterTree(t)
	for pattern, want := range map[string]string{
		"**/x":      "a/_b/x a/x x",
		"link/**/x": "link/_b/x link/x",
		"l*/**/x":   "link/_b/x link/x",
		"[!a]*/x":   "link/x",
		"c/[x]":     "c/[x]",
	} {
		if got := strings.Join(Paths(pattern), " "); got != want {
			t.Errorf("%s matches %q, want %q", pattern, got, want)
		}
	}
}

func TestListEntersOnlyFoldersThatCanMatch(t *testing.T) {
	enterTree(t)
	for pattern, want := range map[string]string{"*": ".", "[a]/*": ". a", "a**": ". a a/_b", "a/**/y": "a a/_b"} {
		p, err := ParsePath(pattern)
		if err != nil {
			t.Fatal(err)
		}
		if _, dirs := p.List(); strings.Join(dirs, " ") != want {
			t.Errorf("%s lists %q, want %s", pattern, dirs, want)
		}
	}
}
