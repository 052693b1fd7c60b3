package dsl

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// Format is an output format of Explain.
type Format string

// The formats of Explain.
const (
	Text    Format = "text"
	JSON    Format = "json"
	Mermaid Format = "mermaid"
	// YAML is the pipeline file with each sql operator replaced by its parts. It continues on the same state.
	// Variables stay unexpanded, but a secret that is written in the file stays too.
	YAML Format = "yaml"
)

// Explain describes a pipeline to w: for every node what it reads, its schema, key,
// parallelism, state, class, and whether each expression runs over whole columns.
// If the file sets options.workers, it also describes the hops between them.
// The text format may change; the JSON format only gains fields.
// Secrets appear as ***, environment values as ${NAME}.
func Explain(w io.Writer, g *Graph, format Format) error {
	d := describe(g)
	var out []byte
	switch format {
	case Text:
		out = d.text()
	case JSON:
		text, err := json.MarshalIndent(d, "", "  ")
		if err != nil {
			return err
		}
		out = append(text, '\n')
	case Mermaid:
		out = d.mermaid()
	case YAML:
		text, err := withParts(g)
		if err != nil {
			return err
		}
		out = text
	default:
		return fmt.Errorf("unknown explain format %q; use %s, %s, %s or %s", format, Text, JSON, Mermaid, YAML)
	}
	_, err := w.Write(out)
	return err
}

// description is the output of Explain, in its JSON layout.
type description struct {
	Pipeline    string              `json:"pipeline"`
	Description string              `json:"description,omitempty"`
	File        string              `json:"file"`
	Class       string              `json:"class"`
	Guarantee   string              `json:"guarantee"`
	Bounded     bool                `json:"bounded"`
	Zone        string              `json:"zone"`
	Options     describedOptions    `json:"options"`
	Workers     *workersDescription `json:"workers,omitempty"`
	Nodes       []nodeDescription   `json:"nodes"`
}

type describedOptions struct {
	StatePartitions     int    `json:"state_partitions"`
	EpochMin            string `json:"epoch_min"`
	EpochMax            string `json:"epoch_max"`
	UncommittedMaxBytes int64  `json:"uncommitted_max_bytes"`
	Checkpoint          string `json:"checkpoint"`
	CheckpointUnset     bool   `json:"checkpoint_unset,omitempty"`
	StateMemoryBytes    int64  `json:"state_memory_bytes"`
	StateMemoryUnset    bool   `json:"state_memory_unset,omitempty"`
	MaxSkew             string `json:"max_skew"`
}

type nodeDescription struct {
	Name        string              `json:"name"`
	Kind        string              `json:"kind"`
	Verb        string              `json:"verb"`
	Description string              `json:"description,omitempty"`
	Was         string              `json:"was,omitempty"`
	PartOf      string              `json:"part_of,omitempty"`
	SQL         string              `json:"sql,omitempty"` // the clause that needs the part
	From        []string            `json:"from,omitempty"`
	Format      string              `json:"format,omitempty"`
	Schema      []columnDescription `json:"schema"`
	Reads       []string            `json:"reads,omitempty"` // the columns a source decodes
	EventTime   string              `json:"event_time,omitempty"`
	Key         []string            `json:"key,omitempty"`
	Global      bool                `json:"global,omitempty"` // one key for all rows
	Parallelism string              `json:"parallelism,omitempty"`
	State       string              `json:"state,omitempty"`
	Results     string              `json:"results,omitempty"` // whether they are final or corrected
	Keeps       string              `json:"keeps,omitempty"`
	Clock       string              `json:"clock,omitempty"` // which time now() is
	Class       string              `json:"class,omitempty"`
	Lateness    string              `json:"lateness,omitempty"`
	DecidesLate bool                `json:"decides_late,omitempty"`
	LateRows    string              `json:"late_rows,omitempty"` // where they go
	MaxAge      string              `json:"max_age,omitempty"`
	Guarantee   string              `json:"guarantee,omitempty"`
	Condition   string              `json:"condition,omitempty"` // what the guarantee rests on
	OnError     string              `json:"on_error"`
	Expressions []expressionMode    `json:"expressions,omitempty"`
	Config      map[string]any      `json:"config"`

	Tables       string   `json:"tables,omitempty"`       // of a source of many, or its sink
	Changefeed   []string `json:"changefeed,omitempty"`   // the sources that are read as one stream with this one
	Transactions string   `json:"transactions,omitempty"` // how those of a changefeed reach a sink
	Forwards     []string `json:"forwards,omitempty"`     // the topics whose records a sink forwards
}

