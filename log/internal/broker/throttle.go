package broker

import (
	"context"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/quota"
)

// Throttling: who has used more than a quota allows is answered at once and told for
// how long not to ask again (KIP-219), and is made to keep to it: a connection is not
// read for that long, a Session's call returns that much later. Handlers have nothing
// to do with it. They say what they have moved (countProduced, countFetched) and what
// they are about to change (mutate).

// QuotaClient is who the caller is to quotas.
func (c *Caller) QuotaClient() quota.Client {
	return quota.NewClient(strings.TrimPrefix(c.Principal, "User:"), c.ClientID, c.Host)
}

// charge books what the request has used so far, worked being the time that its
// handler took without what it waited for others.
func (c *call) charge(t *quota.Table, worked time.Duration) {
	caller := c.caller.QuotaClient()
	book := func(key quota.Key, amount float64) {
		c.delay = max(c.delay, c.quotas.Charge(t, key, caller, amount))
	}
	book(quota.RequestPercentage, worked.Seconds()*100)
	if c.produced > 0 {
		book(quota.ProducerByteRate, float64(c.produced))
	}
	if c.fetched > 0 {
		book(quota.ConsumerByteRate, float64(c.fetched))
	}
}

// quotaCache remembers whether a client has a quota on what it uses with each request.
type quotaCache struct {
	table  *quota.Table
	client quota.Client
	found  bool
}

// hasQuota looks it up when the quotas or the client are others than the last time.
func (l *quotaCache) hasQuota(t *quota.Table, caller *Caller) bool {
	if t == nil {
		return false
	}
	if client := caller.QuotaClient(); t != l.table || client != l.client {
		*l = quotaCache{table: t, client: client}
		for _, key := range []quota.Key{quota.ProducerByteRate, quota.ConsumerByteRate, quota.RequestPercentage} {
			_, _, ok := t.Find(key, client)
			l.found = l.found || ok
		}
	}
	return l.found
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
	if most, ok := c.image().Quotas().Most(quota.ConsumerByteRate, c.caller.QuotaClient()); ok && most < float64(limit) {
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
		c.delay = max(c.delay, c.quotas.Charge(t, quota.ControllerMutationRate, c.caller.QuotaClient(), float64(partitions)))
		return nil
	}
	if wait := c.quotas.Admit(t, quota.ControllerMutationRate, c.caller.QuotaClient(), float64(partitions)); wait > 0 {
		c.delay = max(c.delay, wait)
		return newError(kerr.ThrottlingQuotaExceeded, "the quota controller_mutation_rate is used up: try again in "+wait.String())
	}
	return nil
}

// refundMutation takes back what mutate charged for something that did not happen.
func (c *call) refundMutation(partitions int) {
	if t := c.image().Quotas(); t != nil && partitions > 0 {
		c.quotas.Refund(t, quota.ControllerMutationRate, c.caller.QuotaClient(), float64(partitions))
	}
}

// setThrottle puts the throttle time into the response, where its version has one.
func (c *call) setThrottle(resp kmsg.Response) {
	if c.delay <= 0 {
		return
	}
	if r, ok := resp.(kmsg.SetThrottleResponse); ok {
		r.SetThrottle(int32(c.delay.Milliseconds()))
	}
}

// sitOut has a Session's caller wait, and tells nobody to wait once more.
func (c *call) sitOut(ctx context.Context, resp kmsg.Response) {
	if c.delay <= 0 {
		return
	}
	sleep(c.delay, ctx.Done(), c.open.Done())
	if r, ok := resp.(kmsg.SetThrottleResponse); ok {
		r.SetThrottle(0)
	}
}
