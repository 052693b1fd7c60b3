// Package outputs is the record in which a pipeline describes its topic sinks and its charts. With it, queries and
// dashboards need only the log: neither the pipeline's file nor a worker. The package also finds where those sinks end
// at one commit, and the states of the tables that they copy.
package outputs

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/internal/query/lineage"
	"github.com/millrace/millrace/operators/spec"
)

// Key is the record's key in the status topic.
const Key = "outputs"

// maxBytes keeps the record well within a broker's default limit.
const maxBytes = 512 << 10

var (
	// readOptions are the options of formats that a reader must share with the writer. None names a file or a server.
	readOptions = []string{"delimiter", "message", "time_format", "zone"}
	// writeOptions do not concern a reader.
	writeOptions = []string{"compression", "formulas", "header", "subject", "version"}
)

// manyTables stands for the source of a copied database, and is the name of no component.
const manyTables = ".tables"

// forwardsRecords begins the Unreadable of a sink that forwards, in the records of all releases.
const forwardsRecords = "it forwards records"

// Outputs is the record's value.
type Outputs struct {
	Pipeline string      `json:"-"`
	Zone     string      `json:"zone"`
	Sinks    []Sink      `json:"sinks"`
	Charts   []dsl.Chart `json:"charts"`
	// Copies lists the sinks that write each table of a database to a topic.
	Copies []Copy `json:"copies,omitempty"`
	// Families holds the prefixes of the sinks whose rows choose their topics, and FormerTopics the topics whose sinks
	// an edit has removed. Both cover all versions of the pipeline, since the rows stay.
	Families     []string `json:"families,omitempty"`
	FormerTopics []string `json:"former_topics,omitempty"`
	// Receivers holds the ReceiverOf each such sink, likewise of all versions.
	Receivers []string `json:"receivers,omitempty"`
	// Others maps each remaining component to what a topic sink for its rows would have in `from`, or to manyTables.
	Others map[string]string `json:"others,omitempty"`
	// Shared is set if several workers can share the pipeline. Each commits its own transaction.
	Shared bool `json:"shared,omitzero"`

	outdated map[string]span       // by topic: where Read has seen its Outdated records
	late     map[string][]lateLoss // by key in the status topic
}

// Sink is a sink that writes one topic.
type Sink struct {
	Name  string `json:"name"`
	Topic string `json:"topic"`
	Encoding
	// Table is set if the last record of each record key is its row, or a tombstone.
	Table bool `json:"table,omitzero"`
	dsl.Results
	// Lineage describes the columns that are estimates, totals or the bounds of windows.
	Lineage lineage.Columns `json:"lineage,omitempty"`
	// Bounded is set if the input ends, and the sink then gets the open windows too.
	Bounded bool `json:"bounded,omitzero"`
	// Tagged is set if any provisional records have a header, and Outdated records name those that no longer count.
	Tagged bool `json:"tagged,omitzero"`
	// Untagged, if not nil, is the end of the provisional records for which that does not hold.
	Untagged *Mark `json:"untagged,omitempty"`
	// Corrected is dsl.Node.TakesCorrections. A rebuild writes all such windows again, and a drop leaves a loss. So the
	// records of other shapes need no mention.
	Corrected bool `json:"corrected,omitzero"`
	// WindowGrid is the Grid of the aggregate that has formed its windows. Grid itself can be that of a later top.
	WindowGrid string `json:"window_grid,omitempty"`
	// Since is where the records begin that fit this description; nil if all do.
	Since *Mark `json:"since,omitempty"`
	// Former describes the last records before Since, oldest first; see Fitting.
	Former []FormerShape `json:"former,omitempty"`
	// Rewinds are those of its topic.
	Rewinds []Mark `json:"rewinds,omitempty"`
	// Versions lists the earlier encodings of its records, oldest first.
	Versions []Version `json:"versions,omitempty"`
	// Refreshed is where the table was last written whole; nil if that was at the topic's beginning.
	Refreshed *Mark `json:"refreshed,omitempty"`
	// Losses are those of the operators that feed it.
	Losses []SinkLoss `json:"losses,omitempty"`
	// Unreadable says why the log alone does not give the rows back.
	Unreadable string `json:"unreadable,omitempty"`
}

// Forwards reports whether the sink forwards the records of other topics.
func (s *Sink) Forwards() bool { return strings.HasPrefix(s.Unreadable, forwardsRecords) }

// Copy is a sink that writes a topic for each table. Those come and go, so only the log can list them.
type Copy struct {
	Name   string                  `json:"name"`
	Topics connector.TopicTemplate `json:"topics"`
}

// None returns the outputs of a pipeline that has none.
func None(pipeline string) *Outputs {
	return &Outputs{Pipeline: pipeline, Zone: "UTC", Sinks: []Sink{}, Charts: []dsl.Chart{}, Others: map[string]string{}}
}

