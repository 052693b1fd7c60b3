package committed

import (
	"fmt"
	"io"

	"github.com/millrace/millrace/dsl"
)

// Unfinished is an operator that has steps left: it has emitted only a part of the results that its
// inputs have released. No row may be read, and the pipeline must not change, before the rest is out.
type Unfinished struct {
	Watermark int64 `json:"watermark"`
	Tables    int64 `json:"tables"`           // the watermark of its table changes
	Loaded    bool  `json:"loaded,omitempty"` // it is a lookup whose table was loaded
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

// AddSteps records what the epoch leaves to do: the steps of operators, or the rest of an end-of-input flush.
// Without it, that stays as it was.
func (o *Outcome) AddSteps(operators map[*dsl.Node]Unfinished, endFlush bool) {
	o.Unfinished, o.EndFlush = map[string]Unfinished{}, endFlush
	for n, u := range operators {
		u.Settings = Settings(n)
		o.Unfinished[o.last.StableName(n)] = u
	}
}

// loadSteps restores what the last epoch has left to do, without the operators whose state is dropped.
func (c *Epoch) loadSteps(log *Recorded) {
	c.Unfinished, c.EndFlush = owned(log.Epoch.Unfinished, c.Names, dsl.Operator), log.Epoch.EndFlush && c.plan.Graph.Bounded()
}
