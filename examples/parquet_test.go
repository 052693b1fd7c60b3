package examples

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// TestClicksToParquet runs both commands of the example's README in a copy of its folder.
func TestClicksToParquet(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	const example = "clicks-to-parquet"
	shown, dir, quiet := blocks(t, example+"/README.md", ""), t.TempDir(), []string{"--listen", "none", "--admin-listen", "none"}
	if err := os.CopyFS(dir, os.DirFS(example)); err != nil {
		t.Fatal(err)
	}
	_ = os.RemoveAll(filepath.Join(dir, "lake")) // of a developer's own run
	self, _ := os.Executable()
	cmd := exec.CommandContext(t.Context(), self, append(strings.Fields(shown[0][1])[1:], quiet...)...)
	var said transcript
	cmd.Args[0], cmd.Dir, cmd.Stderr = "millrace", dir, &said
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	_, want := tableRows(strings.Join(shown[2], "\n"))
	testwait.For(t, func() error {
		var printed string
		if last, _ := filepath.Glob(filepath.Join(dir, "lake", "day=2026-03-03", "*.parquet")); last != nil {
			printed, _ = millraceIn(t, dir, append(strings.Fields(shown[1][0])[1:], quiet...)...)
		}
		if _, rows := tableRows(printed); !slices.Equal(rows, want) {
			return fmt.Errorf("the files hold\n%s\nand the pipeline said\n%s", printed, &said)
		}
		return nil
	})
	_ = cmd.Process.Signal(os.Interrupt)
	if err := cmd.Wait(); err != nil {
		t.Errorf("the pipeline ended with %v\n%s", err, &said)
	}
}
