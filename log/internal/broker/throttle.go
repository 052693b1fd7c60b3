package broker

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/quota"
)

// A client over its quota is answered immediately, with a throttle time (KIP-219) that the
// server enforces: it stops reading the connection, or delays the return of Do. Handlers
// only report usage, through countProduced, countFetched and withMutationQuota.

// charge records the request's usage. worked is the handler's time, excluding waits.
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

// uncharged runs a blocking f without charging its time to the request quota.
func (c *call) uncharged(f func()) {
	began := time.Now()
	f()
	c.waited += time.Since(began)
}

// fetchLimit caps a Fetch so that it incurs at most a few seconds of throttling.
func (c *call) fetchLimit(limit int) int {
	if most, ok := c.image().Quotas().Burst(quota.ConsumerByteRate, c.Caller.QuotaClient()); ok && most < float64(limit) {
		return int(most)
	}
	return limit
}

// chargeMutation charges for creating or deleting partitions (KIP-599). Over the quota,
// strict versions fail and older ones are throttled. Validate-only requests must not call
// it.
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

// refundMutation undoes chargeMutation for a change that failed.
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

// partitionsOf returns the number of partitions that creating t adds.
func (c *call) partitionsOf(t meta.NewTopic) int {
	switch {
	case len(t.Assignments) > 0:
		return len(t.Assignments)
	case t.Partitions == -1:
		return int(c.opts.DefaultPartitions)
	}
	return int(t.Partitions)
}

// deletedBy returns the number of partitions that deleting a topic removes.
func (c *call) deletedBy(ref meta.TopicRef) int {
	t, _ := c.topic(!ref.ID.IsZero(), ref.ID, ref.Name)
	if t == nil {
		return 0
	}
	return len(t.Partitions)
}

// addedBy returns the number of partitions that a CreatePartitions entry adds.
func (c *call) addedBy(more meta.MorePartitions) int {
	if t := c.image().TopicByName(more.Name); t != nil {
		return int(more.Count) - len(t.Partitions)
	}
	return 0
}

// withMutationQuota calls do with the changes that the caller's quota allows, and returns
// all results in request order. Failed and validate-only changes are not charged.
// If do fails, that is the result of every change.
func withMutationQuota[T any](c *call, all []T, strict, validateOnly bool, count func(T) int, do func([]T) ([]meta.TopicResult, error)) []meta.TopicResult {
	if validateOnly || c.image().Quotas() == nil {
		made, err := do(all)
		return orAllFailed(made, err, len(all))
	}
	results := make([]meta.TopicResult, len(all))
	var granted []T
	var at, charged []int
	for i, change := range all {
		n := count(change) // count first: a deleted topic has no partitions
		if results[i].Err = c.chargeMutation(n, strict); results[i].Err == nil {
			granted = append(granted, change)
			at = append(at, i)
			charged = append(charged, n)
		}
	}
	if len(granted) == 0 {
		return results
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
	return orAllFailed(results, err, len(all))
}

func orAllFailed(results []meta.TopicResult, err error, n int) []meta.TopicResult {
	if err != nil {
		return slices.Repeat([]meta.TopicResult{{Err: err}}, n)
	}
	return results
}
