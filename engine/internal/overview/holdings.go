package overview

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/engine/internal/migrate"
	"github.com/millrace/millrace/engine/internal/statuslog"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/kafka/topicname"
)

// Holdings lists the topics and data that a pipeline has in the log, and so what deleting the pipeline would remove.
type Holdings struct {
	// Topics are the topics that the pipeline has created. The splits and status topics, which prove that the pipeline
	// exists, come last.
	Topics []string
	// Namesakes are topics with the name of an internal topic, for which nothing shows that they are the pipeline's.
	Namesakes []string
	// LateRows is the topic that keeps the pipeline's late rows, or "". The rows are the user's, so Topics has it only if it is empty.
	LateRows string
	// Hidden are topics that the pipeline has used, and that the caller may not see or that are gone.
	Hidden []string
	// Operators names the operators that have state. Connected names the sources that keep something on the external
	// system that they read.
	Operators, Connected []string
	// Undelivered counts the rows that wait in an outbox, by sink. Unread counts the offsets that wait in an
	// intake, by source.
	Undelivered, Unread map[string]int64
	// Held is set if a command has sent the workers out of the group, so that they may be waiting unseen.
	Held bool
}

// Holdings returns what the pipeline has in the log, or ErrUnknownPipeline. A name alone proves nothing: a
// user's topic can be called orders.changelog or orders.outbox.events.
func (o *Observer) Holdings(ctx context.Context, c *client.Client) (h Holdings, err error) {
	listed, err := c.ListTopics(ctx)
	if err != nil {
		return h, err
	}
	find := func(suffix string) int {
		return slices.IndexFunc(listed, func(t *client.Topic) bool { return t.Name == o.name+suffix })
	}
	if i := find(topicname.LateSuffix); i >= 0 {
		if empty, _ := isEmpty(ctx, c, logrange.Partitions(listed[i].Name, len(listed[i].Partitions))); empty { // if in doubt, it stays
			h.Topics = append(h.Topics, listed[i].Name)
		} else {
			h.LateRows = listed[i].Name
		}
	}
	awaitsWorkers := find(topicname.ShardsSuffix) >= 0 && find(topicname.ExchangeSuffix) >= 0
	listed = slices.DeleteFunc(listed, func(t *client.Topic) bool { return topicname.PipelineOf(t.Name) != o.name })
	last, distributed, err := o.lastEpoch(ctx, c)
	if err = cmp.Or(err, committed.CheckFormat(o.name, last.Format)); err != nil { // a newer format may have further topics
		return h, err
	}
	recorded := recordedTopics(o.name, last, distributed)
	for _, t := range listed {
		own, err := o.owns(ctx, c, t, last, recorded, awaitsWorkers)
		switch {
		case err != nil:
			return h, err
		case own:
			h.Topics = append(h.Topics, t.Name)
		default:
			h.Namesakes = append(h.Namesakes, t.Name)
		}
	}
	proof := []string{o.name + topicname.SplitsSuffix, o.name + topicname.StatusSuffix}
	if !slices.ContainsFunc(h.Topics, func(t string) bool { return slices.Contains(proof, t) }) {
		return Holdings{}, ErrUnknownPipeline
	}
	slices.Sort(h.Namesakes)
	slices.Sort(h.Topics)
	slices.SortStableFunc(h.Topics, func(a, b string) int { return slices.Index(proof, a) - slices.Index(proof, b) })
	h.Hidden = slices.DeleteFunc(recorded, func(t string) bool { return slices.Contains(h.Topics, t) })
	if status := statuslog.NewTopic(o.name); slices.Contains(h.Topics, status.Name()) {
		if err := status.CatchUp(ctx, c); err != nil {
			return h, err
		}
		h.Held = status.Board().Hold.On
	}
	return h, o.addContents(ctx, c, &h, last)
}

// lastEpoch returns the last epoch's record, which is empty if there is none, and whether the pipeline has ever been distributed.
func (o *Observer) lastEpoch(ctx context.Context, c *client.Client) (last *committed.Record, distributed bool, err error) {
	last = new(committed.Record)
	splits, shards := tail{keys: []string{committed.EpochKey, committed.DeltaKey, committed.LayoutKey}}, tail{keys: []string{committed.EpochKey}, window: shardsWindow}
	var l *layout.Layout
	if found, err := splits.readFirst(ctx, c, o.name+topicname.SplitsSuffix); !found {
		return last, false, err
	}
	if err := errors.Join(splits.decodeEpoch(last), splits.decode(0, committed.LayoutKey, &l)); err != nil || !l.Distributed() {
		return last, l != nil, err
	}
	if found, err := shards.readFirst(ctx, c, o.name+topicname.ShardsSuffix); !found {
		return last, true, err
	}
	var first committed.Record // shard 0 has the outboxes and intakes
	err = shards.decode(0, committed.EpochKey, &first)
	if first.Epoch > l.Epoch {
		last.Outboxes, last.Offsets = first.Outboxes, first.Offsets
	}
	return last, true, err
}

