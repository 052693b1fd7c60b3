package committed

import (
	"github.com/millrace/millrace/internal/contract/connector"
)

// Reading is whether a pipeline reads a topic as a stream or as a table. Epochs record it, because commands need it
// without having the pipeline file.
type Reading string

// The readings.
const (
	UnknownReading Reading = ""
	AsStream       Reading = "stream" // each record counts
	AsTable        Reading = "table"  // a record replaces the last one with its key
)

// reads returns the Reading of each source's topic.
func (ts *Topics) reads() map[string]Reading {
	reads := map[string]Reading{}
	for _, f := range ts.plan.Sources {
		reading := AsStream
		if ts.plan.IsTableSource(f.Head) {
			reading = AsTable
		}
		topics := connector.LogTopics(f.Head.Source)
		for _, topic := range topics.Names() {
			reads[topic] = reading
		}
		if !topics.HasPatterns() {
			continue
		}
		for k, tp := range ts.splits {
			if k.Source == f.Head.Name {
				reads[tp.Topic] = reading
			}
		}
	}
	return reads
}
