package admincmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logview"
	"github.com/millrace/millrace/internal/wait"
)

const (
	// failoverTimeout is how long a cluster can take to notice a lost machine and replace it.
	failoverTimeout = 12 * time.Second
	// attemptTimeout is how long to wait for a broker meanwhile.
	attemptTimeout = 4 * time.Second
)

// fromAllBrokers runs list, which asks every broker, and repeats it during a fail-over: the
// metadata names a dead broker until it is fenced, and its successors then have to load. The
// last attempt has no time limit, for brokers that are merely slow.
func fromAllBrokers[T any](ctx context.Context, adm brokerProber, list func(context.Context) (T, error)) (T, error) {
	for deadline := time.Now().Add(failoverTimeout); time.Now().Before(deadline); {
		if anyBrokerHangs(ctx, adm) {
			continue
		}
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
		result, err := list(attempt)
		shards, sharded := errors.AsType[*kadm.ShardErrors](err)
		again := sharded && !shards.AllFailed || errors.Is(err, logview.ErrIncomplete) || err != nil && attempt.Err() != nil
		cancel()
		if !again || wait.For(ctx, 250*time.Millisecond) != nil {
			return result, err
		}
	}
	return list(ctx)
}

// brokerProber is the part of a kadm.Client that sends every broker a trivial request.
type brokerProber interface {
	ApiVersions(context.Context) (kadm.BrokersApiVersions, error)
}

// anyBrokerHangs refreshes the list of brokers and reports whether one is silent. A sharded
// request must not find that out: they all share one metadata request, which may go to a frozen
// broker and then blocks them for 20 s.
func anyBrokerHangs(ctx context.Context, adm brokerProber) bool {
	probe, cancel := context.WithTimeout(ctx, attemptTimeout/2)
	defer cancel()
	// kgo ignores the context during a connection's first request. Closing the client ends that.
	go func() {
		defer cancel()
		_, _ = adm.ApiVersions(kadm.WithAuthorizedOps(probe)) // the option bypasses kgo's cache
	}()
	<-probe.Done()
	return ctx.Err() == nil && errors.Is(probe.Err(), context.DeadlineExceeded)
}

// announceLeaderless says why a command on a topic's partition (-1 for all) is going to wait.
func announceLeaderless(ctx context.Context, w io.Writer, cl *client.Client, topic string, partition int32) {
	t, err := cl.DescribeTopic(ctx, topic)
	if err != nil {
		return // the command will report it
	}
	var offline []client.TopicPartition
	for i, p := range t.Partitions {
		if p.Leader < 0 && (partition < 0 || partition == int32(i)) {
			offline = append(offline, client.TopicPartition{Topic: topic, Partition: int32(i)})
		}
	}
	if len(offline) > 0 {
		fmt.Fprintf(w, "millrace: waiting for a leader of %s (see millrace cluster info)\n", someOf(offline))
	}
}
