package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/engine/internal/access"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/membership"
	"github.com/millrace/millrace/engine/internal/overview"
	"github.com/millrace/millrace/engine/internal/statuslog"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/operators/columnar"
)

// A rewind writes results again, and the records that they replace stay in the topic as outdated records.
// RewindDownstream makes the existing readers skip them. This file does the same for a pipeline that begins to read the
// topic later.

// rewindPoll is how often a new reader asks whether the rewind of its writer has ended.
const rewindPoll = time.Second

// skipOutdated makes a pipeline that begins to read a topic skip the records that earlier rewinds of the topic's
// writers have outdated. It sends no request if the pipeline has no new topic. If it has waited for a rewind, the
// take-over must begin again.
func (r *runner) skipOutdated(ctx context.Context, found *committed.RecoveryScan, lease *membership.Lease) (waited bool, err error) {
	if r.Distributed() { // the take-over before the layout has done it
		return false, nil
	}
	s := r.newOutdatedSearch()
	for _, topic := range r.Last.Topics.Added() {
		end, err := outputs.MarkEnd(ctx, r.Client, topic)
		if err != nil {
			return false, err
		}
		if end != nil && slices.ContainsFunc(end.Offsets, func(offset int64) bool { return offset > 0 }) {
			s.partitions[topic] = len(end.Offsets)
		}
	}
	if len(s.partitions) == 0 {
		return false, nil
	}
	pipelines, err := ListPipelines(ctx, r.Client.Cluster())
	if err != nil && !errors.Is(err, client.ErrNotAuthorized) {
		return false, fmt.Errorf("list the pipelines: %w", err)
	}
	pipelines = slices.DeleteFunc(pipelines, func(name string) bool { return name == r.Plan.Graph.Name })
	for _, name := range pipelines { // first, so that the search sees a rewind that ends meanwhile
		if waited, err := r.awaitRewind(ctx, name, slices.Collect(maps.Keys(s.partitions)), lease); waited || err != nil {
			return waited, err
		}
	}
	rewinds, err := s.find(ctx, pipelines)
	if err != nil {
		return false, err
	}
	r.Last.Rewinds.SkipOutdated(found, rewinds)
	return false, nil
}

// awaitRewind waits while a rewind holds the pipeline writer, if that pipeline writes any of the topics. The rewind
// began without knowing this reader, so it would not make the reader skip anything.
func (r *runner) awaitRewind(ctx context.Context, writer string, topics []string, lease *membership.Lease) (waited bool, err error) {
	status := statuslog.NewTopic(writer)
	for ; r.Worker != rewindWorker; waited = true {
		err := status.CatchUp(ctx, r.Client)
		if errors.Is(err, client.ErrNotAuthorized) || errors.Is(err, client.ErrUnknownTopic) {
			break
		} else if err != nil {
			return waited, err
		}
		_, hold, _ := status.Orders()
		i := slices.IndexFunc(topics, hold.Outdates)
		if i < 0 {
			break
		}
		if !waited {
			cause := fmt.Sprintf("pipeline %s, which writes topic %s, is being rewound; if that command has ended, repeat it", writer, topics[i])
			r.Logger.Warn("the pipeline waits to start", "cause", cause)
			r.Progress.Life.Set(StatusRetrying, cause)
		}
		select {
		case <-time.After(rewindPoll):
		case <-lease.Lost:
			return true, nil
		case <-ctx.Done():
			return true, context.Cause(ctx)
		}
	}
	return waited, nil
}

// newRewindCheck returns the check that runs when a watermark header shows that its writer was rewound. The check fails
// if the rewind has missed this pipeline, and skipOutdated has not found it either. The pipeline has then read the
// outdated records, and must not count their replacements too.
func (r *runner) newRewindCheck() dataflow.RewindCheck {
	skips, beganBefore := r.Last.Rewinds.Skips(), r.Last.Positions.BeganBefore()
	return func(ctx context.Context, topic string, tag sinkwatermark.HeaderValue) error {
		if skips(topic, tag.Rewind) {
			return nil
		}
		s, writers := r.newOutdatedSearch(), []string{tag.Pipeline}
		s.partitions[topic] = 0 // only find needs the count
		rewinds, err := s.ofTopic(ctx, topic, writers, writers)
		i := slices.IndexFunc(rewinds, func(rewind committed.ChainRewind) bool { return rewind.Stamp == tag.Rewind })
		if err != nil || i < 0 || !beganBefore(rewinds[i]) {
			return err
		}
		if has, err := rewinds[i].HasRecords(ctx, s.client); !has { // the pipeline forgets such a rewind
			return err
		}
		return s.missedRewindError(ctx, tag.Pipeline, rewinds[i])
	}
}

