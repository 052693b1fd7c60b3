package dataflow

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
)

// RewindCheck fails if the pipeline has read records of a topic that an upstream pipeline's rewind has outdated. It gets the
// watermark header of a batch that was written after that rewind. It is safe for concurrent use.
type RewindCheck func(ctx context.Context, topic string, header sinkwatermark.HeaderValue) error

// StreamCheck fails if a topic of a source with plan.Plan.NeedsStreamTopic holds a table. It gets what the headers of
// the records that were read have shown. It is safe for concurrent use.
type StreamCheck func(ctx context.Context, source *dsl.Node, topic string, contents sinkwatermark.Contents) error

// upstreamChecks stops a split before it delivers a batch with which results would be wrong: the records are a table's
// changes, or the upstream pipeline was rewound, is hidden by ACLs, or has left out versions of a table.
type upstreamChecks struct {
	env    *Env
	split  *splitTask
	topic  string
	reader connector.WatermarkReader

	stream   connector.ContentsReader // nil unless the topic must hold a stream
	isStream bool                     // the first records have passed the StreamCheck

	checked map[int64]bool // the stamps of the rewinds that have passed the check; nil for a table, which counts nothing twice
	visible string         // the last upstream pipeline that has passed checkWriter
	warned  bool           // it has warned that the table lacks versions
}

func newUpstreamChecks(env *Env, s *splitTask) *upstreamChecks {
	reader, hasHeaders := s.reader.(connector.WatermarkReader)
	if !hasHeaders || env.CheckRewind == nil {
		return nil
	}
	c := &upstreamChecks{env: env, split: s, reader: reader}
	c.topic, _ = env.Plan.SourceTopics(s.node).PartitionOf(s.split.ID, s.split.Partition)
	if !env.Plan.IsTableSource(s.node) {
		c.checked = map[int64]bool{}
	}
	if env.Plan.NeedsStreamTopic(s.node) {
		c.stream, _ = s.reader.(connector.ContentsReader)
	}
	return c
}

// check examines the headers of the last read, which has that many records. It accepts a nil receiver.
func (c *upstreamChecks) check(ctx context.Context, records int64) error {
	if c == nil {
		return nil
	}
	if err := c.checkStream(ctx, records); err != nil {
		return err
	}
	for _, batch := range c.reader.WatermarkHeaders() {
		if err := c.checkWriter(ctx, batch.HeaderValue); err != nil {
			return err
		}
		if err := c.checkRewind(ctx, batch.HeaderValue); err != nil {
			return err
		}
		if err := c.checkVersions(batch.HeaderValue); err != nil {
			return err
		}
	}
	return nil
}

func (c *upstreamChecks) checkRewind(ctx context.Context, header sinkwatermark.HeaderValue) error {
	if header.Rewind == 0 || c.checked == nil || c.checked[header.Rewind] {
		return nil
	}
	err := c.env.CheckRewind(ctx, c.topic, header)
	c.checked[header.Rewind] = err == nil
	return err
}

func (c *upstreamChecks) checkStream(ctx context.Context, records int64) error {
	if c.stream == nil || records == 0 || c.isStream && !c.stream.Contents().IsTable() {
		return nil
	}
	err := c.env.CheckStream(ctx, c.split.node, c.topic, c.stream.Contents())
	c.isStream = err == nil
	return err
}

// checkWriter fails if the split follows the watermark of an upstream pipeline whose commits it may not see.
func (c *upstreamChecks) checkWriter(ctx context.Context, header sinkwatermark.HeaderValue) error {
	t := &c.split.time
	if t.upstream == nil || header.Pipeline == c.visible || !t.Heeds(&header) {
		return nil
	}
	err := t.upstream.source.CheckWriter(ctx, header.Pipeline)
	if err == nil {
		c.visible = header.Pipeline
	}
	return err
}

// checkVersions fails if a joined table lacks versions, or only warns with --accept-gap. A snapshot needs only the last
// versions.
func (c *upstreamChecks) checkVersions(header sinkwatermark.HeaderValue) error {
	s := c.split
	if header.Order.Flags&sinkwatermark.SkippedVersions == 0 || c.warned || !s.time.IsTable() || !s.time.Heeds(&header) || s.time.InSnapshot() {
		return nil
	}
	text := fmt.Sprintf("pipeline %s has written only the last of several versions of a key, so rows can be joined with an older one; "+
		"write on_silence: wait in the event_time of its sources, and let only topic sinks read that table, with no filter between", header.Pipeline)
	if !c.env.AcceptGap {
		return fmt.Errorf("%s. Then run this pipeline once with --accept-gap, which passes what is written already", text)
	}
	c.warned = true
	s.warn(s.node.Name, text)
	return nil
}
