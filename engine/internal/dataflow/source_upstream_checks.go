package dataflow

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
)

// RewindCheck gets a topic and the tag of a batch that follows a rewind. It is safe for concurrent use.
type RewindCheck func(ctx context.Context, topic string, tag sinkwatermark.HeaderValue) error

// writerChecks stops a split before it delivers a batch that would make results wrong, as the writer's tag shows.
type writerChecks struct {
	env    *Env
	split  *splitTask
	reader connector.WatermarkReader

	checked map[int64]bool // the stamps of rewinds; nil for a table, which counts nothing twice
	warned  bool           // that the table lacks versions
}

func newWriterChecks(env *Env, s *splitTask) *writerChecks {
	reader, tagged := s.reader.(connector.WatermarkReader)
	if !tagged || env.CheckRewind == nil {
		return nil
	}
	c := &writerChecks{env: env, split: s, reader: reader}
	if !env.Plan.IsTableSource(s.node) {
		c.checked = map[int64]bool{}
	}
	return c
}

// check looks at the batches of the last read. It accepts a nil receiver.
func (c *writerChecks) check(ctx context.Context) error {
	if c == nil {
		return nil
	}
	for _, batch := range c.reader.WatermarkHeaders() {
		if err := c.checkRewind(ctx, batch.HeaderValue); err != nil {
			return err
		}
		if err := c.checkVersions(batch.HeaderValue); err != nil {
			return err
		}
	}
	return nil
}

func (c *writerChecks) checkRewind(ctx context.Context, tag sinkwatermark.HeaderValue) error {
	if tag.Rewind == 0 || c.checked == nil || c.checked[tag.Rewind] {
		return nil
	}
	err := c.env.CheckRewind(ctx, c.env.Plan.SourceTopic(c.split.node), tag)
	c.checked[tag.Rewind] = err == nil
	return err
}

// checkVersions refuses a table that lacks versions if the join has asked for exact results. A snapshot needs only the last versions.
func (c *writerChecks) checkVersions(tag sinkwatermark.HeaderValue) error {
	s := c.split
	if tag.Order.Flags&sinkwatermark.SkippedVersions == 0 || c.warned || !s.time.IsTable() || !s.time.Heeds(&tag) || s.time.InSnapshot() {
		return nil
	}
	text := fmt.Sprintf("pipeline %s has written only the last of several versions of a key, so rows can be joined with an older one; "+
		"give its sources on_silence: wait, and let only topic sinks read that table, with no filter between", tag.Pipeline)
	if s.node.EventTime.Waits && !c.env.AcceptGap {
		return fmt.Errorf("%s. Then run this pipeline once with --accept-gap, which passes what is written already. "+
			"To accept such joins for good, replace on_silence: wait by idle in this source", text)
	}
	c.warned = true
	s.warn(s.node.Name, text)
	return nil
}
