package queries

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/console/internal/tablecache"
	"github.com/millrace/millrace/internal/outputs"
	"github.com/millrace/millrace/internal/topicname"
	"github.com/millrace/millrace/log/client"
)

// input is the part of the log that holds one of a query's sources, as it was before the query read it.
type input struct {
	topics []string // the one with the rows, and then a sink's status topic
	states []tablecache.State
	policy string // see readPolicy
	table  bool   // only the last record of each key matters
}

// inputs are all on which an answer depends.
type inputs []*input

// findInputs returns nil if a query cannot read one of its sources. Its child then finds the words for that.
func findInputs(ctx context.Context, q *query) (all inputs) {
	for _, source := range q.sources {
		in := findInput(ctx, q, source)
		if in == nil {
			return nil
		}
		all = append(all, in)
	}
	return all
}

func (all inputs) every(holds func(*input) bool) bool {
	return !slices.ContainsFunc(all, func(in *input) bool { return !holds(in) })
}

func (all inputs) topics() (names []string) {
	for _, in := range all {
		names = append(names, in.topics...)
	}
	return names
}

// cached returns a function that answers requests from the copies of the inputs that are tables; see logpipe.Server.
func (all inputs) cached(ctx context.Context, tables *tablecache.Cache, cluster client.Cluster) func(context.Context, kmsg.Request) kmsg.Response {
	var snapshots []*tablecache.Snapshot
	for _, in := range all {
		if !in.table {
			continue
		}
		if snapshot := tables.Snapshot(ctx, cluster, in.topics[0]); snapshot != nil {
			snapshots = append(snapshots, snapshot)
		}
	}
	return func(ctx context.Context, req kmsg.Request) kmsg.Response {
		for _, snapshot := range snapshots {
			if resp := snapshot.Answer(ctx, req); resp != nil {
				return resp
			}
		}
		return nil
	}
}

func findInput(ctx context.Context, q *query, source string) *input {
	cluster := q.cluster
	topic, name, isSink := strings.Cut(source, ":")
	if !topicname.Valid(topic) {
		return nil
	}
	in := &input{topics: []string{topic}}
	if isSink {
		all, err := outputs.Read(ctx, cluster, topic)
		if err != nil {
			return nil
		}
		sink, err := all.Sink(name)
		if err != nil {
			return nil
		}
		in.topics = []string{sink.Topic, all.Pipeline + topicname.StatusSuffix}
		// Outdated records are matched by counting, which includes those that are replaced.
		in.table = sink.Table && !q.job.Query.Records && all.LastOutdated(sink.Topic) == 0
	}
	if !in.allows(ctx, q) {
		return nil
	}
	var err error
	if in.policy, err = in.readPolicy(ctx, cluster); err != nil {
		return nil
	}
	if in.states, err = in.readStates(ctx, cluster); err != nil {
		return nil
	}
	return in
}

// allows reports whether a query's visitor can read the input now.
func (in *input) allows(ctx context.Context, q *query) bool {
	return (q.topics == nil || slices.Contains(q.topics, in.topics[0])) && tablecache.CanRead(ctx, q.cluster, in.topics...)
}

// samePolicy reports whether a visitor would take the topic for the same: a table, a stream, or unknown.
func (in *input) samePolicy(ctx context.Context, cluster client.Cluster) bool {
	policy, err := in.readPolicy(ctx, cluster)
	return err == nil && policy == in.policy
}

// unchanged reports whether the topics still have the same records.
func (in *input) unchanged(ctx context.Context, cluster client.Cluster) bool {
	states, err := in.readStates(ctx, cluster)
	return err == nil && slices.EqualFunc(states, in.states, tablecache.State.Equal)
}

// readPolicy returns the topic's cleanup.policy. It returns "" without the right to see that, and for a sink, whose queries do not ask.
func (in *input) readPolicy(ctx context.Context, cluster client.Cluster) (string, error) {
	if len(in.topics) > 1 {
		return "", nil
	}
	configs, err := client.New(cluster, client.Options{}).TopicConfigs(ctx, in.topics[0])
	if errors.Is(err, client.ErrNotAuthorized) {
		return "", nil
	}
	return configs["cleanup.policy"], err
}

func (in *input) readStates(ctx context.Context, cluster client.Cluster) (states []tablecache.State, err error) {
	add := func(topic string, end client.OffsetSpec) {
		state, failed := tablecache.ReadState(ctx, cluster, topic, end)
		states, err = append(states, state), errors.Join(err, failed)
	}
	add(in.topics[0], client.LastStable)
	for _, status := range in.topics[1:] { // a query reads it at both isolation levels
		add(status, client.LastStable)
		add(status, client.HighWatermark)
	}
	return states, err
}