// readFirst reads the first partition of a topic, if that exists.
func (t *tail) readFirst(ctx context.Context, c *client.Client, name string) (found bool, err error) {
	topic, err := c.DescribeTopic(ctx, name)
	if errors.Is(err, client.ErrUnknownTopic) {
		return false, nil
	} else if err == nil {
		err = t.catchUp(ctx, c, topic, 1)
	}
	return err == nil, err
}

// recordedTopics returns the internal topics that a pipeline's last epoch shows it to have.
func recordedTopics(pipeline string, last *committed.Record, distributed bool) (all []string) {
	if last.Epoch > 0 {
		all = append(all, pipeline+topicname.SplitsSuffix)
	}
	if len(last.Names.Owners(dsl.Operator))+len(last.Dropped) > 0 {
		all = append(all, pipeline+topicname.ChangelogSuffix)
	}
	if distributed {
		all = append(all, pipeline+topicname.ShardsSuffix, pipeline+topicname.ExchangeSuffix)
	}
	for as := range last.Outboxes {
		all = append(all, topicname.OfNode(pipeline, topicname.Outbox, as))
	}
	for _, as := range last.Intakes {
		all = append(all, topicname.OfNode(pipeline, topicname.Intake, as))
	}
	slices.Sort(all)
	return all
}

// owns reports whether a topic with an internal name is the pipeline's. awaitsWorkers is set if both topics for
// several workers exist, which a start creates before any record names them.
func (o *Observer) owns(ctx context.Context, c *client.Client, t *client.Topic, last *committed.Record, recorded []string, awaitsWorkers bool) (bool, error) {
	suffix := strings.TrimPrefix(t.Name, o.name)
	switch {
	case slices.Contains(recorded, t.Name), slices.Contains(last.UnusedTopics, t.Name), slices.Contains(migrate.UnrecordedTopics(o.name, last), t.Name):
		return true, nil
	case suffix == topicname.StatusSuffix, suffix == topicname.ReplaysSuffix, suffix == topicname.ArrivalsSuffix:
		return true, nil
	case awaitsWorkers && (suffix == topicname.ShardsSuffix || suffix == topicname.ExchangeSuffix):
	case last.Epoch > 0, strings.HasPrefix(suffix, topicname.Outbox), suffix == topicname.ShardsSuffix, suffix == topicname.ExchangeSuffix:
		return false, nil
	}
	// A run that failed before its first commit has created its topics, and left them empty.
	return isEmpty(ctx, c, logrange.Partitions(t.Name, len(t.Partitions)))
}

// isEmpty reports whether some partitions have no committed record.
func isEmpty(ctx context.Context, c *client.Client, partitions []client.TopicPartition) (bool, error) {
	from, to, err := logrange.Bounds(ctx, c, client.LastStable, partitions...)
	if err != nil {
		return false, err
	}
	errRecord := errors.New("a record")
	if err = scan(ctx, c, from, to, func(client.TopicPartition, *client.Records) error { return errRecord }); errors.Is(err, errRecord) {
		return false, nil
	}
	return err == nil, err
}

// addContents adds to h the state and the waiting rows that would be lost if the topics were deleted.
func (o *Observer) addContents(ctx context.Context, c *client.Client, h *Holdings, last *committed.Record) error {
	sources, sinks := last.Names.Owners(dsl.Source), last.Names.Owners(dsl.Sink)
	h.Operators = slices.Sorted(maps.Values(last.Names.Owners(dsl.Operator)))
	for as := range last.UIDs {
		if name := sources[as]; name != "" && !slices.Contains(last.Intakes, as) {
			h.Connected = append(h.Connected, name)
		}
	}
	slices.Sort(h.Connected)
	h.Undelivered, h.Unread = map[string]int64{}, map[string]int64{}
	for as, box := range last.Outboxes {
		if backlog, waits := box.Backlog(); waits {
			h.Undelivered[sinks[as]] = backlog.Rows
		}
	}
	for _, as := range last.Intakes {
		intake := client.TopicPartition{Topic: topicname.OfNode(o.name, topicname.Intake, as)}
		if !slices.Contains(h.Topics, intake.Topic) {
			continue
		}
		ends, err := c.ListOffsets(ctx, client.LastStable, intake)
		if err != nil {
			return err
		}
		if unread := ends[intake] - last.Offsets[intake.String()]; unread > 0 {
			h.Unread[sources[as]] = unread
		}
	}
	return nil
}
