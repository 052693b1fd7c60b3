package ask

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/query/infer"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/query/versioned"
	"github.com/millrace/millrace/internal/text/yamltext"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// A sink's topic also holds what earlier versions of its pipeline wrote. So a query reads it in three steps:
//
//  1. Each record is decoded as its version wrote it, and is null in the columns that it lacks; see package versioned.
//  2. Outdated records are left out, and a key's last record replaces the others.
//  3. The rows that are left get the sink's types; see lacking.go.
//
// Earlier releases recorded no versions, so a record that names its values may lack any of them.

// startOver is the remedy for rows that the last version would not have written.
const startOver = "if an earlier version of the pipeline wrote this, run it under a new name and with a new topic"

// findVersions sets t.versions to the earlier ones that have records from t.from to t.ends.
func (t *topicInput) findVersions(described *client.Topic) {
	begin := maps.Clone(t.from)
	for _, earlier := range t.sink.Versions {
		v, read := versioned.Version{Encoding: &earlier.Encoding, Until: map[int32]int64{}}, false
		for tp, end := range t.ends {
			until := min(earlier.Until.Offset(described, t.restored, tp.Partition), end)
			read = read || begin[tp] < until
			v.Until[tp.Partition], begin[tp] = until, max(begin[tp], until)
		}
		if read {
			t.versions = append(t.versions, v)
		}
	}
}

// loosened returns a copy of a sink's source in which the columns that loose chooses can be null.
func loosened(s *infer.Source, loose func(*infer.Column) bool) *infer.Source {
	with := *s
	with.Columns = slices.Clone(s.Columns)
	for i, c := range s.Columns {
		if loose(c) {
			with.Columns[i] = &infer.Column{Path: c.Path, Type: c.Type}
			with.Columns[i].Type.Nullable = true
		}
	}
	return &with
}

// mayLack reports whether a row of the sink can do without a column. A window without its key could count twice.
func (p *Plan) mayLack(c *infer.Column) bool {
	return p.sink().Table || !slices.Contains(p.sink().Key, c.Name())
}

// planVersions returns the versions in the query's range, with sources that read as much of s as they have.
func (p *Plan) planVersions(s *infer.Source) ([]versioned.Version, error) {
	versions := append(slices.Clone(p.topic.versions), versioned.Version{Encoding: &p.sink().Encoding})
	if p.topic.holds && len(versions) == 1 { // it lacks nothing, and is decoded already
		return versions, nil
	}
	for i := range versions {
		v := &versions[i]
		own, err := p.versionSource(v.Encoding, s)
		if err != nil {
			return nil, question.Invalid("schema", "%v", err)
		}
		g, err := dsl.ParseUpTo("the source", p.declaration(p.entry(own)), dsl.Catalog{Getenv: own.Getenv}, dsl.UpTo{
			From: p.name,
			Source: func(n *dsl.Node) error {
				if v.Until != nil || !p.env.Follow {
					n.Config.Values["end"] = spec.Value{Set: true, Text: "latest"}
				}
				return nil
			},
			Then: noSteps,
		})
		if err != nil {
			return nil, err
		}
		v.Source = p.sourceIn(g)
		for _, c := range s.Columns {
			if v.Index(c.Name(), c.Type) < 0 {
				v.Lacks = append(v.Lacks, c.Name())
			}
		}
	}
	return versions, nil
}

// versionSource returns the declaration of a version's records, with the sink's present types where those fit.
func (p *Plan) versionSource(e *outputs.Encoding, s *infer.Source) (*infer.Source, error) {
	written := e.Schema()
	var types []columnar.Column
	for _, c := range p.sink().Schema().Columns {
		if i := written.Index(c.Name); i >= 0 && e.Widens(written.Columns[i].Type, c.Type) {
			c.Type.Nullable = written.Columns[i].Type.Nullable
			types = append(types, c)
		}
	}
	for _, c := range p.settings.Types {
		if e.Format == "json" || written.Index(c.Name) >= 0 {
			types = append(types, c)
		}
	}
	own, err := infer.Declared(s.Topic, e.Format, e.Options, written).WithTypes(types)
	if err != nil {
		return nil, err
	}
	own.Time, own.Key = nil, s.Key
	own.Record = s.Record
	return loosened(own, func(c *infer.Column) bool { return e.ByName() && c.Type.Kind != columnar.JSON && p.mayLack(c) }), nil // JSON's null is a value
}

// declaration returns a pipeline that has only sources, each a result of entry.
func (p *Plan) declaration(entries ...string) []byte {
	text := fmt.Appendf(nil, "pipeline: query\nzone: %s\n", yamltext.Scalar(p.Zone()))
	if len(entries) == 0 {
		return text
	}
	return fmt.Append(text, "sources:\n", strings.Join(entries, ""))
}

// entry declares s under the name of the plan's source.
func (p *Plan) entry(s *infer.Source) string {
	return "  " + yamltext.Key(p.name) + ":\n" + yamltext.Indent(s.YAML(), 4)
}

// sourceIn returns the plan's source in a graph that has it.
func (p *Plan) sourceIn(g *dsl.Graph) *connectors.SourcePlan {
	return g.Nodes[slices.IndexFunc(g.Nodes, func(n *dsl.Node) bool { return n.Kind == dsl.Source && n.Name == p.name })].Source
}