type columnDescription struct {
	Name string `json:"name"`
	Type string `json:"type"`
}

type expressionMode struct {
	Text string `json:"text"`
	Mode string `json:"mode"` // columns or rows
}

func describe(g *Graph) *description {
	d := &description{
		Pipeline: g.show(g.Name), Description: g.show(g.Description), File: g.Path,
		Class: g.Class().String(), Guarantee: g.Guarantee().String(), Bounded: g.Bounded(),
		Zone: g.Zone.String(), Workers: describeWorkers(g),
		Options: describedOptions{
			StatePartitions: g.Options.StatePartitions, EpochMin: spec.DurationText(g.Options.EpochMin), EpochMax: spec.DurationText(g.Options.EpochMax),
			UncommittedMaxBytes: g.Options.UncommittedMaxBytes, Checkpoint: spec.DurationText(g.Options.Checkpoint),
			CheckpointUnset:  g.Options.CheckpointStateBytes > 0,
			StateMemoryBytes: g.Options.StateMemory, StateMemoryUnset: g.Options.StateMemoryUnset, MaxSkew: orWord(g.Options.MaxSkew, unlimited),
		},
	}
	for _, n := range g.Nodes {
		d.Nodes = append(d.Nodes, describeNode(g, n))
		if n.MaxAge > 0 {
			d.Class = operators.Arrival.String()
		}
	}
	return d
}

func describeNode(g *Graph, n *Node) nodeDescription {
	d := nodeDescription{
		Name: n.Name, Kind: n.Kind.String(), Verb: n.Verb, Description: g.show(n.Description), Was: n.Was,
		Format: n.Format.Name, Schema: columns(n.Schema), OnError: n.OnError.String(), Config: plainConfig(n.Config),
	}
	if n.part != nil {
		d.PartOf, d.SQL = n.PartOf, n.query.statement.Quote(n.part.Span)
	}
	if n.Kind == Sink && n.Sink.Format != "" {
		d.Format = n.Sink.Format
	}
	for _, e := range slices.Concat(n.Inputs...) {
		d.From = append(d.From, e.String())
	}
	d.From = slices.Compact(d.From) // the error ports of a source and of its table have one name
	switch n.Kind {
	case Source:
		d.Reads = n.Want
		if n.Want == nil {
			d.Reads = n.Schema.Names()
		}
		d.EventTime, d.Changefeed = n.EventTime.describe(), describeChangefeed(g, n)
		if s := n.Source; s.Guarantee != connectors.ExactlyOnce || s.Condition != "" {
			d.Guarantee, d.Condition = s.Guarantee.String(), g.show(s.Condition)
		}
		if n.Record != nil {
			first := len(n.Source.Schema.Columns)
			for i, p := range n.Record.Programs {
				d.Expressions = append(d.Expressions, expressionMode{g.show(n.Schema.Columns[first+i].Name + ": " + p.Text()), string(p.Mode())})
			}
		}
	case Operator:
		describeOperator(g, n, &d)
	case Sink:
		d.Guarantee, d.Condition = n.Sink.Guarantee.String(), g.show(n.Sink.Condition)
		d.Transactions = describeTransactions(g, n)
		d.Forwards = describeForwarding(g, n)
		if n.MaxAge > 0 {
			d.MaxAge, d.Class = spec.DurationText(n.MaxAge), operators.Arrival.String()
		}
		for _, k := range n.Key {
			d.Key = append(d.Key, k.Show())
		}
	}
	if n.Schema == dbcopy.Schema {
		d.Schema, d.Reads = []columnDescription{}, nil
		d.Tables = describeTables(g, n)
		if n.OnError.Action == Fail {
			d.OnError = "suspend the table"
		}
	}
	return d
}

func describeOperator(g *Graph, n *Node, d *nodeDescription) {
	d.Class = n.Op.Class.String()
	d.DecidesLate = n.DecidesLate
	d.Parallelism = "one task per core"
	switch {
	case n.Parallelism > 0:
		d.Parallelism = fmt.Sprint(n.Parallelism)
	case n.Op.Key == nil:
		d.Parallelism = "with its input"
	}
	if n.Op.Key != nil {
		d.Key = n.Op.Key[0]
		if d.Global = len(d.Key) == 0; d.Global {
			d.Parallelism = "1"
		}
		d.State = fmt.Sprintf("version %d", n.Op.StateVersion)
		if layout := n.Op.StateLayout.String(); layout != "" {
			d.State = g.show(layout) + ", " + d.State
		}
	}
	d.Results = describeResults(n)
	d.Keeps = g.show(n.Op.Keeps + keptColumns(n))
	if n.Op.ReadsClock && n.Table == nil {
		d.Clock = "rows come as they arrive; timers and expire follow the worker's clock at each commit, which waits for unread input"
	} else if n.Op.ReadsClock {
		d.Clock = "now() is the time of arrival, not event time: the worker's clock at each commit, which never goes back"
	}
	if t := n.Op.Timing; t != nil {
		d.Lateness = spec.DurationText(time.Duration(t.Lateness) * time.Microsecond)
		d.LateRows = describeLateRows(g, n)
	}
	for _, note := range n.Op.Notes {
		d.Expressions = append(d.Expressions, expressionMode{g.show(note.String()), note.Mode})
	}
}

