package pipelines

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/offsetmeta"
	"github.com/millrace/millrace/internal/topicname"
	"github.com/millrace/millrace/log/client"
)

// maxRemote bounds the pipelines of a survey, each of which costs three requests.
const maxRemote = 200

// remote is what the log knows of a pipeline that runs elsewhere.
type remote struct {
	Pipeline
	position int64 // the sum of its committed offsets
	err      error // why the figures are missing
}

// readRemote returns the pipelines that c can see, by name. It can return some with an error.
func readRemote(ctx context.Context, c *client.Client) ([]*remote, error) {
	all, err := findRemote(ctx, c)
	if len(all) > maxRemote {
		all, err = all[:maxRemote], fmt.Errorf("it is limited to %d of %d pipelines; see the groups for the others", maxRemote, len(all))
	}
	var reading sync.WaitGroup
	for _, p := range all {
		reading.Go(func() { p.err = p.read(ctx, c) })
	}
	reading.Wait()
	all = slices.DeleteFunc(all, func(p *remote) bool { return errors.Is(p.err, client.ErrNotAuthorized) })
	for _, p := range all {
		err = cmp.Or(err, p.err)
	}
	return all, err
}

// findRemote returns the groups that have a splits topic.
func findRemote(ctx context.Context, c *client.Client) ([]*remote, error) {
	listed, err := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, c.Cluster())
	if err != nil {
		return nil, err
	}
	topics, err := c.ListTopics(ctx)
	if err != nil {
		return nil, err
	}
	states := map[string]engine.Status{}
	for _, g := range listed.Groups {
		states[g.Group] = groupStatus(g.GroupState)
	}
	var all []*remote
	for _, t := range topics {
		if name, ok := strings.CutSuffix(t.Name, topicname.SplitsSuffix); ok && states[name] != "" {
			all = append(all, &remote{Pipeline: Pipeline{Name: name, State: states[name], History: []point{}}})
		}
	}
	slices.SortFunc(all, func(a, b *remote) int { return cmp.Compare(a.Name, b.Name) })
	return all, kerr.ErrorForCode(listed.ErrorCode)
}

// groupStatus translates a group's state. A stopped worker stays a member until its session expires.
func groupStatus(state string) engine.Status {
	switch state {
	case "Stable":
		return engine.StatusRunning
	case "Empty", "Dead":
		return engine.StatusStopped
	}
	return engine.StatusStarting
}

// read fills in what the group's offsets tell.
func (p *remote) read(ctx context.Context, c *client.Client) error {
	offsets, err := c.FetchOffsets(ctx, p.Name, false)
	if err != nil {
		return err
	}
	splits := client.TopicPartition{Topic: p.Name + topicname.SplitsSuffix}
	p.Epoch, _, _ = offsetmeta.Parse(offsets[splits].Metadata)
	p.LastCommit = lastWrite(ctx, c, splits.Topic)
	if delete(offsets, splits); len(offsets) == 0 {
		return nil // it reads no topic
	}
	ends, err := c.ListOffsets(ctx, client.LastStable, slices.Collect(maps.Keys(offsets))...)
	if err != nil {
		return err
	}
	var lag int64
	var watermarks []int64
	for tp, committed := range offsets {
		p.position += committed.Offset
		lag += max(0, ends[tp]-committed.Offset)
		if _, w, _ := offsetmeta.Parse(committed.Metadata); w != offsetmeta.NoWatermark {
			watermarks = append(watermarks, w)
		}
	}
	if p.LagRows = &lag; len(watermarks) > 0 {
		p.Watermark = jsonTime(time.UnixMicro(slices.Min(watermarks)))
	}
	return nil
}

// lastWrite returns the highest committed timestamp in a topic's first partition, or zero if it
// is unknown. Every epoch writes to the splits topic as it commits.
func lastWrite(ctx context.Context, c *client.Client, topic string) time.Time {
	const maxTimestamp = -3 // KIP-734
	partition := kmsg.NewListOffsetsRequestTopicPartition()
	partition.Timestamp = maxTimestamp
	req := kmsg.NewPtrListOffsetsRequest()
	req.IsolationLevel = int8(client.ReadCommitted)
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{partition}}}
	resp, err := req.RequestWith(ctx, c.Cluster())
	if err != nil {
		return time.Time{}
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 && p.Timestamp > 0 {
				return jsonTime(time.UnixMilli(p.Timestamp))
			}
		}
	}
	return time.Time{}
}
