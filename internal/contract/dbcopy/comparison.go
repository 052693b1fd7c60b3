package dbcopy

import (
	"math/rand/v2"
	"slices"
)

// Comparison is the service through which a command makes a run compare its copies, and learns the outcome.
// The zero value is ready.
type Comparison struct{ sinks []comparedSink }

type comparedSink struct {
	name string
	*Link
}

// Outcome is what a Comparison has found in one sink.
type Outcome struct {
	Source, Sink string
	Equal        int // tables
	Unequal      []Difference
	Suspended    []Suspension
}

// Add includes a sink. Call it before the connectors are opened.
func (c *Comparison) Add(name string, sink *Link) {
	sink.Comparison = 1 + rand.Int64N(1<<52)
	c.sinks = append(c.sinks, comparedSink{name, sink})
}

// Outcomes returns nil until each sink has compared or suspended every table. It waits for those that are tried again.
func (c *Comparison) Outcomes() (all []Outcome) {
	for _, s := range c.sinks {
		o, complete := s.outcome()
		if !complete {
			return nil
		}
		all = append(all, o)
	}
	return all
}

func (s comparedSink) outcome() (o Outcome, complete bool) {
	source, sink := s.Source.Report(), s.Report()
	latest := map[string]Difference{} // a delivery can be repeated
	for _, d := range sink.Differences {
		latest[d.Table.ID] = d
	}
	o = Outcome{Source: s.OriginEnv.Node, Sink: s.name, Suspended: slices.Concat(source.Suspended, sink.Suspended)}
	for _, t := range source.Tables {
		switch d, compared := latest[t.ID]; {
		case slices.ContainsFunc(sink.Suspended, func(s Suspension) bool { return s.Retrying && s.Schema == t.Schema && s.Name == t.Name }):
			return o, false
		case sink.Suspends(t.Schema, t.Name):
		case !compared:
			return o, false
		case d.Missing+d.Extra+d.Different == 0:
			o.Equal++
		default:
			o.Unequal = append(o.Unequal, d)
		}
	}
	return o, source.Listed
}
