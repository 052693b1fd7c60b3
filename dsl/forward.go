package dsl

import (
	"cmp"
	"errors"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/operators/spec"
)

// This file checks and marks the ways to the sinks that forward records; see internal/contract/connector/forward.go.

func (d *draft) forwards() bool {
	return d.Kind == Sink && d.Verb == "topic" && d.Config.Values["forward"].Bool
}

// needsNoSchema reports whether a source has failed for the lack of a schema, although its records are forwarded.
// ParseUpTo has removed the sinks, so there they may be.
func (r *reader) needsNoSchema(source *draft, err error) bool {
	fault, ok := errors.AsType[*spec.Error](err)
	if !ok || fault.Rule != "schema-missing" || source.Verb != "topic" {
		return false
	}
	return r.partial && source.Format.Default || slices.ContainsFunc(r.drafts, func(d *draft) bool { return d.forwards() && leadingTo(d.Node, r.drafts)[source.Node] })
}

// checkForwarding reports whether each row of a sink is still one record of a topic.
func (r *reader) checkForwarding(sink *draft) bool {
	seen := map[Edge]bool{}
	for todo := slices.Clone(sink.Inputs[0]); len(todo) > 0; todo = todo[1:] {
		e := todo[0]
		if seen[e] {
			continue
		}
		seen[e] = true
		if why := r.whyNotRecords(e); why != "" {
			r.errorf(sink.Config.Values["forward"].Pos, "forward", "%s cannot forward records, because %s", sink.Name, why).Hint =
				"put only filter and split between a topic and this sink, or remove forward to write the rows"
			return false
		}
		todo = append(todo, slices.Concat(e.From.Inputs...)...)
	}
	return true
}

// whyNotRecords returns what the node at the start of an edge does to records, or "" if it at most selects them.
func (r *reader) whyNotRecords(e Edge) string {
	switch n := e.From; {
	case isErrors(e) || n.IsLate(e.Port):
		return e.String() + " holds failed or late rows"
	case n.Table != nil:
		return cmp.Or(n.PartOf, n.shown()) + " is a table"
	case n.Kind == Source && n.Verb != "topic":
		return n.Name + " reads no topic"
	case n.Kind == Source && r.unpacks(n):
		return "a record of " + n.Name + " holds several rows"
	case n.Kind == Source:
	case n.query != nil:
		return n.written() + " is a query, which makes new rows"
	case !n.Op.PassesThrough:
		return n.Name + " (" + n.Verb + ") changes rows"
	case n.Op.Key != nil || !n.Op.InPlace:
		return n.Name + " (" + n.Verb + ") takes rows out of their partition's order"
	}
	return ""
}

func (r *reader) unpacks(source *Node) bool {
	format, known := r.catalog.format(source.Format.Name)
	if !known || format.NewDecoder == nil {
		return false
	}
	decoder, _ := format.NewDecoder(source.Source.Schema, nil, source.Format.Config) // the source's plan has checked it
	_, unpacks := decoder.(codec.Unpacker)
	return unpacks
}

// markForwarding sets Node.Forwards.
func (r *reader) markForwarding() {
	writers := map[[2]string]*draft{} // by the topics of source and sink
	for _, sink := range r.drafts {
		if !sink.forwards() || sink.broken {
			continue
		}
		sink.Format = connectors.Format{}
		for n, leads := range leadingTo(sink.Node, r.drafts) {
			if leads && n.Forwards == nil {
				for _, source := range sourcesOf(n) {
					n.Forwards = append(n.Forwards, connectors.LogTopic(source.Source))
				}
			}
		}
		for _, from := range sink.Forwards {
			way := [2]string{from, sink.Sink.Topic}
			if from == sink.Sink.Topic {
				r.errorf(sink.verbPos, "forward", "%s would forward the records of %s to that topic, again and again", sink.Name, from).Hint = "name another topic"
			} else if other := writers[way]; other != nil && sink.Sink.Topic != "" {
				r.errorf(sink.verbPos, "forward", "%s and %s both forward from %s to %s, which would reorder the records", other.Name, sink.Name, from, sink.Sink.Topic).Hint =
					"give one sink both inputs, as in from: [a, b]"
			}
			writers[way] = sink
		}
	}
}

// describeForwarding returns what a sink forwards, for explain.
func describeForwarding(g *Graph, sink *Node) (topics []string) {
	for _, topic := range sink.Forwards {
		topics = append(topics, g.show(topic))
	}
	return topics
}
