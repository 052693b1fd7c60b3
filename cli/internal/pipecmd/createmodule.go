package pipecmd

import (
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"

	"github.com/millrace/millrace/cli/internal/scaffold"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/text/shell"
	"github.com/millrace/millrace/internal/text/style"
)

// writeModule is create --go. It writes nothing if a file is in the way.
func (cr *creator) writeModule(out io.Writer) error {
	dir, err := filepath.Abs(cr.module)
	if err != nil {
		return err
	}
	clone, err := findClone(cr.clone, dir)
	if err != nil {
		return err
	}
	if sameFile(dir, clone.Dir) {
		return term.Usagef("%s is the clone itself; name a new folder", cr.module)
	}
	files := scaffold.Module(scaffold.Name(filepath.Base(dir)), clone)
	names := slices.Sorted(maps.Keys(files))
	for _, name := range names {
		if _, err := os.Lstat(filepath.Join(dir, name)); err == nil && !cr.force {
			return term.Usagef("%s already exists; replace it with --force, or choose another folder", filepath.Join(cr.module, name))
		}
	}
	for _, name := range names {
		if err := cr.writeFile(filepath.Join(dir, name), []byte(files[name])); err != nil {
			return err
		}
	}
	return style.Fprint(out, "wrote a module that builds against ", term.Printable(clone.Dir), "; its operator is in silent.go. Try it with\n\n  ",
		style.Bold(term.Printable("cd "+shell.Quote(cr.module)+" && go test && go run . run pipeline.yaml")), "\n")
}

// findClone returns the named clone. Without a name it looks above the module, the working directory, this
// program, and the source that it was built from, which a build with -trimpath does not know.
func findClone(named, module string) (scaffold.Clone, error) {
	if named != "" {
		clone, ok := readClone(named)
		if !ok {
			return clone, term.Usagef("--clone %s is no clone of Millrace: it needs the go.mod and go.sum of %s", named, scaffold.ModulePath)
		}
		return clone, nil
	}
	working, _ := os.Getwd()
	program, _ := os.Executable()
	_, source, _, _ := runtime.Caller(0)
	for _, path := range []string{module, working, program, filepath.FromSlash(source)} {
		for ; filepath.IsAbs(path) && path != filepath.Dir(path); path = filepath.Dir(path) {
			if clone, ok := readClone(path); ok {
				return clone, nil
			}
		}
	}
	return scaffold.Clone{}, term.Usagef("found no clone of Millrace for the module to build against; name one with --clone DIR")
}

func readClone(dir string) (clone scaffold.Clone, ok bool) {
	dir, errDir := filepath.Abs(dir)
	mod, errMod := os.ReadFile(filepath.Join(dir, "go.mod"))
	sum, errSum := os.ReadFile(filepath.Join(dir, "go.sum"))
	clone = scaffold.Clone{Dir: dir, GoMod: string(mod), GoSum: string(sum)}
	return clone, errors.Join(errDir, errMod, errSum) == nil && clone.IsMillrace()
}
