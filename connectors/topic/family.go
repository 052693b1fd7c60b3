package topic

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/newtopic"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/wait"
)

const (
	// refusalAge is how long a refusal stands before the log is asked again, so that bad rows do not
	// cost a request each.
	refusalAge = time.Minute
	// maxRefusals bounds the names that are remembered as refused.
	maxRefusals = 1000
)

// family is the topics whose names begin with a prefix. Its limit counts those in the log rather than
// those that a sink has seen, so a restart does not raise it. It belongs to one goroutine.
type family struct {
	prefix   string
	limit    int
	compact  bool                      // of the topics that it creates
	forwards connector.ForwardedTopics // zero unless the sink forwards
	client   *client.Client            // nil if there is no log
	creating wait.Lock                 // shared by a worker's tasks, so that they do not pass the limit together

	members map[string]bool
	refused map[string]error
	renewed time.Time // when refused was last emptied
}

// admit makes sure that a topic exists and may be written. Otherwise it returns a badTopic, or the log's failure.
func (f *family) admit(ctx context.Context, topic string, create bool) error {
	stale := time.Since(f.renewed) >= refusalAge || len(f.refused) >= maxRefusals
	if stale {
		f.refused, f.renewed = map[string]error{}, time.Now()
	}
	if err := f.refused[topic]; err != nil {
		return err
	}
	if !f.creating.Acquire(ctx) {
		return context.Cause(ctx)
	}
	defer f.creating.Release()
	if stale || !f.members[topic] && len(f.members) < f.limit {
		if err := f.list(ctx); err != nil {
			return err
		}
	}
	switch {
	case f.members[topic]:
	case len(f.members) >= f.limit:
		return f.full(topic)
	case !create:
		return badTopic{client.ErrUnknownTopic}
	}
	switch err := f.ensure(ctx, topic); {
	case errors.Is(err, client.ErrNotAuthorized):
		f.refused[topic] = badTopic{fmt.Errorf("the pipeline may not create or write the topic %s; an administrator can allow it with: "+
			"millrace acl create --allow User:NAME --operation create,write --topic %s --pattern prefixed", topic, f.prefix)}
	case errors.Is(err, kerr.InvalidTopicException), errors.Is(err, kerr.PolicyViolation):
		f.refused[topic] = badTopic{err}
	case err != nil:
		return err
	default:
		f.members[topic] = true
	}
	return f.refused[topic]
}

func (f *family) full(topic string) error {
	return badTopic{fmt.Errorf("the topic %s is not created, since %d topics begin with %s; raise max_topics, or delete some", topic, len(f.members), f.prefix)}
}

// list reads the members from the log.
func (f *family) list(ctx context.Context) error {
	if f.client == nil {
		return nil
	}
	all, err := f.client.ListTopics(ctx)
	if err != nil {
		return err
	}
	clear(f.members)
	for _, t := range all {
		if topicname.InFamily(t.Name, f.prefix) {
			f.members[t.Name] = true
		}
	}
	return nil
}

// ensure creates a topic if it is missing, and checks the right to write it. A denied write would fail
// the whole transaction.
func (f *family) ensure(ctx context.Context, topic string) error {
	if f.client == nil {
		return nil
	}
	spec, err := newtopic.Spec(ctx, f.client, topic, newtopic.Use{Table: f.compact, Writes: true, Forwards: f.forwards.Sources})
	if err != nil {
		return err
	}
	if err := f.client.EnsureTopics(ctx, spec); err != nil {
		return err
	}
	rights, err := f.client.TopicRights(ctx, topic)
	if has := rights[topic]; err == nil && !has.Missing && has.Allowed&client.WriteOperation == 0 {
		return client.ErrNotAuthorized
	}
	return err
}
