package committed

import (
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// connectionSettings are the settings with which a connector reaches a server, or is reached. They can
// differ from machine to machine.
var connectionSettings = []string{"url", "endpoint", "listen", "tls", "credentials", "headers"}

// Version returns a hash of all that decides a pipeline's results. Only workers of one version share
// a pipeline. It leaves out options other than state_partitions, parallelism, secrets, addresses of servers,
// descriptions, charts and tests. Pipelines of one version have one Shape.
func Version(p *plan.Plan) string {
	zones, _, _ := calendar.ZonesVersion() // without zone data, no pipeline that needs them is parsed
	return digest(func(w io.Writer) {
		fmt.Fprintf(w, "%s in %q of %q\n", Shape(p), p.Graph.Zone, zones)
		for _, n := range p.Graph.Nodes {
			describeNode(w, n)
		}
	})
}

func describeNode(w io.Writer, n *dsl.Node) {
	fmt.Fprintf(w, "\n%s %q %q was %q %v %t format %q\n", n.Kind, n.Name, n.Verb, n.Was, n.OnError, n.History, n.Format.Name)
	for i, edges := range n.Inputs {
		for _, e := range edges {
			fmt.Fprintf(w, "input %d port %q\n", i, e.Port)
			if e.From != nil {
				fmt.Fprintf(w, "of %q\n", e.From.Name)
			}
		}
	}
	settings := maps.Clone(n.Config.Values)
	if plan.InShardZero(n) {
		maps.DeleteFunc(settings, func(name string, _ spec.Value) bool { return slices.Contains(connectionSettings, name) })
	}
	describeConfig(w, spec.Config{Values: settings}, nil)
	describeConfig(w, n.Format.Config, nil)
	describeRows(w, n)
	for _, k := range n.Key {
		describeValue(w, k)
	}
	describeRecord(w, n)
	describeWaits(w, n)
	if n.MaxAge > 0 {
		fmt.Fprintf(w, "max age %d\n", n.MaxAge)
	}
	if n.Op != nil {
		describeNotes(w, n.Op.Notes, "")
	}
}

// describeWaits writes what moves a source's watermark besides ordinary rows.
func describeWaits(w io.Writer, n *dsl.Node) {
	t := n.EventTime
	switch {
	case t == nil && n.TableWait != nil:
		fmt.Fprintf(w, "table waits %d %t\n", n.TableWait.Idle, n.TableWait.Waits)
	case t == nil:
	case t.StatesWait():
		io.WriteString(w, "waits\n")
	case t.Waits:
		io.WriteString(w, "waits by default\n")
	}
	if t != nil && t.DatedAhead {
		io.WriteString(w, "dated ahead\n")
	}
}

// describeRecord writes what a source takes from a record besides its value.
func describeRecord(w io.Writer, n *dsl.Node) {
	if t := n.EventTime; t != nil {
		fmt.Fprintf(w, "time %q %q %d %d %d\n", t.Field, t.Expr.Text, t.OutOfOrder, t.Idle, t.MaxAhead)
		if t.Column != "" {
			fmt.Fprintf(w, "time column %q\n", t.Column)
		}
	}
	if n.Record != nil {
		for _, program := range n.Record.Programs {
			fmt.Fprintf(w, "record %q\n", program.Text())
		}
	}
}

// Shape returns a hash of all that gives meaning to the rows in the exchange topic and to the shards' records. A version
// can drain the rows that another version of the same shape has left there. So a failing expression or an error policy
// can be changed after a crash.
func Shape(p *plan.Plan) string { return ShapeUnder(p, statelayout.Layout.Encode) }

// ShapeUnder is Shape with another encoding of the state layouts.
func ShapeUnder(p *plan.Plan, encode func(statelayout.Layout) string) string {
	return shapeWith(p, func(w io.Writer, n *dsl.Node) { describeStageShape(w, n, encode(n.Op.StateLayout)) })
}

func shapeWith(p *plan.Plan, describeStage func(io.Writer, *dsl.Node)) string {
	return digest(func(w io.Writer) {
		fmt.Fprintf(w, "format %d, %d partitions\n", layout.ExchangeFormat, p.Graph.Options.StatePartitions)
		for _, hop := range p.Hops() {
			fmt.Fprintf(w, "hop %q to %s %q\n", hop.From.Head.Name, hop.To.Kind, hop.To.Name)
		}
		for _, n := range p.Graph.Nodes {
			switch {
			case n.Kind == dsl.Source:
				fmt.Fprintf(w, "source %q %q %t\n", n.Name, connector.LogTopic(n.Source), plan.HasIntake(n))
			case n.Kind == dsl.Sink:
				describeSinkShape(w, n)
			case plan.Keyed(n):
				describeStage(w, n)
			}
		}
	})
}

func describeStageShape(w io.Writer, n *dsl.Node, stateLayout string) {
	op := n.Op
	fmt.Fprintf(w, "operator %q %q state %d %q key %q needs %q\n", n.Name, n.Verb, op.StateVersion, stateLayout, op.Key, n.Needs)
	fmt.Fprintf(w, "positions %t before %t %t changes %v\n", op.Positions, op.Timing != nil, n.DecidesLate, op.Changes)
	for _, edges := range n.Inputs {
		describeSchema(w, edges[0].Schema())
	}
	if c := op.Combine; c.BetweenWorkers() {
		fmt.Fprintf(w, "partials %d\n", c.Version)
		describeSchema(w, c.Partials)
	}
}

func describeSinkShape(w io.Writer, n *dsl.Node) {
	if plan.InShardZero(n) { // no row travels between shards to any other sink
		fmt.Fprintf(w, "sink %q\n", n.Name)
		describeRows(w, n)
	}
	if n.Sink.Outbox != nil {
		fmt.Fprintf(w, "outbox %v\n", ShapeOf(n))
	}
}

// describeRows writes the schema of a node's main port, or of a sink's input.
func describeRows(w io.Writer, n *dsl.Node) {
	if n.Table != nil {
		fmt.Fprintf(w, "table %q\n", n.Table.Key)
	}
	if n.Schema != nil {
		describeSchema(w, n.Schema)
	}
}

func describeSchema(w io.Writer, s *columnar.Schema) {
	for _, c := range s.Columns {
		fmt.Fprintf(w, "%q %q %s,", c.Name, c.Path(), c.Type)
	}
	io.WriteString(w, "\n")
}
