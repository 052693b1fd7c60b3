package committed

import (
	"bytes"
	"context"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/offsetmeta"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/query/outputs"
)

// A chain rewind takes back a pipeline together with the pipelines that read its topics. The records that the writer will
// write again stay in these topics. They are called outdated, and the readers skip them.

// The keys of the side records with the ChainRewinds of a pipeline's sinks, and of its sources.
const (
	rewoundOutputsKey = "rewound-outputs"
	rewoundInputsKey  = "rewound-inputs"
)

// RewoundOutputsKey is the key of the RewoundOutputs in the splits topic.
const RewoundOutputsKey = sidePrefix + rewoundOutputsKey

// ChainRewind describes the records of one topic that a rewind of its writer and its readers has outdated. The writer
// commits the ChainRewind first, and then each reader commits it. So a reader that lacks a ChainRewind of its writer has
// yet to rewind.
type ChainRewind struct {
	ID      string               `json:"id"` // random
	Topic   string               `json:"topic"`
	Records []connector.Outdated `json:"records"`
	// Stamp is random, and the same for all topics of a writer's rewind. The batches that follow the rewind carry it.
	Stamp int64 `json:"stamp"`
	// To is the time of the rewind in microseconds, or MinTime.
	To int64 `json:"to"`
	// At is the time of the writer's rewind point, or MinTime for its beginning.
	At      int64    `json:"at"`
	Readers []string `json:"readers"`
	// Cowriters names the other pipelines that write the topic.
	Cowriters []string `json:"cowriters,omitempty"`
	// Table is set if the topic holds a table, all of whose rows are written again.
	Table bool `json:"table,omitempty"`
}

// IsValid reports whether a rewind that was read from a topic can be used.
func (r ChainRewind) IsValid() bool {
	return len(r.Records) > 0 && !slices.ContainsFunc(r.Records, func(o connector.Outdated) bool { return len(o.From) != len(o.Until) })
}

// HasRecords reports whether the topic still has any of the outdated records.
func (r ChainRewind) HasRecords(ctx context.Context, c *client.Client) (bool, error) {
	start, err := outputs.MarkStart(ctx, c, r.Topic)
	if err != nil {
		return false, err
	}
	return start == nil || !start.Reaches(outputs.Mark{TopicID: r.Records[0].TopicID, Offsets: r.Records[0].Until}), nil
}

// RewoundOutputs returns the rewinds of the topics that the pipeline writes.
func (rw *Rewinds) RewoundOutputs() (all []ChainRewind) {
	rw.side.read(rewoundOutputsKey, &all)
	return all
}

// Stamp returns the Stamp of the last of the RewoundOutputs that concerns a sink, or 0.
func (rw *Rewinds) Stamp(sink *dsl.Node) int64 {
	for _, r := range slices.Backward(rw.RewoundOutputs()) {
		if plan.WritesTopic(sink, r.Topic) {
			return r.Stamp
		}
	}
	return 0
}

// Outdates returns the sorted topics of the RewoundOutputs. It decodes them only after a change, since every epoch asks.
func (rw *Rewinds) Outdates() []string {
	if value := rw.side.value(rewoundOutputsKey); !bytes.Equal(value, rw.outdated.value) {
		var topics []string
		for _, r := range rw.RewoundOutputs() {
			topics = append(topics, r.Topic)
		}
		slices.Sort(topics)
		rw.outdated = outdatedTopics{value, slices.Compact(topics)}
	}
	return rw.outdated.topics
}

// outdatedTopics caches the result of Rewinds.Outdates, with the side record that it was decoded from.
type outdatedTopics struct {
	value  []byte
	topics []string
}

// RewoundInputs returns the rewinds whose outdated records the pipeline skips.
func (rw *Rewinds) RewoundInputs() (all []ChainRewind) {
	rw.side.read(rewoundInputsKey, &all)
	return all
}

// Outdated returns the records that the pipeline skips, by topic.
func (rw *Rewinds) Outdated() map[string][]connector.Outdated {
	records := map[string][]connector.Outdated{}
	for _, r := range rw.RewoundInputs() {
		records[r.Topic] = append(records[r.Topic], r.Records...)
	}
	return records
}

// SkipOutdated makes the pipeline skip the records that some rewinds have outdated in Topics.Added, and makes the next
// epoch record that. It leaves out a rewind whose records an earlier pipeline file or release has begun to read, since a
// replay must find the same rows. The pipeline then waits at the first record that is written again.
func (rw *Rewinds) SkipOutdated(s *RecoveryScan, rewinds []ChainRewind) {
	all := rw.RewoundInputs()
	for _, r := range rewinds {
		if !slices.ContainsFunc(all, func(had ChainRewind) bool { return had.ID == r.ID }) && !s.hasReached(r) {
			all = append(all, r)
			rw.side.set(rewoundInputsKey, all)
		}
	}
}

// Skips returns a function that reports whether the pipeline skips the records that a rewind has outdated in a topic,
// given the rewind's stamp. The function is safe for concurrent use.
func (rw *Rewinds) Skips() func(topic string, stamp int64) bool {
	all := rw.RewoundInputs()
	return func(topic string, stamp int64) bool {
		return slices.ContainsFunc(all, func(r ChainRewind) bool { return r.Topic == topic && r.Stamp == stamp })
	}
}

// hasReached reports whether the pipeline has committed an offset after the first outdated record of a partition.
func (s *RecoveryScan) hasReached(r ChainRewind) bool {
	for _, records := range r.Records {
		for i, from := range records.From {
			at, has := s.offsets[client.TopicPartition{Topic: r.Topic, Partition: int32(i)}]
			if _, _, foreign := offsetmeta.Parse(at.Metadata); has && foreign == nil && from < min(at.Offset, records.Until[i]) {
				return true
			}
		}
	}
	return false
}

// EndChainRewind makes the next epoch record the RewoundInputs and RewoundOutputs. It also resets the committed
// watermarks of the sinks. Otherwise a reader would follow these watermarks past the rows that are written again.
func (rw *Rewinds) EndChainRewind(inputs, outputs []ChainRewind) {
	rw.side.set(rewoundInputsKey, inputs)
	rw.side.set(rewoundOutputsKey, outputs)
	rw.sinks.resetWatermarks()
}
