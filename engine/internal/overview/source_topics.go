package overview

import (
	"context"
	"errors"
	"maps"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
)

// Reads returns the topics that a pipeline reads, and how it reads each. If the splits topic cannot be read, or its
// last record does not say that, Reads returns the topics in which the pipeline has offsets, each with
// committed.UnknownReading.
func Reads(ctx context.Context, c *client.Client, pipeline string) (map[string]committed.Reading, error) {
	last := &New(pipeline, nil).last
	if err := last.catchUp(ctx, c, pipeline+topicname.SplitsSuffix, 0); err == nil && last.AtMs != 0 {
		return last.Reads, nil
	}
	offsets, err := c.FetchOffsets(ctx, pipeline, false)
	if err != nil && !errors.Is(err, client.ErrNotAuthorized) {
		return nil, err
	}
	reads := map[string]committed.Reading{}
	for tp := range offsets {
		reads[tp.Topic] = committed.UnknownReading
	}
	for topic := range last.TopicIDs { // the epoch also lists the topics whose group offsets have expired
		reads[topic] = committed.UnknownReading
	}
	maps.DeleteFunc(reads, func(topic string, _ committed.Reading) bool { return topicname.PipelineOf(topic) == pipeline })
	return reads, nil
}
