package broker

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/quota"
)

// Throttling: who has used more than a quota allows is answered at once and told for
// how long not to ask again (KIP-219), and is made to keep to it: a connection is not
// read for that long, a Session's call returns that much later. Handlers have nothing
// to do with it. They say what they have moved (countProduced, countFetched) and what
// they are about to change (mutate).

// charge books what the request has used so far, worked being the time that its
// handler took without what it waited for others.
func (c *call) charge(t *quota.Table, worked time.Duration) {
	caller := c.Caller.QuotaClient()
	book := func(key quota.Key, amount float64) {
		c.Throttle = max(c.Throttle, c.quotas.Charge(t, key, caller, amount))
	}
	book(quota.RequestPercentage, worked.Seconds()*100)
	if c.produced > 0 {
		book(quota.ProducerByteRate, float64(c.produced))
	}
	if c.fetched > 0 {
		book(quota.ConsumerByteRate, float64(c.fetched))
	}
}

// uncharged runs f, which waits for others, and does not charge the caller for the time.
func (c *call) uncharged(f func()) {
	began := time.Now()
	f()
	c.waited += time.Since(began)
}

// fetchLimit is how much one Fetch of the caller may return: no more than would be
// made up for by a wait of some seconds.
func (c *call) fetchLimit(limit int) int {
	if most, ok := c.image().Quotas().Most(quota.ConsumerByteRate, c.Caller.QuotaClient()); ok && most < float64(limit) {
		return int(most)
	}
	return limit
}

// chargeMutation asks for the right to make or delete so many partitions (KIP-599). Versions
// whose clients know the error are refused while the caller owes something; older ones
// are never refused, and wait. It must not be called for what is only validated.
func (c *call) chargeMutation(partitions int, strict bool) error {
	t := c.image().Quotas()
	if t == nil || partitions <= 0 {
		return nil
	}
	if !strict {
		c.Throttle = max(c.Throttle, c.quotas.Charge(t, quota.ControllerMutationRate, c.Caller.QuotaClient(), float64(partitions)))
		return nil
	}
	if wait := c.quotas.Admit(t, quota.ControllerMutationRate, c.Caller.QuotaClient(), float64(partitions)); wait > 0 {
		c.Throttle = max(c.Throttle, wait)
		return meta.Errorf(kerr.ThrottlingQuotaExceeded, "the quota controller_mutation_rate is used up: try again in %s", wait)
	}
	return nil
}

// refundMutation takes back what mutate charged for something that did not happen.
func (c *call) refundMutation(partitions int) {
	if t := c.image().Quotas(); t != nil && partitions > 0 {
		c.quotas.Refund(t, quota.ControllerMutationRate, c.Caller.QuotaClient(), float64(partitions))
	}
}

// The lowest versions whose clients know THROTTLING_QUOTA_EXCEEDED (KIP-599).
const (
	strictCreateTopics     = 6
	strictDeleteTopics     = 5
	strictCreatePartitions = 3
)

// partitionsOf is how many partitions a topic that is to be made would have.
func (c *call) partitionsOf(t meta.NewTopic) int {
	switch {
	case len(t.Assignments) > 0:
		return len(t.Assignments)
	case t.Partitions == -1:
		return int(c.opts.DefaultPartitions)
	}
	return int(t.Partitions)
}

// deletedBy is how many partitions go with a topic.
func (c *call) deletedBy(ref meta.TopicRef) int {
	t, _ := c.topic(!ref.ID.IsZero(), ref.ID, ref.Name)
	if t == nil {
		return 0
	}
	return len(t.Partitions)
}

// addedBy is how many partitions a topic would get more.
func (c *call) addedBy(more meta.MorePartitions) int {
	if t := c.image().TopicByName(more.Name); t != nil {
		return int(more.Count) - len(t.Partitions)
	}
	return 0
}

// withMutationQuota has do make those of a request's changes that the caller has the right to
// by its quota, and returns the results of all in their order. What comes to nothing is
// not charged, nor is what is only validated (dry).
func withMutationQuota[T any](c *call, all []T, strict, validateOnly bool, count func(T) int, do func([]T) ([]meta.TopicResult, error)) ([]meta.TopicResult, error) {
	if validateOnly || c.image().Quotas() == nil {
		return do(all)
	}
	results := make([]meta.TopicResult, len(all))
	var granted []T
	var at, charged []int
	for i, change := range all {
		n := count(change) // before the change: a topic that is deleted has none after it
		if results[i].Err = c.chargeMutation(n, strict); results[i].Err == nil {
			granted, at, charged = append(granted, change), append(at, i), append(charged, n)
		}
	}
	if len(granted) == 0 {
		return results, nil
	}
	made, err := do(granted)
	for j, i := range at {
		if err == nil {
			results[i] = made[j]
		}
		if err != nil || results[i].Err != nil {
			c.refundMutation(charged[j])
		}
	}
	return results, err
}
