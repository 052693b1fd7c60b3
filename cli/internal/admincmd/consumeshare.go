package admincmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/cli/internal/queue"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/internal/kafka/logview"
	"github.com/millrace/millrace/internal/text/shell"
	"github.com/millrace/millrace/internal/wait"
)

const (
	// fileBatch is how many records are taken at a time if all are sure to be printed. It is Kafka's default.
	fileBatch = 500
	// stopDelay is how long after Ctrl-C the records in hand may take to be read and accepted.
	stopDelay = term.StopGrace / 2
	// positionWait is how long a partition must be idle to count as finished if the group has no offset in it.
	// Apache Kafka stores none before the first acknowledgement.
	positionWait = 3 * time.Second
	// registryRetry is the pause before the registry is asked again.
	registryRetry = time.Second
)

// checkShare refuses the flags whose choice a share group makes for all its members.
func (f *consumeFlags) checkShare(c *cobra.Command) error {
	group, config := shell.Quote(f.share), "millrace config set "+shell.Quote("group/"+f.share)
	switch given := c.Flags().Changed; {
	case !given("share"):
	case f.share == "":
		return term.Usagef("--share is empty: name a share group")
	case given("from"):
		return term.Usagef("--from does not go with --share, since the group has one position for all members: move it with `millrace group seek %s --to WHERE`, "+
			"or before its first use run `%s share.auto.offset.reset=latest` to skip the records that are there", group, config)
	case given("partition"):
		return term.Usagef("--partition does not go with --share, since the group assigns the partitions: leave it out")
	case given("uncommitted"):
		return term.Usagef("--uncommitted does not go with --share: the group decides for all members: run `%s share.isolation.level=read_uncommitted`", config)
	}
	return nil
}

// shareConsumer is a run of consume --share.
type shareConsumer struct {
	*consumeFlags
	term     *term.Terminal
	conn     *client.Connection
	client   *client.Client
	topic    string
	unframer *unframer
	out      *bufio.Writer
	bounds   map[client.TopicPartition]logview.Bounds // when the command began
	reset    string                                   // where the group starts in a new topic
	millrace bool                                     // the brokers store a position as soon as they have found it

	unreachable bool // the user has been told so
}

func (s *shareConsumer) run(ctx context.Context) error {
	if err := s.prepare(ctx); err != nil {
		return fmt.Errorf("--share %s: %w", s.share, err)
	}
	closed := make(chan os.Signal, 1) // SIGPIPE would end the process before it has left the group
	signal.Notify(closed, syscall.SIGPIPE)
	defer signal.Stop(closed)

	o := queue.Options{Group: s.share, Topic: s.topic, Batch: 1, Unconfirmed: func(tp client.TopicPartition, err error) {
		if errors.Is(err, kerr.InvalidRecordState) {
			err = errors.New("their lock has expired, or was lost with a connection or a leader")
		}
		s.term.Warn("notice", fmt.Sprintf("records of %s may be delivered again, since their acknowledgement failed: %v", tp, err))
	}}
	o.Refused = func(err error) { s.term.Warn("notice", "waiting for renewed credentials: "+err.Error()) }
	if s.Count == 0 && s.term.OutIsFile() {
		o.Batch = fileBatch
	}
	member, err := queue.Join(s.conn, o)
	if err != nil {
		return err
	}
	defer member.Leave()
	err = s.take(ctx, member)
	if errors.Is(err, syscall.EPIPE) || errors.Is(err, context.Canceled) && ctx.Err() != nil {
		err = nil
	}
	return errors.Join(err, s.unframer.result())
}

// prepare finds the faults that franz-go would retry for ever, and warns if a new group will skip records.
func (s *shareConsumer) prepare(ctx context.Context) error {
	versions, err := kmsg.NewPtrApiVersionsRequest().RequestWith(ctx, s.conn.Cluster())
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(versions.FinalizedFeatures, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
		return f.Name == "share.version" && f.MaxVersionLevel > 0
	}) {
		return errors.New("the cluster has no share groups: upgrade all nodes and run `millrace cluster finalize`; Apache Kafka needs 4.2 or newer, with the feature share.version")
	}
	s.millrace = slices.ContainsFunc(versions.FinalizedFeatures, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool { return f.Name == clusterapi.VersionFeature })
	if s.term.OutIsFile() { // an unwritable one must not cost the records a delivery
		if _, err := s.term.Write(nil); err != nil {
			return err
		}
	}
	v, err := s.view(ctx)
	if err != nil {
		return err
	}
	positions, err := s.positions(ctx, v)
	if err != nil {
		return err
	}
	partitions, err := v.Select(s.topic)
	if err != nil {
		return err
	}
	s.bounds = v.Bounds(ctx, partitions, logview.Target{}, client.ReadCommitted)
	hasRecords := slices.ContainsFunc(partitions, func(tp client.TopicPartition) bool { return s.bounds[tp].End > s.bounds[tp].Start })
	if s.reset = s.offsetReset(ctx); len(positions) == 0 && hasRecords && s.reset == "latest" {
		s.term.Warn("notice", fmt.Sprintf("share group %s is new to %s and has share.auto.offset.reset=latest, so it skips the records that are already there. To get them, stop its members and run `millrace group seek %s --to start --topic %[2]s`",
			s.share, s.topic, shell.Quote(s.share)))
	}
	return nil
}

