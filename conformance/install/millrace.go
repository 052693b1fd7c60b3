package install

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
)

// The program inherits the tests' environment, which must not lead it to the developer's own cluster.
func init() {
	os.Unsetenv("MILLRACE_BROKERS")
	os.Setenv("MILLRACE_PROFILE", "none")
}

// Millrace returns the path of the millrace program, built on the first call unless CONFORMANCE_MILLRACE
// names one. Remove deletes what was built.
var Millrace = sync.OnceValues(func() (string, error) {
	if path := os.Getenv("CONFORMANCE_MILLRACE"); path != "" {
		return path, nil
	}
	dir, err := os.MkdirTemp("", "millrace-conformance-")
	if err != nil {
		return "", err
	}
	built = dir
	return Build(dir)
})

// Build builds the millrace program into dir, with flags for `go build`, and returns its path.
func Build(dir string, flags ...string) (string, error) {
	root, err := moduleRoot()
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "millrace")
	build := exec.Command("go", slices.Concat([]string{"build", "-o", path}, flags, []string{"./cmd/millrace"})...)
	build.Dir = root
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build millrace: %w\n%s", err, out)
	}
	return path, nil
}

// built is the folder of the program; "" before it is built.
var built string

// Remove deletes what Millrace built. A package calls it in TestMain, after its tests.
func Remove() {
	if built != "" {
		_ = os.RemoveAll(built)
	}
}

// moduleRoot returns the folder of Millrace's own module: the one above this module's.
func moduleRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for filepath.Base(dir) != "conformance" {
		if filepath.Dir(dir) == dir {
			return "", fmt.Errorf("the tests do not run in the folder conformance")
		}
		dir = filepath.Dir(dir)
	}
	return filepath.Dir(dir), nil
}
