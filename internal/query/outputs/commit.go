package outputs

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/wait"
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

// Commits finds the ends of one pipeline's sinks at one of its commits. The zero value is ready for use.
//
// A commit becomes visible partition by partition, so even one request for all ends can see half of it. But the
// coordinator writes its markers only while the transaction is in the state PrepareCommit. If the ends are the same
// before and after a moment at which it was not, no commit is half visible in them.
type Commits struct {
	known logrange.Offsets // the ends of some sinks at one commit
}

// Find returns the ends of some of the sinks' topics, and why they may not be those of one commit, or "".
// With such a doubt the ends can be nil.
func (c *Commits) Find(ctx context.Context, cl *client.Client, o *Outputs, topics []string) (_ logrange.Offsets, doubt string) {
	if o.Shared {
		return nil, "its workers commit apart"
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	id := o.Pipeline + "/0"
	switch ends, err := c.await(ctx, cl, id, topics); {
	case err == nil:
		c.known = ends
		return ends, ""
	case errors.Is(err, kerr.TransactionalIDAuthorizationFailed):
		return ends, "its transaction cannot be described; an administrator can grant that with: millrace acl create --allow User:NAME --operation describe --transactional-id " + id
	case ctx.Err() != nil:
		return ends, errNoCommit.Error()
	default:
		return ends, err.Error()
	}
}

// await lists the ends until they are those of one commit, as some known ones are.
func (c *Commits) await(ctx context.Context, cl *client.Client, id string, topics []string) (ends logrange.Offsets, err error) {
	var partitions []client.TopicPartition
	for _, topic := range topics {
		count, err := cl.Partitions(ctx, topic)
		if err != nil {
			return ends, err
		}
		partitions = append(partitions, logrange.Partitions(topic, int(count))...)
	}
	ends, err = cl.ListOffsets(ctx, client.LastStable, partitions...)
	if err != nil {
		return nil, err
	}
	began := time.Now()
	for tries := 0; !isPartOf(ends, c.known); tries++ {
		if tries >= commitTries && time.Since(began) > commitSearch {
			return ends, errNoCommit
		}
		committing, err := isCommitting(ctx, cl.Cluster(), id)
		if err == nil && committing {
			err = wait.For(ctx, commitPoll)
		}
		if err != nil {
			return ends, err
		}
		after, err := cl.ListOffsets(ctx, client.LastStable, partitions...)
		if err != nil {
			return ends, err
		}
		if !committing && maps.Equal(ends, after) {
			return ends, nil
		}
		ends = after
	}
	return ends, nil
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
