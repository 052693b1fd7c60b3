package millrace

import (
	"context"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/run/embedded"
	"github.com/millrace/millrace/internal/run/pipetest"
)

// Try gives rows to a pipeline of one source and one sink, lets event time run to its end, and returns what the sink has got:
// the rows of a stream, or the final rows of a table. The first row that fails is an error, unless the pipeline routes or drops it.
//
// It is for tests and examples. It opens no connector, keeps everything in memory, and returns the same every time.
func Try[Out, In any](yaml string, rows ...In) ([]Out, error) {
	g, err := dsl.Parse(unnamedFile, []byte(yaml), dsl.Catalog{ReadFile: dsl.ReadFile})
	if err != nil {
		return nil, err
	}
	return embedded.Try[Out](context.Background(), g, rows)
}

// RunTests runs the `tests:` of a pipeline file as `millrace test` does, and reports each failure to t, which is a *testing.T.
// A file without tests fails.
func RunTests(t interface {
	Helper()
	Context() context.Context
	Errorf(format string, args ...any)
}, path string) {
	t.Helper()
	g, err := dsl.Load(path, dsl.Catalog{})
	if err != nil {
		t.Errorf("%v", err)
		return
	}
	if len(g.Tests) == 0 {
		t.Errorf("%s has no tests", path)
	}
	for i := range g.Tests {
		test := &g.Tests[i]
		if report, err := pipetest.Run(t.Context(), g, test, pipetest.Options{}); err != nil {
			t.Errorf("%s: %v", test.Name, err)
		} else if !report.Passed() {
			t.Errorf("%s:\n%s", test.Name, g.Hide(report.String()))
		}
	}
}
