package broker

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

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
		return newError(kerr.ThrottlingQuotaExceeded, "the quota controller_mutation_rate is used up: try again in "+wait.String())
	}
	return nil
}

// refundMutation takes back what mutate charged for something that did not happen.
func (c *call) refundMutation(partitions int) {
	if t := c.image().Quotas(); t != nil && partitions > 0 {
		c.quotas.Refund(t, quota.ControllerMutationRate, c.Caller.QuotaClient(), float64(partitions))
	}
}
