package dataflow

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
)

// RewindCheck fails if the pipeline has read records of a topic that an upstream pipeline's rewind has outdated. It gets the
// watermark header of a batch that was written after that rewind. It is safe for concurrent use.
type RewindCheck func(ctx context.Context, topic string, header sinkwatermark.HeaderValue) error

// upstreamChecks stops a split before it delivers a batch whose watermark header shows that results would be wrong: the
// upstream pipeline was rewound, or has left out versions of a table.
type upstreamChecks struct {
	env    *Env
	split  *splitTask
	reader connector.WatermarkReader

	checked map[int64]bool // the stamps of the rewinds that have passed the check; nil for a table, which counts nothing twice
	warned  bool           // it has warned that the table lacks versions
}

func newUpstreamChecks(env *Env, s *splitTask) *upstreamChecks {
	reader, hasHeaders := s.reader.(connector.WatermarkReader)
	if !hasHeaders || env.CheckRewind == nil {
		return nil
	}
	c := &upstreamChecks{env: env, split: s, reader: reader}
	if !env.Plan.IsTableSource(s.node) {
		c.checked = map[int64]bool{}
	}
	return c
}

// check examines the watermark headers of the last read. It accepts a nil receiver.
func (c *upstreamChecks) check(ctx context.Context) error {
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

func (c *upstreamChecks) checkRewind(ctx context.Context, header sinkwatermark.HeaderValue) error {
	if header.Rewind == 0 || c.checked == nil || c.checked[header.Rewind] {
		return nil
	}
	err := c.env.CheckRewind(ctx, c.env.Plan.SourceTopic(c.split.node), header)
	c.checked[header.Rewind] = err == nil
	return err
}

// checkVersions handles a joined table that lacks versions. It fails if the source has `on_silence: wait` and --accept-gap is
// not given, and otherwise warns. A snapshot needs only the last versions.
func (c *upstreamChecks) checkVersions(header sinkwatermark.HeaderValue) error {
	s := c.split
	if header.Order.Flags&sinkwatermark.SkippedVersions == 0 || c.warned || !s.time.IsTable() || !s.time.Heeds(&header) || s.time.InSnapshot() {
		return nil
	}
	text := fmt.Sprintf("pipeline %s has written only the last of several versions of a key, so rows can be joined with an older one; "+
		"give its sources on_silence: wait, and let only topic sinks read that table, with no filter between", header.Pipeline)
	if s.node.EventTime.StatesWait() && !c.env.AcceptGap {
		return fmt.Errorf("%s. Then run this pipeline once with --accept-gap, which passes what is written already. "+
			"To accept such joins for good, replace on_silence: wait by idle in this source", text)
	}
	c.warned = true
	s.warn(s.node.Name, text)
	return nil
}
