package committed

import (
	"github.com/millrace/millrace/connectors"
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
func (c *Epoch) reads() map[string]Reading {
	reads := map[string]Reading{}
	for _, f := range c.plan.Sources {
		switch topic := connectors.LogTopic(f.Head.Source); {
		case topic == "":
		case c.plan.IsTableSource(f.Head):
			reads[topic] = AsTable
		default:
			reads[topic] = AsStream
		}
	}
	return reads
}
