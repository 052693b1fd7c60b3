package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/wait"
)

const (
	// pollInterval is the pause of an import that has caught up, and configInterval how often it compares configs.
	pollInterval   = 250 * time.Millisecond
	configInterval = 10 * time.Second
	// maxShared is how many partitions share a request. Each has a tag, and a node takes 64 of them.
	maxShared = 32
	// fetchesPerRound bounds how long some partitions keep the others waiting.
	fetchesPerRound = 128
)

const importAgain = "delete the topic at the target, and import it again"

// copying is one call of Copy. It works in rounds, each of which begins by asking both sides where they stand. So
// the answer to every failure is the next round.
type copying struct {
	*Importer
	follow   bool
	syncedAt time.Time
	synced   map[string]*topic     // as of syncedAt
	goals    map[partitionID]int64 // the source's ends at first sight; unused with follow
	stopped  map[partitionID]error
	soundAt  time.Time // of the last round without a transient error
}

// partitionID tells a partition of the target from that of an earlier topic of its name.
type partitionID struct {
	topic [16]byte
	index int32
}

func (p *partition) id() partitionID { return partitionID{p.to.topicID, p.to.Partition} }

// Copy creates the topics, and copies the records that the source has now. With follow it continues until ctx ends
// or all topics are cut over, and outlasts any outage. A topic or partition that cannot move does not hold
// up the others; the error names each.
func (im *Importer) Copy(ctx context.Context, follow bool) error {
	c := &copying{Importer: im, follow: follow, soundAt: time.Now(), goals: map[partitionID]int64{}, stopped: map[partitionID]error{}}
	for {
		var behind bool
		err := im.retry(ctx, func() (err error) {
			behind, err = c.round(ctx)
			return err
		})
		switch {
		case ctx.Err() != nil:
			return cmp.Or(c.failures(), ctx.Err())
		case follow && transient(err):
		case err != nil:
			return err
		case behind:
		case !follow || len(im.inState(Importing)) == 0 && len(im.topics) > 0:
			return c.failures()
		default:
			_ = wait.For(ctx, pollInterval) // the next round notices the end of ctx
		}
	}
}

func (c *copying) failures() error {
	stopped := slices.SortedFunc(maps.Values(c.stopped), func(a, b error) int { return cmp.Compare(a.Error(), b.Error()) })
	return errors.Join(append(stopped, c.refusals())...)
}

// round copies for a while, and reports whether another round is due at once. It returns the transient error of a
// partition only if no other has advanced.
func (c *copying) round(ctx context.Context) (behind bool, err error) {
	if err := c.refreshTopics(ctx); err != nil {
		return false, err
	}
	partitions, _ := c.partitions(ctx, c.inState(Importing)) // each has its error
	c.measure(partitions)
	partitions = c.withoutStopped(partitions)
	if err := c.trim(ctx, partitions); err != nil {
		return false, err
	}
	var advanced atomic.Bool
	requests := c.share(partitions)
	inParallel(requests, func(shared []*partition) {
		if c.copyRecords(ctx, shared) {
			advanced.Store(true)
		}
	})
	behind = len(requests) > 0 && !c.follow // the last round only trims
	for _, p := range partitions {
		switch failure := cmp.Or(p.from.err, p.to.err); {
		case failure == nil:
			behind = behind || c.follow && p.to.end < p.from.end
		case !transient(failure):
			c.stopped[p.id()] = failure
			c.notify("a partition has stopped: %v", failure)
		default:
			err = failure
		}
	}
	switch {
	case err == nil:
		c.soundAt = time.Now()
	case !advanced.Load():
		return behind, err
	case time.Since(c.soundAt) > noticeAfter:
		c.notify("trying again: %v", err)
	}
	return behind, nil
}

// refreshTopics surveys the topics, and synchronizes them if they have changed or that is due.
func (c *copying) refreshTopics(ctx context.Context) error {
	if time.Since(c.syncedAt) < configInterval {
		if err := c.survey(ctx); err != nil || c.reuseConfigs() {
			return err
		}
	}
	if err := c.syncTopics(ctx, false); err != nil {
		return err
	}
	c.syncedAt, c.synced = time.Now(), map[string]*topic{}
	for _, t := range c.topics {
		c.synced[t.name] = t
		if t.refusal != nil {
			c.notify("refused: %v", t.refusal)
		}
	}
	_, err := c.target.refresh(ctx) // for the leaders of new partitions
	return err
}

// reuseConfigs completes a survey from the last synchronization. It returns false if that is out of date.
func (c *copying) reuseConfigs() bool {
	for _, t := range c.topics {
		switch was := c.synced[t.name]; {
		case was == nil || was.origin != t.origin || len(was.from.leaders) != len(t.from.leaders):
			return false
		case was.state == Refused:
			t.state, t.refusal = Refused, was.refusal
		case was.state != t.state:
			return false
		default:
			t.sourceConfigs = was.sourceConfigs
		}
	}
	return true
}

// withoutStopped removes the stopped partitions, and forgets those that are gone.
func (c *copying) withoutStopped(partitions []*partition) []*partition {
	before := c.stopped
	c.stopped = map[partitionID]error{}
	return slices.DeleteFunc(partitions, func(p *partition) bool {
		if err := before[p.id()]; err != nil {
			c.stopped[p.id()] = err
		}
		return before[p.id()] != nil
	})
}

// share returns the partitions that are behind, in lists that have the same two leaders.
func (c *copying) share(partitions []*partition) (lists [][]*partition) {
	byLeaders := map[[2]int32][]*partition{}
	for _, p := range partitions {
		if p.from.err != nil || p.to.err != nil {
			continue
		}
		goal, seen := c.goals[p.id()]
		if !seen || goal > p.from.end {
			goal = p.from.end
		}
		if !c.follow {
			c.goals[p.id()] = goal
		}
		leaders := [2]int32{c.source.leader(&p.from), c.target.leader(&p.to)}
		switch {
		case p.to.end > p.from.end:
			p.from.err = fmt.Errorf("%s ends at offset %d at the source and at %d at the target, so the source has lost records: %s", &p.from, p.from.end, p.to.end, importAgain)
		case p.to.end < goal:
			byLeaders[leaders] = append(byLeaders[leaders], p)
		}
	}
	for _, led := range byLeaders {
		size := min(max(len(led)*len(byLeaders)/parallel, 1), maxShared)
		lists = slices.AppendSeq(lists, slices.Chunk(led, size))
	}
	return lists
}

// trim raises the target's log starts to the source's.
func (c *copying) trim(ctx context.Context, partitions []*partition) error {
	req := &kmsg.DeleteRecordsRequest{TimeoutMillis: changeTimeoutMs}
	asked := map[client.TopicPartition]*replica{}
	for _, p := range partitions {
		start := min(p.from.start, p.to.end)
		if p.from.err != nil || p.to.err != nil || start <= p.to.start {
			continue
		}
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != p.to.Topic {
			req.Topics = append(req.Topics, kmsg.DeleteRecordsRequestTopic{Topic: p.to.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.DeleteRecordsRequestTopicPartition{Partition: p.to.Partition, Offset: start})
		asked[p.to.TopicPartition] = &p.to
	}
	if len(asked) == 0 {
		return nil
	}
	resp, err := req.RequestWith(ctx, c.target)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			r := asked[client.TopicPartition{Topic: t.Topic, Partition: p.Partition}]
			r.err = retryOn(c.target.failure(p.ErrorCode, nil, "delete records of %s", r), kerr.OffsetOutOfRange, kerr.PolicyViolation)
		}
	}
	return nil
}