// describeResults says of an operator with windows whether its results are final, and what that means for its state.
func describeResults(n *Node) string {
	switch {
	case n.Op.Corrected != nil:
		return "corrected: a table that a row of any age updates; the state grows with each key and window, and old windows move to disk"
	case !isWindowed(n):
		return ""
	case n.Table != nil:
		return "final once the watermark closes their window, and a table that changes until then; the state holds only open windows"
	}
	return "final: a stream that gets each window when the watermark closes it; the state holds only open windows"
}

// keptColumns describes the columns that an operator stores, if some are pruned.
func keptColumns(n *Node) string {
	text := ""
	for i, needs := range n.Needs {
		if n.Op.Keeps != "" && needs != nil {
			text += fmt.Sprintf("; of %s only %s", n.Inputs[i][0], strings.Join(needs, ", "))
		}
	}
	return text
}

func columns(s *columnar.Schema) []columnDescription {
	all := make([]columnDescription, len(s.Columns))
	for i, c := range s.Columns {
		all[i] = columnDescription{c.Name, c.Type.String()}
	}
	return all
}

// show is Hide without a minimum length, for the short strings of an explanation.
func (g *Graph) show(text string) string { return g.hidden.hide(text, 1) }

// plainConfig converts c to JSON-compatible values, with secrets redacted.
func plainConfig(c spec.Config) map[string]any {
	plain := map[string]any{}
	for name, v := range c.Values {
		if value := plainValue(v); value != nil {
			plain[name] = value
		}
	}
	return plain
}

func plainValue(v spec.Value) any {
	switch {
	case v.Secret && v.Text != "":
		return "***"
	case v.Secret && v.Map != nil:
		masked := map[string]any{}
		for _, e := range v.Map {
			masked[e.Key] = "***"
		}
		return masked
	case v.Sub != nil:
		return plainConfig(*v.Sub)
	case v.Names != nil:
		names := make([]any, len(v.Names))
		for i, n := range v.Names {
			names[i] = plainValue(n)
		}
		return names
	case v.Map != nil:
		entries := map[string]any{}
		for _, e := range v.Map {
			entries[e.Key] = plainValue(e.Value)
		}
		return entries
	case v.List != nil:
		list := make([]any, len(v.List))
		for i, c := range v.List {
			list[i] = plainConfig(c)
		}
		return list
	case v.Text != "":
		return v.Show()
	}
	return nil
}

// String describes the policy: "route", "drop up to 1% of rows".
func (p Policy) String() string {
	if p.MaxRate == 0 {
		return p.Action.String()
	}
	return fmt.Sprintf("%s up to %g%% of rows", p.Action, p.MaxRate*100)
}

// describe summarizes the settings, or returns "" for nil.
func (et *EventTime) describe() string {
	if et == nil {
		return ""
	}
	var column string
	if et.Column != "" {
		column = " (in column " + et.Column + ")"
	}
	if et.Arrival {
		return "when a row is read" + column
	}
	name := cmp.Or(et.Field, et.Expr.Show()) + column
	parts := []string{name, "out of order by " + spec.DurationText(et.OutOfOrder)}
	if et.Idle == 0 {
		parts = append(parts, "never idle")
	} else {
		parts = append(parts, "idle after "+spec.DurationText(et.Idle))
	}
	if !et.Waits {
		parts = append(parts, "advances in silence")
	} else if et.SilenceStated {
		parts = append(parts, "waits in silence")
	}
	if et.DatedAhead {
		parts = append(parts, "may be dated ahead")
	}
	if !et.Closes {
		parts = []string{name, "in any order"}
	}
	if et.MaxAhead > 0 {
		parts = append(parts, "at most "+spec.DurationText(et.MaxAhead)+" ahead")
	}
	return strings.Join(parts, ", ")
}

// orWord formats d, or returns word if d is zero.
func orWord(d time.Duration, word string) string {
	if d == 0 {
		return word
	}
	return spec.DurationText(d)
}
