//go:build unix

package cli

import (
	"os"
	"path/filepath"
	"testing"
)

// A link whose target was away for a moment counted as removed, and its pipeline stopped.
func TestADanglingLinkKeepsItsPipeline(t *testing.T) {
	t.Parallel()
	addr, dir, target := ownAddress(t), t.TempDir(), file(t, "a.yaml", adding("a", "a1", "sum(n)"))
	if err := os.Symlink(target, filepath.Join(dir, "a.yaml")); err != nil {
		t.Fatal(err)
	}
	s := supervise(t, dir, "", addr, "--listen", addr, "--data", t.TempDir(), "--keep-open")
	if err := os.Remove(target); err != nil {
		t.Fatal(err)
	}
	s.reload("0 removed, 1 refused")
	s.until(t, "which does not exist")
	s.produce("a-in", addOne)
	s.printed("a1 set,a,1")
	s.reload("1 removed", "a.yaml", "-")
}
