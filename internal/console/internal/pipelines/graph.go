package pipelines

import (
	"cmp"
	"math"
	"net/http"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/run/pipeview"
	"github.com/millrace/millrace/operators/spec"
)

// errorsID is the node that stands for the pipeline's error port. No source or operator can have
// this name.
const errorsID = "errors"

// Graph is the JSON of what does not change while a pipeline runs.
type Graph struct {
	Run   int64  `json:"run"`
	Path  string `json:"path"`
	Nodes []node `json:"nodes"`
	Edges []edge `json:"edges"`
}

type node struct {
	ID          string            `json:"id"`
	Name        string            `json:"name"`
	Kind        string            `json:"kind"`
	Verb        string            `json:"verb"`
	Topic       string            `json:"topic,omitempty"`
	Description string            `json:"description,omitempty"`
	File        string            `json:"file,omitempty"`
	Line        int               `json:"line"`
	YAML        string            `json:"yaml"`
	Schema      []pipeview.Column `json:"schema"`
	Key         []string          `json:"key"`
	Expressions []expression      `json:"expressions"`
	Results     bool              `json:"results"`
}

type edge struct {
	ID   string `json:"id"`
	From string `json:"from"`
	To   string `json:"to"`
	Port string `json:"port"`

	port dsl.Edge
	more []dsl.Edge // the side outputs of this name of the node's other parts
}

func (e edge) fromErrors() bool { return e.port.From == nil }

type expression struct {
	Field string `json:"field"`
	Text  string `json:"text"`
	Line  int    `json:"line"`
}

// nodeID is unique within a graph, where a sink can have the name of an operator.
func nodeID(n *dsl.Node) string {
	if n == nil {
		return errorsID
	}
	return pipeview.NodeID(n.Kind, n.Name)
}

// edgesOf returns one edge per port and reader, even if a self-join reads the port twice.
func edgesOf(g *dsl.Graph) []edge {
	var all []edge
	for _, n := range g.Nodes {
		for _, port := range slices.Concat(n.Inputs...) {
			e := edge{From: boxID(port.From), To: boxID(n), Port: port.Port, port: port}
			e.ID = dotted(e.From, e.Port) + "~" + e.To
			switch i := slices.IndexFunc(all, func(o edge) bool { return o.ID == e.ID }); {
			case e.From == e.To:
			case i < 0:
				all = append(all, e)
			case port != all[i].port && (e.Port == errorsID || e.Port != "" && port.From.PartOf != "") && !slices.Contains(all[i].more, port):
				all[i].more = append(all[i].more, port)
			}
		}
	}
	return all
}

func (r *run) describeGraph() Graph {
	g := Graph{Run: r.id(), Path: r.graph.Path, Edges: r.edges}
	if slices.ContainsFunc(r.edges, edge.fromErrors) {
		g.Nodes = append(g.Nodes, node{
			ID: errorsID, Name: errorsID, Kind: dsl.Source.String(), Verb: "error output", Description: "The rows that fail at any component.",
			Schema: pipeview.ColumnsOf(dsl.ErrorSchema), Key: []string{}, Expressions: []expression{},
		})
	}
	for _, n := range r.graph.Nodes {
		if nodeID(n) != boxID(n) {
			continue
		}
		d := node{
			ID: nodeID(n), Name: n.Name, Kind: n.Kind.String(), Verb: n.Verb, Topic: r.graph.Hide(topicOf(n)), Description: r.graph.Hide(n.Description),
			Line: n.Pos.Line, YAML: r.graph.YAML(n), Schema: pipeview.ColumnsOf(outlet(r.graph, n).Schema), Key: []string{},
			Expressions: expressionsOf(n), Results: slices.ContainsFunc(partsOf(r.graph, nodeID(n)), r.hasResults),
		}
		if n.Pos.UsedAt != nil {
			d.File = n.Pos.File
		}
		for _, part := range partsOf(r.graph, d.ID) {
			if part.Table != nil && (n.PartOf == "" || part == n) {
				d.Key = append([]string{}, part.Table.Key...)
			}
		}
		if n.PartOf != "" { // the expressions of its parts are generated, and their rows are not its results
			d.Verb, d.Expressions = "sql", []expression{}
			d.Results = false
		}
		g.Nodes = append(g.Nodes, d)
	}
	return g
}

// topicOf returns the topic that a node reads or writes, "PREFIX*" if its rows choose one, or "".
func topicOf(n *dsl.Node) string {
	switch {
	case n.Kind == dsl.Source:
		return connector.LogTopic(n.Source)
	case n.Kind != dsl.Sink:
		return ""
	case n.Sink.TopicPrefix != "":
		return n.Sink.TopicPrefix + "*"
	}
	return n.Sink.Topic
}

func (r *run) hasResults(n *dsl.Node) bool {
	_, ok := r.pipeline.Monitor().Results(n, math.MaxUint64)
	return ok
}

func (r *run) resultsNode(id string) (*dsl.Node, error) {
	i := slices.IndexFunc(r.graph.Nodes, func(n *dsl.Node) bool { return (nodeID(n) == id || boxID(n) == id) && r.hasResults(n) })
	if i < 0 {
		return nil, api.Errorf(http.StatusNotFound, "pipeline %s keeps no results for %.100q; choose a sink (sink.NAME) or a keyed operator", r.graph.Name, id)
	}
	return r.graph.Nodes[i], nil
}

func (r *run) port(edgeID string) (dsl.Edge, error) {
	if i := slices.IndexFunc(r.edges, func(e edge) bool { return e.ID == edgeID }); i >= 0 {
		return r.edges[i].port, nil
	}
	return dsl.Edge{}, api.Errorf(http.StatusNotFound, "pipeline %s has no edge %.200q; choose one from its graph", r.graph.Name, edgeID)
}

// expressionsOf returns a node's expressions by line.
func expressionsOf(n *dsl.Node) []expression {
	all := appendExpressions([]expression{}, "", spec.Value{Sub: &n.Config})
	if n.EventTime != nil {
		all = appendExpressions(all, "event_time", n.EventTime.Expr)
	}
	slices.SortFunc(all, func(a, b expression) int { return cmp.Or(a.Line-b.Line, cmp.Compare(a.Field, b.Field)) })
	return all
}

func appendExpressions(all []expression, field string, v spec.Value) []expression {
	if v.Secret {
		return all
	}
	if v.Set && v.Type == spec.Expr {
		return append(all, expression{field, v.Show(), v.Pos.Line})
	}
	if v.Sub != nil {
		for name, sub := range v.Sub.Values {
			all = appendExpressions(all, dotted(field, name), sub)
		}
	}
	for _, item := range v.List {
		all = appendExpressions(all, field, spec.Value{Sub: &item})
	}
	for _, entry := range v.Map {
		all = appendExpressions(all, entry.Key, entry.Value)
	}
	return all
}

// dotted joins two names, either of which can be empty.
func dotted(a, b string) string { return strings.Trim(a+"."+b, ".") }
