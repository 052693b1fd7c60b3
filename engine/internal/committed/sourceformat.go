package committed

import (
	"fmt"
	"io"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators/spec"
)

// State stays readable when a source's format or zone changes, but then mixes rows that were read in
// two ways. Epochs record how each state's rows were read, to show when a rebuild would help.

// SourceFormats returns a hash of the format of each source upstream of a keyed operator, by the
// stable names of both.
func (c *Epoch) SourceFormats(n *dsl.Node, rules dsl.Legacy) map[string]string {
	formats := map[string]string{}
	if plan.ReadsOnlyTables(n) { // it follows them
		return formats
	}
	for _, source := range plan.UpstreamOf(c.plan.Graph, []*dsl.Node{n}) {
		if source.Kind != dsl.Source {
			continue
		}
		formats[c.StableName(n)+" "+c.StableName(source)] = digest(func(w io.Writer) {
			fmt.Fprintf(w, "%q in %q\n", source.Format.Name, source.FormatZone(rules))
			describeConfig(w, source.Format.Config, func(v spec.Value) bool { return v.Type != spec.Zone })
		})
	}
	return formats
}

// FormatsOfState returns the sourceFormats that an operator's state was built with. The second
// release recorded none, and is taken to have run the same file.
func (c *Epoch) FormatsOfState(n *dsl.Node, last *Record) map[string]string {
	if last.Fingerprints == nil {
		as := c.StableName(n)
		return c.SourceFormats(n, dsl.Legacy{DebeziumUTC: last.Assumes(dsl.Operator, as, as)})
	}
	formats := c.SourceFormats(n, dsl.Legacy{})
	for id := range formats {
		if recorded := last.Fingerprints.Formats[id]; recorded != "" {
			formats[id] = recorded
		}
	}
	return formats
}
