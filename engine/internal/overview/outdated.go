package overview

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/internal/topicname"
	"github.com/millrace/millrace/log/client"
)

// RewoundOutputs returns what the rewinds of a pipeline have outdated in some topics. Unless there is any, it reads
// only the end of the splits topic. It returns nothing if ACLs hide that topic.
func RewoundOutputs(ctx context.Context, c *client.Client, pipeline string, topics []string) ([]committed.ChainRewind, error) {
	last := &New(pipeline, nil).last
	topic, err := c.DescribeTopic(ctx, pipeline+topicname.SplitsSuffix)
	if err == nil {
		err = last.tail.catchUp(ctx, c, topic, 1)
	}
	if errors.Is(err, client.ErrNotAuthorized) || errors.Is(err, client.ErrUnknownTopic) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	wanted := func(topic string) bool { return slices.Contains(topics, topic) }
	if last.tail.decodeEpoch(&last.Record) != nil || !slices.ContainsFunc(last.Outdates, wanted) { // one broken pipeline must not stop all new ones
		return nil, nil
	}
	whole := tail{keys: []string{committed.RewoundOutputsKey}}
	if err := whole.catchUp(ctx, c, topic, 1); err != nil {
		return nil, err
	}
	var all []committed.ChainRewind
	if value := whole.last(0, committed.RewoundOutputsKey).value; value != nil {
		err = json.Unmarshal(value, &all)
	}
	return slices.DeleteFunc(all, func(r committed.ChainRewind) bool { return !wanted(r.Topic) }), err
}