// missedRewindError returns the error of a pipeline that a writer's rewind has missed. The error is transient, so that
// the workers continue by themselves after another rewind. A second rewind finds the pipeline only if the pipeline's
// last commit names the topic.
func (s *outdatedSearch) missedRewindError(ctx context.Context, writer string, rewind committed.ChainRewind) error {
	reads, err := overview.Reads(ctx, s.client, s.needs.Pipeline)
	if err != nil {
		return err
	}
	remedy := "delete this pipeline and its results, and run it from the start"
	if _, named := reads[rewind.Topic]; named {
		to := "earliest"
		if rewind.To != columnar.MinTime {
			to = time.UnixMicro(rewind.To).UTC().Format(time.RFC3339Nano)
		}
		remedy = fmt.Sprintf("run `millrace pipeline rewind %s --to %s --downstream` again, or %s", writer, to, remedy)
	}
	return connectors.Transient(fmt.Errorf("a rewind of pipeline %s has missed this pipeline, which would now count rows of topic %s twice; %s", writer, rewind.Topic, remedy))
}

// outdatedSearch finds the rewinds that have outdated records of some topics. A rewind is recorded in its writer's
// splits topic, or, once the writer is deleted, in a topic with topicname.OutdatedSuffix. Missing ACLs fail the search
// only if there is evidence that a topic was rewound.
type outdatedSearch struct {
	client     *client.Client
	needs      access.Needs
	partitions map[string]int // by topic

	// A pattern can match hundreds of topics, so each of these is asked for only once.
	listed  []*client.Topic
	rewinds map[string][]committed.ChainRewind // by writer
}

func (r *runner) newOutdatedSearch() *outdatedSearch {
	return &outdatedSearch{
		client: r.Client, needs: access.Needs{Pipeline: r.Plan.Graph.Name, Principal: r.Principal},
		partitions: map[string]int{}, rewinds: map[string][]committed.ChainRewind{},
	}
}

func (s *outdatedSearch) find(ctx context.Context, pipelines []string) (all []committed.ChainRewind, err error) {
	for _, topic := range slices.Sorted(maps.Keys(s.partitions)) {
		rewound, err := overview.RewoundWriters(ctx, s.client, topic, s.partitions[topic])
		if err != nil {
			return nil, err
		}
		rewinds, err := s.ofTopic(ctx, topic, pipelines, rewound)
		if err != nil {
			return nil, err
		}
		all = append(all, rewinds...)
	}
	return all, nil
}

// ofTopic returns the rewinds of a topic that the given pipelines, or deleted writers, have recorded. rewound lists the
// writers whose watermark headers show that they were rewound.
func (s *outdatedSearch) ofTopic(ctx context.Context, topic string, pipelines, rewound []string) (all []committed.ChainRewind, err error) {
	if s.listed == nil {
		if s.listed, err = s.client.ListTopics(ctx); err != nil {
			return nil, err
		}
	}
	isListed := func(name string) bool {
		return slices.ContainsFunc(s.listed, func(t *client.Topic) bool { return t.Name == name })
	}
	kept := topic + topicname.OutdatedSuffix
	needsKept := isListed(kept)
	for _, writer := range rewound {
		needsKept = needsKept || !isListed(writer+topicname.SplitsSuffix) // the writer may have been deleted
	}
	var denied []string
	for _, name := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(pipelines, rewound)))) {
		rewinds, needed, err := s.ofWriter(ctx, name, topic, slices.Contains(rewound, name))
		if err != nil {
			return nil, fmt.Errorf("look for records that a rewind of pipeline %s has outdated: %w", name, err)
		}
		if needed {
			denied = append(denied, name+topicname.SplitsSuffix)
		}
		all = append(all, rewinds...)
	}
	if needsKept {
		rewinds, err := overview.KeptRewinds(ctx, s.client, topic)
		if errors.Is(err, client.ErrNotAuthorized) {
			denied = append(denied, kept)
		} else if err != nil {
			return nil, fmt.Errorf("read topic %s: %w", kept, err)
		}
		all = append(all, rewinds...)
	}
	if denied != nil {
		return nil, s.needs.OutdatedReadDenied(topic, denied)
	}
	return all, nil
}

// ofWriter returns the rewinds of a topic that a pipeline has recorded. denied is set if the pipeline has such rewinds,
// but the ACLs keep the reader from reading them.
func (s *outdatedSearch) ofWriter(ctx context.Context, pipeline, topic string, rewound bool) (rewinds []committed.ChainRewind, denied bool, err error) {
	rewinds, known := s.rewinds[pipeline]
	if !known {
		rewinds, err = overview.RewoundOutputs(ctx, s.client, pipeline, func(written string) bool {
			_, sought := s.partitions[written]
			return sought
		})
	}
	if err == nil {
		s.rewinds[pipeline] = rewinds
	}
	if !errors.Is(err, client.ErrNotAuthorized) {
		return slices.DeleteFunc(slices.Clone(rewinds), func(r committed.ChainRewind) bool { return r.Topic != topic }), false, err
	}
	if rewound {
		return nil, true, nil
	}
	denied, err = overview.Outdates(ctx, s.client, pipeline, topic)
	return nil, denied, err
}
