package main

import (
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// TestBackup is TestRun for the scenarios that wait for backups.
func TestBackup(t *testing.T) {
	testseed.Long(t)
	t.Parallel()
	if rep := runAll(t, backupScenarios); len(rep.Figures) != 10 || rep.Figures[9].Value != 0 {
		t.Errorf("want 10 figures, and no bytes besides an idle node's manifest: %v", rep.Figures)
	}
}
