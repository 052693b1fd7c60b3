// Command separate is millrace with a slot for each postgres source, as in earlier releases. The tests on a
// real server start a pipeline with it.
package main

import (
	"os"

	"github.com/millrace/millrace/cli"
	"github.com/millrace/millrace/connectors"
)

func main() {
	spec, _ := connectors.Default.Source("postgres")
	plan := spec.Plan
	spec.Plan = func(in connectors.SourceInput) (*connectors.SourcePlan, error) {
		in.Separate = true
		return plan(in)
	}
	os.Exit(cli.Main(os.Args[1:]))
}
