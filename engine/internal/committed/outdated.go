package committed

import (
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/sinkwatermark"
	"github.com/millrace/millrace/operators/columnar"
)

// The keys of the side records with the ChainRewinds of a pipeline's sinks, and of its sources.
const (
	rewoundOutputsKey = "rewound-outputs"
	rewoundInputsKey  = "rewound-inputs"
)

// ChainRewind is what a rewind of a pipeline and its readers has outdated in one topic. The writer commits it first,
// and then each reader. So a reader that lacks one of its writer's has yet to go back.
type ChainRewind struct {
	ID      string               `json:"id"` // random
	Topic   string               `json:"topic"`
	Records []connector.Outdated `json:"records"`
	// To is the time of the rewind in microseconds, or MinTime.
	To      int64    `json:"to"`
	Readers []string `json:"readers"`
	// Cowriters names the other pipelines that write the topic.
	Cowriters []string `json:"cowriters,omitempty"`
	// Table is set if the topic holds a table, all of whose rows are written again.
	Table bool `json:"table,omitempty"`
}

// RewoundOutputs returns the rewinds of the topics that the pipeline writes.
func (c *Epoch) RewoundOutputs() (all []ChainRewind) {
	c.sideRecord(rewoundOutputsKey, &all)
	return all
}

// RewoundInputs returns the rewinds whose outdated records the pipeline skips.
func (c *Epoch) RewoundInputs() (all []ChainRewind) {
	c.sideRecord(rewoundInputsKey, &all)
	return all
}

// OutdatedIn returns the records that the pipeline skips in a topic.
func (c *Epoch) OutdatedIn(topic string) (records []connector.Outdated) {
	for _, r := range c.RewoundInputs() {
		if r.Topic == topic {
			records = append(records, r.Records...)
		}
	}
	return records
}

// EndChainRewind makes the next epoch record the RewoundInputs and RewoundOutputs. It also takes back the watermarks of
// the sinks, or a reader would follow them past the rows that are written again.
func (c *Epoch) EndChainRewind(inputs, outputs []ChainRewind) {
	c.setSideRecord(rewoundInputsKey, inputs)
	c.setSideRecord(rewoundOutputsKey, outputs)
	lowered := map[sinkwatermark.Target]int64{}
	for target := range c.SinkWatermarks {
		lowered[target] = columnar.MinTime
	}
	c.SinkWatermarks = lowered
}
