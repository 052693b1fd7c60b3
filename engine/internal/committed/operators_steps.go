package committed

import (
	"fmt"
	"io"

	"github.com/millrace/millrace/dsl"
)

// Unfinished describes an operator that has emitted only a part of the results that its inputs have released, because
// they were too many for one commit. Each further epoch emits another part, called a step. No row may be read, and the
// pipeline must not change, before the last step.
type Unfinished struct {
	Watermark int64 `json:"watermark"`
	Tables    int64 `json:"tables"`           // the watermark of its table changes
	Loaded    bool  `json:"loaded,omitempty"` // the operator is a lookup whose table was loaded
	// Settings is a hash of its configuration, which decides what a watermark releases.
	Settings string `json:"settings"`
}

// Settings returns Unfinished.Settings for an operator.
func Settings(n *dsl.Node) string {
	return digest(func(w io.Writer) {
		fmt.Fprintf(w, "verb %q\n", n.Verb)
		describeConfig(w, n.Config, nil)
	})
}

// AddSteps records what the epoch leaves to do: the steps of operators, or the rest of an end-of-input flush. Without
// this call, the epoch repeats what the last epoch has recorded.
func (o *Outcome) AddSteps(operators map[*dsl.Node]Unfinished, endFlush bool) {
	o.operators.Unfinished, o.operators.EndFlush = map[string]Unfinished{}, endFlush
	for n, u := range operators {
		u.Settings = Settings(n)
		o.operators.Unfinished[o.last.Names.Of(n)] = u
	}
}