// offsetReset assumes the default if the user may not read the group's settings.
func (s *shareConsumer) offsetReset(ctx context.Context) string {
	configs, _ := resource{group: s.share}.configs(ctx, s.conn)
	for _, c := range configs {
		if c.Key == "share.auto.offset.reset" {
			return deref(c.Value)
		}
	}
	if s.millrace {
		return "earliest"
	}
	return "latest"
}

func (s *shareConsumer) view(ctx context.Context) (*logview.View, error) {
	return logview.Open(ctx, s.conn.Cluster(), logview.Options{Topic: s.topic})
}

// positions returns the partitions of the topic in which the group has an offset.
func (s *shareConsumer) positions(ctx context.Context, v *logview.View) (map[int32]logview.GroupPartition, error) {
	g, err := v.Group(ctx, s.share)
	if errors.Is(err, logview.ErrNoGroup) {
		return nil, nil
	}
	if err == nil && g.Type != logview.Share {
		err = errors.New("a pipeline or a consumer group has this name: choose another")
	}
	positions := map[int32]logview.GroupPartition{}
	for _, p := range g.Partitions {
		if p.Topic == s.topic && (p.Committed != nil || p.Error != "") {
			positions[p.Partition] = p
		}
	}
	return positions, err
}

// take prints records until there is a reason to stop.
func (s *shareConsumer) take(ctx context.Context, member *queue.Member) error {
	lingering, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	watching.Go(func() { s.explainStalls(lingering) })
	defer context.AfterFunc(ctx, func() { time.AfterFunc(stopDelay, cancel) })()
	for printed := int64(0); ctx.Err() == nil && !s.term.OutIsClosed() && (s.Count == 0 || printed < s.Count); {
		n, err := member.Take(lingering, func(tp client.TopicPartition, r *client.Records) error { return s.deliver(lingering, tp, r) })
		if err != nil {
			return err
		}
		printed += int64(n)
		if n == 0 {
			if done, err := s.finished(ctx, member.Idle()); done || err != nil {
				return err
			}
		}
	}
	return nil
}

// deliver returns once the record is in the file, on the screen, or with the pipe's reader. It waits
// for the registry, since each restart of a command that failed would cost the record a delivery.
func (s *shareConsumer) deliver(ctx context.Context, tp client.TopicPartition, r *client.Records) error {
	err := s.decodeAndPrint(ctx, s.out, s.unframer, tp, r)
	if codec.Halts(err) && ctx.Err() == nil {
		s.term.Warn("notice", fmt.Sprintf("holding offset %d of %s until it can be decoded: %v", r.Offset, tp, err))
	}
	for codec.Halts(err) {
		if wait.For(ctx, registryRetry) != nil {
			return ctx.Err()
		}
		s.unframer.decoder.Forget()
		err = s.decodeAndPrint(ctx, s.out, s.unframer, tp, r)
	}
	if err != nil {
		return err
	}
	if err := s.out.Flush(); err != nil {
		return err
	}
	return s.term.AwaitRead(ctx)
}

// finished reports whether the group has finished the records that the topic had when the command began.
// With --follow it only checks that the topic still exists.
func (s *shareConsumer) finished(ctx context.Context, idle time.Duration) (bool, error) {
	v, err := s.view(ctx)
	if err != nil {
		if !s.unreachable && ctx.Err() == nil {
			s.term.Warn("notice", fmt.Sprintf("waiting for the brokers: %v", err))
		}
		s.unreachable = true
		return false, nil
	}
	s.unreachable = false
	if _, err := v.Select(s.topic); err != nil || s.Follow {
		return false, err
	}
	positions, err := s.positions(ctx, v)
	for tp, b := range s.bounds {
		p, known := positions[tp.Partition]
		switch {
		case !known && idle >= positionWait && b.Err == nil && (!s.millrace && s.reset != "earliest" || b.Start == b.End):
		case p.Lag != nil && *p.Lag == 0:
		case p.Committed != nil && b.Err == nil && *p.Committed >= b.End:
		default:
			return false, err
		}
	}
	return true, err
}
