package redrive

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/text/shell"
	"github.com/millrace/millrace/operators/spec"
)

// A row that a remote sink's target has rejected has no source record. Its dead letter has the row itself, so that row
// is appended to the sink's outbox again.

// Sink returns the remote sink that a letter names, or nil. refusal explains why the row cannot be written again, or is
// "".
func (r *Router) Sink(name string) (sink *dsl.Node, refusal string) {
	sinks := named(r.Plan.Outboxes(), name)
	if len(sinks) == 0 {
		return nil, "the pipeline no longer has the remote sink " + name
	}
	switch sink = sinks[0]; {
	case sink.Table != nil:
		refusal = "it is a row of a table, and could overwrite a newer one; to write the whole table again, run with --rebuild-state " + sink.Name
	case len(sink.Key) > 0:
		refusal = fmt.Sprintf("the sink has a key, so the row could overwrite a newer one; %s writes it again", shell.Rewind(r.Plan.Graph.Name, "TIME"))
	case slices.ContainsFunc(named(r.Plan.Graph.Nodes, name), func(n *dsl.Node) bool { return n.Kind == dsl.Operator }):
		refusal = "an operator has the sink's name, and the letter does not say at which the row failed"
	}
	return sink, refusal
}

func (r *Router) sinkEntry(q *Request) *Entry {
	e := &Entry{Requests: []*Request{q}, Record: &q.Record, result: Replayed}
	if sink, refusal := r.Sink(q.Sink); refusal != "" {
		e.Refuse(refusal)
	} else {
		e.Sink = sink
	}
	return e
}

// RowDecoders holds, by sink, a decoder that turns the JSON rows of dead letters into rows with the sink's columns.
type RowDecoders map[*dsl.Node]codec.Decoder

// Decode adds a row to the next batch of the sink's decoder, or returns why it does not fit.
func (d RowDecoders) Decode(sink *dsl.Node, row []byte) (err error) {
	if d[sink] == nil {
		format, _ := codec.Lookup("json")
		decoder, err := format.NewDecoder(sink.Schema, nil, spec.Config{})
		if err != nil {
			return err
		}
		d[sink] = decoder
	}
	if err := d[sink].Decode(row); err != nil {
		return fmt.Errorf("the letter's row does not fit the sink's columns: %w", err)
	}
	return nil
}
