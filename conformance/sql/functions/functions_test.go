//go:build unix

// Package functions checks the expected values of SQL's functions, in internal/sql/translate/scripts/testdata, against PostgreSQL.
package functions

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
)

func TestScriptsHavePostgresValues(t *testing.T) {
	db := rig.StartPostgres(t, rig.PostgresVersions[0])
	out, err := exec.CommandContext(t.Context(), "go", "test", "-C", "../../..", "./internal/sql/translate/...", "-count=1", "-run", "TestScripts|TestNoNameOfPostgres",
		"-postgres", db.URL(), "-psql", filepath.Join(db.Bin, "psql")).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
