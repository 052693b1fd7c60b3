package committed

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators/spec"
)

// State stays readable when an upstream filter changes, but open windows then mix rows of both
// versions. Epochs record a hash of the upstream expressions to show when a rebuild would help.

// UpstreamHash returns a hash of the expressions upstream of a keyed operator.
func UpstreamHash(g *dsl.Graph, n *dsl.Node) string {
	return HashExpressions(slices.DeleteFunc(plan.UpstreamOf(g, []*dsl.Node{n}), func(upstream *dsl.Node) bool {
		return upstream == n || upstream.Kind != dsl.Operator
	}))
}

// HashExpressions returns a hash of the operators' expressions that ignores their order.
func HashExpressions(operators []*dsl.Node) string {
	var texts []string
	for _, n := range operators {
		for _, note := range n.Op.Notes {
			texts = append(texts, n.Verb+" "+encodeNote(note)+"\n")
		}
	}
	slices.Sort(texts)
	return digest(func(w io.Writer) { io.WriteString(w, strings.Join(texts, "")) })
}

// loadUpstreamHashes restores the recorded hashes. A missing one defaults to the current hash.
func (fp *Fingerprinter) loadUpstreamHashes(log *Recorded) {
	fp.upstreamHashes = map[string]string{}
	for _, f := range fp.plan.Stages {
		as := fp.names.Of(f.Head)
		if fp.upstreamHashes[as] = log.Epoch.UpstreamHashes[as]; fp.upstreamHashes[as] == "" {
			fp.upstreamHashes[as] = UpstreamHash(fp.plan.Graph, f.Head)
		}
		if made, mixed := MadeWith(fp.upstreamHashes[as]); !mixed && fp.isEdited(f.Head, made, &log.Epoch) {
			fp.upstreamHashes[as] += mixedSuffix
		}
	}
}

// mixedSuffix follows the recorded hash of state that has run with an edited pipeline file. Without it, the state would
// look correct again once the edit is undone.
const mixedSuffix = " and others"

// MadeWith returns the UpstreamHash that a state was built with, and whether it has run with an edit since.
func MadeWith(recorded string) (hash string, mixed bool) {
	return strings.CutSuffix(recorded, mixedSuffix)
}

// isEdited reports whether an operator gets or treats rows in another way than when its state was built.
func (fp *Fingerprinter) isEdited(n *dsl.Node, made string, last *Record) bool {
	if plan.ReadsOnlyTables(n) || last.Fingerprints == nil {
		return false
	}
	own := fp.Next.Expressions[fp.names.Of(n)]
	return made != UpstreamHash(fp.plan.Graph, n) || own != "" && own != OwnExpressions(fp.plan, n) && !fp.LayoutChanged(n) ||
		!maps.Equal(fp.FormatsOfState(n, last), fp.SourceFormats(n))
}

// State stays readable when a source's format or zone changes, but then mixes rows that were read in
// two ways. Epochs record how each state's rows were read, to show when a rebuild would help.

// SourceFormats returns a hash of the format of each source upstream of a keyed operator, by the
// stable names of both.
func (fp *Fingerprinter) SourceFormats(n *dsl.Node) map[string]string {
	formats := map[string]string{}
	if plan.ReadsOnlyTables(n) { // its state follows the tables that it reads
		return formats
	}
	for _, source := range plan.UpstreamOf(fp.plan.Graph, []*dsl.Node{n}) {
		if source.Kind != dsl.Source {
			continue
		}
		formats[fp.names.Of(n)+" "+fp.names.Of(source)] = FormatHash(source)
	}
	return formats
}

// FormatHash returns a hash of how a source's data becomes rows. It also covers the source's settings in moreOptions.
func FormatHash(source *dsl.Node, moreOptions ...string) string {
	return digest(func(w io.Writer) { describeFormat(w, source, moreOptions...) })
}

func describeFormat(w io.Writer, source *dsl.Node, moreOptions ...string) {
	fmt.Fprintf(w, "%q in %q\n", source.Format.Name, source.FormatZone())
	describeConfig(w, source.Format.Config, func(v spec.Value) bool { return v.Type != spec.Zone })
	describeConfig(w, rowOptions(source, moreOptions), nil)
}

// rowOptions returns the settings of a source that decide its rows as the settings of its format do.
func rowOptions(source *dsl.Node, more []string) spec.Config {
	options := spec.Config{Values: map[string]spec.Value{}}
	for _, name := range slices.Concat(source.Source.RowOptions, more) {
		options.Values[name] = source.Config.Values[name]
	}
	return options
}

// FormatsOfState returns the SourceFormats that an operator's state was built with.
func (fp *Fingerprinter) FormatsOfState(n *dsl.Node, last *Record) map[string]string {
	formats := fp.SourceFormats(n)
	if last.Fingerprints == nil { // the pipeline has never run
		return formats
	}
	for _, source := range plan.UpstreamOf(fp.plan.Graph, []*dsl.Node{n}) {
		id := fp.names.Of(n) + " " + fp.names.Of(source)
		if recorded := last.Fingerprints.Formats[id]; source.Kind == dsl.Source && formats[id] != "" && recorded != "" {
			formats[id] = recorded
		}
	}
	return formats
}
