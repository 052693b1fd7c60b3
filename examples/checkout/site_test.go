package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testprogram"
)

// program is the name under which the test binary is the service.
const program = "./checkout"

func TestMain(m *testing.M) {
	if os.Args[0] == program {
		main()
	}
	m.Run()
}

// site runs the service's commands as processes, in a directory and on a port of their own.
type site struct{ *testprogram.Site }

// newSite copies the pipeline with another time for an order to be paid in.
func newSite(t *testing.T, within string) *site {
	s := &site{testprogram.New(t, program)}
	pipeline := strings.Replace(s.Read("pipeline.yaml"), "within: 30s", "within: "+within, 1)
	s.Must(os.WriteFile(filepath.Join(s.Dir, "pipeline.yaml"), []byte(pipeline), 0o600))
	return s
}
