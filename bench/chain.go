package main

import (
	"context"
	"time"
)

// chainPartitions is the partition count of the topics before and between two pipelines.
const chainPartitions = 12

// rekeyYAML copies the bids to the partitions of their auctions.
const rekeyYAML = `
pipeline: %s` + source + `
sinks:
  out: {from: bids, topic: %s, key: auction}
`

// chainScenarios measure a backlog in each of two pipelines, of which the second reads the topic of the first.
var chainScenarios = []scenario{
	{"chain_copy", chainCopy},
	// The copy of one partition is in order, so that every revision has the same results.
	{"chain_ordered", behindCopy{1}.run},
	{"chain_shuffled", behindCopy{chainPartitions}.run},
}

func chainCopy(ctx context.Context, b *fixture) error {
	input, err := b.bidsIn(ctx, chainPartitions)
	if err != nil {
		return err
	}
	var copied string
	return b.compare(side{
		name: "copy", events: b.rows, profile: true,
		run: func() (err error) {
			copied, err = b.rekey(ctx, input)
			return err
		},
		check: func() error { return b.client.DeleteTopics(ctx, copied) },
	})
}

// behindCopy measures windows over the copy of a topic.
type behindCopy struct{ partitions int }

func (c behindCopy) run(ctx context.Context, b *fixture) error {
	input, err := b.bidsIn(ctx, c.partitions)
	if err != nil {
		return err
	}
	copied, err := b.rekey(ctx, input)
	if err != nil {
		return err
	}
	reader := windows("auction", 10, 1)
	reader.drain = time.Second // it asks for the writer's last watermark at the end
	// A revision whose topics carry no watermark drops rows of a shuffled copy, and so does less work.
	reader.allowsLate = c.partitions > 1 && b.twin != nil
	s := reader.millrace(ctx, b, "windows", copied, b.rows, exactlyOnce, &outputChecker{b: b})
	if reader.allowsLate {
		s.check = nil
	}
	return b.compare(s)
}

// bidsIn returns a new topic with the bids.
func (b *fixture) bidsIn(ctx context.Context, partitions int) (string, error) {
	topic := b.unique("bids")
	if err := b.topicOf(ctx, topic, partitions); err != nil {
		return "", err
	}
	return topic, bids.writeTo(ctx, b.client, topic, partitions, b.rows)
}

// rekey runs rekeyYAML, and returns its new topic.
func (b *fixture) rekey(ctx context.Context, input string) (string, error) {
	topic := b.unique("copy")
	if err := b.topicOf(ctx, topic, chainPartitions); err != nil {
		return "", err
	}
	return topic, b.millrace(ctx, comparison{yaml: rekeyYAML}, input, topic, b.rows, exactlyOnce)
}