// Of describes a pipeline.
func Of(g *dsl.Graph) *Outputs {
	o := None(g.Name)
	o.Zone, o.Charts = g.Zone.String(), append(o.Charts, g.Charts...)
	o.Shared = g.Options.Workers > 1
	columns := lineage.OfPipeline(g)
	for _, n := range g.Nodes {
		switch {
		case n.Kind == dsl.Sink && n.Sink.Topic != "":
			o.Sinks = append(o.Sinks, sinkOf(g, n, columns[n]))
		case dbcopy.OriginOf(n.Source) != nil, n.Kind == dsl.Sink && dbcopy.WritesTables(n.Sink):
			o.Others[n.Name] = manyTables
			if n.Kind == dsl.Sink && n.Verb == "topic" {
				o.Copies = append(o.Copies, Copy{n.Name, connector.TopicTemplate(n.Sink.Target)})
			}
		case n.Kind == dsl.Sink:
			o.Others[n.Name] = cmp.Or(g.Results(n).From, "[...]")
			if n.Sink.TopicPrefix != "" {
				o.Families = append(o.Families, n.Sink.TopicPrefix)
			}
			if receiver := ReceiverOf(n); receiver != "" {
				o.Receivers = append(o.Receivers, receiver)
			}
		case !strings.Contains(n.Name, "."): // the others are not in the file
			o.Others[n.Name] = n.Name
		}
	}
	return o
}

// Resumable adapts the description to a run that a later one can continue. Its streams get no open windows.
func (o *Outputs) Resumable() {
	for i := range o.Sinks {
		o.Sinks[i].Bounded = o.Sinks[i].Bounded && o.Sinks[i].Table
	}
}

func sinkOf(g *dsl.Graph, n *dsl.Node, columns lineage.Columns) Sink {
	s := Sink{Name: n.Name, Topic: n.Sink.Topic, Table: n.Table != nil, Results: g.Results(n), Lineage: columns, Bounded: g.Bounded(), Tagged: n.Table == nil}
	s.Format, s.Options = n.Format.Name, map[string]string{}
	if w := n.Dating.Windows; len(w) == 1 {
		s.WindowGrid = w[0].Op.Timing.Grid
	}
	for _, c := range n.Schema.Columns {
		s.Columns = append(s.Columns, columnOf(c))
	}
	s.Definitions = definitionsOf(g, n)
	for _, name := range slices.Sorted(maps.Keys(n.Format.Config.Values)) {
		switch v := n.Format.Config.Values[name]; {
		case v.Type == spec.Zone && name == "zone": // also the default, which a query's zone must not replace
			s.Options[name] = v.Zone.String()
		case !v.Set || slices.Contains(writeOptions, name):
		case v.Secret || !slices.Contains(readOptions, name):
			s.Unreadable = "its format has the option " + name
		default:
			s.Options[name] = v.Text
		}
	}
	if s.Format == "" || s.Format == "lines" && len(s.Columns) > 1 {
		s.Unreadable = "the values of its records do not have all its columns"
	}
	s.Corrected = n.TakesCorrections
	if n.Forwards != nil {
		s.Unreadable = forwardsRecords + " rather than writing rows"
	}
	if n.Forwards != nil && s.Format != "" {
		s.Unreadable = forwardsRecords + ", tombstones too, which only a query of the topic " + s.Topic + " reads"
	}
	return s
}

// Encode returns the record's value.
func (o *Outputs) Encode() ([]byte, error) {
	value, err := json.Marshal(o)
	if len(value) > maxBytes {
		return nil, fmt.Errorf("the description of the topic sinks and charts has %d KiB, and the limit is %d; divide the pipeline", len(value)>>10, maxBytes>>10)
	}
	return value, err
}

// Sink returns the readable sink that has a name, or that the component of that name feeds.
func (o *Outputs) Sink(name string) (*Sink, error) {
	i := slices.IndexFunc(o.Sinks, func(s Sink) bool { return s.Name == name })
	if i < 0 && name != "" {
		i = slices.IndexFunc(o.Sinks, func(s Sink) bool { return s.From == name })
	}
	switch {
	case i >= 0 && o.Sinks[i].Unreadable == "":
		return &o.Sinks[i], nil
	case i >= 0:
		return nil, fmt.Errorf("%s:%s cannot be queried, because %s; add a topic sink with format: json, and query that", o.Pipeline, name, o.Sinks[i].Unreadable)
	case o.Others[name] == manyTables:
		return nil, fmt.Errorf(`%s:%s has many tables; a sink with topic: "PREFIX.{table}" gives each a topic, and you query those by name`, o.Pipeline, name)
	case o.Others[name] != "":
		return nil, fmt.Errorf("queries read topics, and %s:%s has no topic of its own; add this sink, and query %[1]s:%[2]s_topic\n  %[2]s_topic: {from: %[3]s, topic: %[1]s-%[2]s}",
			o.Pipeline, name, o.Others[name])
	case len(o.Copies) > 0:
		return nil, fmt.Errorf("pipeline %s has no sink or copied table %.100q; millrace topic list shows the tables, as %q", o.Pipeline, name, o.Copies[0].Topics)
	case len(o.Sinks) == 0:
		return nil, fmt.Errorf("pipeline %s has no component %.100q, and no topic sink to query", o.Pipeline, name)
	}
	var names []string
	for _, s := range o.Sinks {
		for _, own := range []string{s.Name, cmp.Or(s.From, s.Name)} {
			if !slices.Contains(names, own) {
				names = append(names, own)
			}
		}
	}
	return nil, fmt.Errorf("pipeline %s has no component %.100q; %s", o.Pipeline, name, spec.DidYouMean(name, names))
}
