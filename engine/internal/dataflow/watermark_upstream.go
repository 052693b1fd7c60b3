package dataflow

import (
	"context"
	"errors"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/wait"
)

// askEvery is how often a source asks for an upstream pipeline's committed watermark while a split waits for it: four times a
// second.
const askEvery = 250 * time.Millisecond

// upstreamPoller asks the log how far the pipelines that write a source's topic have come. It has a goroutine of its own.
// eventtime's upstream_writers.go stores the answers, and its split_upstream.go has what the splits do with them.
type upstreamPoller struct {
	source connector.WatermarkSource
	wakeup wait.Signal

	shared  *sharedTime
	writers eventtime.Writers // guarded by the lock of shared
}

// upstreamHeaders returns r if it can find watermark headers that the source must follow, and otherwise nil.
func upstreamHeaders(p *plan.Plan, n *dsl.Node, r connectors.Reader) connector.WatermarkReader {
	reader, hasHeaders := r.(connector.WatermarkReader)
	if !hasHeaders || n.EventTime == nil || byArrival(n) || p.IsTableSource(n) && !awaitsTable(p, n) {
		return nil
	}
	return reader
}

// upstreamPollerOf returns the poller that a source's splits share. It is nil in a backfill, and if the end of input ends all waits.
func (b *Builder) upstreamPollerOf(n *dsl.Node, source connectors.Source) *upstreamPoller {
	endsForGood := b.env.Plan.Temporary && n.Source.Bounded
	if live, is := source.(connector.WatermarkSource); is && !endsForGood && b.pollers[n] == nil {
		b.pollers[n] = &upstreamPoller{source: live, wakeup: wait.NewSignal(), shared: b.time}
	}
	return b.pollers[n]
}

// run asks about the upstream pipelines that splits wait for, until ctx ends. It fails if ACLs hide such a pipeline,
// and ignores other errors, since the splits' readers report a log that cannot be reached.
func (u *upstreamPoller) run(ctx context.Context) error {
	for {
		select {
		case <-u.wakeup:
		case <-ctx.Done():
			return nil
		}
		u.shared.lock()
		wanted := u.writers.TakeWanted()
		u.shared.unlock()
		for _, writer := range wanted {
			if _, err := u.ask(ctx, writer); isWriterDenied(err) {
				return err
			}
		}
		if err := wait.For(ctx, askEvery); err != nil {
			return nil
		}
	}
}

// ask reads an upstream pipeline's committed watermark and the topic's end offsets, and stores and returns that answer.
func (u *upstreamPoller) ask(ctx context.Context, writer sinkwatermark.Writer) (*eventtime.Answer, error) {
	u.shared.lock()
	question := u.writers.Ask(writer, time.Now())
	u.shared.unlock()
	var committed *int64
	if question.ReadsCommit {
		id, err := u.source.CommitID(ctx, writer.Pipeline)
		if err != nil {
			return nil, err
		}
		if watermark, found := sinkwatermark.CommittedIn(id)[writer.Target]; found {
			committed = &watermark
		}
	}
	ends, err := u.source.Ends(ctx)
	if err != nil {
		return nil, err
	}
	u.shared.lock()
	defer u.shared.unlock()
	return u.writers.Answer(question, committed, ends), nil
}

// askUpstream asks once more at the end of bounded input, for a split that waits for an upstream pipeline. If that fails,
// the results stay provisional.
func (s *splitTask) askUpstream(ctx context.Context) error {
	writer, waits := s.time.AwaitedWriter()
	if !waits {
		return nil
	}
	answer, err := s.time.upstream.ask(ctx, writer)
	if isWriterDenied(err) {
		return err
	}
	s.time.FollowAnswer(answer, eventtime.Read{Partition: s.split.Partition, Position: s.position})
	return s.sendWatermark()
}

func isWriterDenied(err error) bool {
	_, denied := errors.AsType[*connector.WriterDenied](err)
	return denied
}
