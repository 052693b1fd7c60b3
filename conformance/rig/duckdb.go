//go:build unix

package rig

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/install"
)

// DuckDB runs SQL statements on an empty database. They name files relative to dir.
func DuckDB(t testing.TB, dir, sql string) error {
	t.Helper()
	const program = `import duckdb, sys
duckdb.connect(config={"autoinstall_known_extensions": False, "autoload_known_extensions": False}).execute(sys.stdin.read())`
	cmd := exec.CommandContext(t.Context(), install.Python(t), "-c", program)
	cmd.Dir, cmd.Stdin = dir, strings.NewReader(sql)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("DuckDB: %w\n%s", err, out)
	}
	return nil
}
