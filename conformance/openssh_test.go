package conformance

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/install"
)

// TestSSHBruteforceOnARealLog compares every row of the example with an answer that another
// program computed. The log is not ours to copy, so it lies beside the repository.
func TestSSHBruteforceOnARealLog(t *testing.T) {
	const dir = "../../shared/data/openssh/"
	expected, err := os.ReadFile(dir + "expected-5m.csv")
	if err != nil {
		t.Skipf("the real log is not here: %v", err)
	}
	program, err := install.Millrace()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), program, "run", "../examples/ssh-bruteforce/pipeline.yaml", "--listen", "none", "--admin-listen", "none")
	cmd.Env = append(os.Environ(), "AUTH_LOG="+dir+"OpenSSH_2k.log", "YEAR=2024", "TMPDIR="+t.TempDir())
	cmd.Stderr = t.Output()
	printed, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for line := range strings.Lines(string(printed)) {
		row := strings.Join(strings.Fields(line), ",")
		if row != "" && (got == nil || row != got[0]) { // the heading can repeat
			got = append(got, row)
		}
	}
	want := strings.Fields(string(expected))
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("printed\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
