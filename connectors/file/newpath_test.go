package file

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/connectortest"
)

// TestSinkGetsAnotherPath: the old file gets the rows that had committed before a crash, and the
// new one all later rows.
func TestSinkGetsAnotherPath(t *testing.T) {
	old := filepath.Join(t.TempDir(), "old.csv")
	r := &sinkRuns{t: t, path: old}
	r.start()
	r.epoch(1)
	r.handle = r.prepare(2)
	r.path = filepath.Join(filepath.Dir(old), "new.csv")
	r.start()
	r.start()
	r.epoch(3)
	r.want("n\n3\n")
	if got, err := os.ReadFile(old); string(got) != "n\n1\n2\n" {
		t.Errorf("the old file holds %q, %v", got, err)
	}
}

func TestSinkInAnotherDirectory(t *testing.T) {
	r := &sinkRuns{t: t, path: filepath.Join(t.TempDir(), "out.csv")}
	r.start()
	r.epoch(1)
	plan, err := sinkSpec.Plan(connectors.SinkInput{Name: "out", Config: config("out.csv", false, 0), Format: format("csv"), Schema: connectortest.NumberSchema()})
	if err != nil {
		t.Fatal(err)
	}
	s, err := plan.Staged(connectors.Env{Pipeline: "p", Node: "out", Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Recover(t.Context(), r.handle); err == nil || !strings.Contains(err.Error(), "in the same directory as before") {
		t.Errorf("recovered with %v, want a refusal", err)
	}
}
