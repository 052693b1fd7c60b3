package ask

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/logrange"
	"github.com/millrace/millrace/internal/outputs"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/client"
)

const (
	// The search for a commit ends after commitSearch, since one takes milliseconds to become visible. But on a busy
	// machine that is time for few tries, and the next commit can spoil each. So it also gets commitTries, within commitTimeout.
	commitSearch  = time.Second
	commitTries   = 20
	commitTimeout = 5 * time.Second
	commitPoll    = time.Millisecond
)

var errNoCommit = errors.New("none was seen to be complete in time; ask again")

// commit finds the ends of a pipeline's sinks at one of its commits.
//
// A commit becomes visible partition by partition, so even one request for all ends can see half of it. But the
// coordinator writes its markers only while the transaction is in the state PrepareCommit. If the ends are the same
// before and after a moment at which it was not, no commit is half visible in them.
type commit struct {
	outputs *outputs.Outputs
	topics  []string
	ends    logrange.Offsets
	sought  bool
}

// shareCommits gives the inputs that are sinks of one pipeline the same commit.
func shareCommits(inputs ...*Plan) {
	byPipeline := map[string]*commit{}
	for _, in := range inputs {
		if in.sink() == nil || in.env.Follow {
			continue
		}
		t := in.topic
		if byPipeline[t.outputs.Pipeline] == nil {
			byPipeline[t.outputs.Pipeline] = &commit{outputs: t.outputs}
		}
		t.commit = byPipeline[t.outputs.Pipeline]
		t.commit.topics = append(t.commit.topics, t.name)
	}
}

// findBounds sets the starts and ends of the topic's partitions.
func (p *Plan) findBounds(ctx context.Context, partitions []client.TopicPartition) (err error) {
	t, c := p.topic, p.topic.commit
	if t.starts, err = t.client.ListOffsets(ctx, client.Earliest, partitions...); err != nil {
		return err
	}
	if c != nil && !c.sought && len(partitions)+len(c.topics) > 2 {
		c.sought = true
		if doubt := c.seek(ctx, t.client, p.env.Memory.of(c.outputs.Pipeline)); doubt != "" {
			p.notef("the answer can mix commits of pipeline %s, because %s", c.outputs.Pipeline, doubt)
		}
	}
	if c == nil || c.ends == nil {
		t.ends, err = t.client.ListOffsets(ctx, client.LastStable, partitions...)
		return err
	}
	t.ends = logrange.Offsets{}
	for tp, start := range t.starts {
		t.ends[tp] = max(start, c.ends[tp])
	}
	return nil
}

// seek sets c.ends. It returns why they may not be those of one commit, or "".
func (c *commit) seek(ctx context.Context, cl *client.Client, known *remembered) (doubt string) {
	if c.outputs.Shared {
		return "its workers commit apart"
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	id := c.outputs.Pipeline + "/0"
	switch err := c.await(ctx, cl, id, known.commit); {
	case err == nil:
		known.commit = c.ends
		return ""
	case errors.Is(err, kerr.TransactionalIDAuthorizationFailed):
		return "its transaction cannot be described; an administrator can grant that with: millrace acl create --allow User:NAME --operation describe --transactional-id " + id
	case ctx.Err() != nil:
		return errNoCommit.Error()
	default:
		return err.Error()
	}
}

// await lists the ends until they are those of one commit, as some known ones are.
func (c *commit) await(ctx context.Context, cl *client.Client, id string, known logrange.Offsets) error {
	var partitions []client.TopicPartition
	for _, topic := range c.topics {
		count, err := cl.Partitions(ctx, topic)
		if err != nil {
			return err
		}
		partitions = append(partitions, logrange.Partitions(topic, int(count))...)
	}
	before, err := cl.ListOffsets(ctx, client.LastStable, partitions...)
	if err != nil {
		return err
	}
	c.ends = before
	began := time.Now()
	for tries := 0; !isPartOf(c.ends, known); tries++ {
		if tries >= commitTries && time.Since(began) > commitSearch {
			return errNoCommit
		}
		committing, err := isCommitting(ctx, cl.Cluster(), id)
		if err == nil && committing {
			err = wait.For(ctx, commitPoll)
		}
		if err != nil {
			return err
		}
		after, err := cl.ListOffsets(ctx, client.LastStable, partitions...)
		if err != nil {
			return err
		}
		if !committing && maps.Equal(c.ends, after) {
			return nil
		}
		c.ends = after
	}
	return nil
}

func isPartOf(some, all logrange.Offsets) bool {
	for tp, offset := range some {
		if other, found := all[tp]; !found || other != offset {
			return false
		}
	}
	return true
}

// isCommitting reports whether a transaction's markers may be on their way, as they can be while its coordinator moves.
func isCommitting(ctx context.Context, cluster client.Cluster, id string) (bool, error) {
	req := kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{id}}
	resp, err := req.RequestWith(ctx, cluster)
	if err == nil && len(resp.TransactionStates) != 1 {
		err = kerr.CoordinatorNotAvailable
	}
	if err == nil {
		err = kerr.ErrorForCode(resp.TransactionStates[0].ErrorCode)
	}
	switch {
	case err == nil:
		return resp.TransactionStates[0].State == "PrepareCommit", nil
	case errors.Is(err, kerr.TransactionalIDNotFound): // the pipeline has no transactions, or has long been stopped
		return false, nil
	case kerr.IsRetriable(err), errors.Is(err, client.ErrRetriable):
		return true, nil
	}
	return false, fmt.Errorf("its transaction cannot be described: %w", err)
}
