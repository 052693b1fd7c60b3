package overview

import (
	"context"
	"errors"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/internal/topicname"
	"github.com/millrace/millrace/log/client"
)

// Reads returns the topics that a pipeline reads, and how. Without read on its splits topic, or if an earlier
// release ran it last, they are those in which its group has offsets, and the way is unknown.
func Reads(ctx context.Context, c *client.Client, pipeline string) (map[string]committed.Reading, error) {
	o := New(pipeline, nil)
	if err := o.last.catchUp(ctx, c, pipeline+topicname.SplitsSuffix); err != nil {
		return nil, err
	}
	if o.last.AtMs != 0 {
		return o.last.Reads, nil
	}
	offsets, err := c.FetchOffsets(ctx, pipeline, false)
	if err != nil && !errors.Is(err, client.ErrNotAuthorized) {
		return nil, err
	}
	reads := map[string]committed.Reading{}
	for tp := range offsets {
		if topicname.PipelineOf(tp.Topic) != pipeline {
			reads[tp.Topic] = committed.UnknownReading
		}
	}
	return reads, nil
}
