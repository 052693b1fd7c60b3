package client

import (
	"errors"
	"fmt"
	"time"
)

// ErrUnreadable means that a broker has the records, but cannot get at them. Clients wait for that
// to pass, unless their cluster comes from FailUnreadable.
var ErrUnreadable = errors.New("the broker cannot read from its disk or tier")

// unreadablePatience lets a broker load an object again, or hand the partition to another.
const unreadablePatience = 4 * time.Second

// FailUnreadable returns a cluster whose clients end a fetch or a search by time with ErrUnreadable
// once that has lasted for some seconds. It suits work whose result somebody waits for.
func FailUnreadable(cluster Cluster) Cluster { return impatient{cluster} }

type impatient struct{ Cluster }

// unreadable handles a storage error, and returns nil if the reader is to try again. since holds when
// its wait began, or zero. The leader answers all other requests, so nothing else explains the wait.
func (c *Client) unreadable(tp TopicPartition, since *time.Time) error {
	now := time.Now()
	if since.IsZero() {
		*since = now
	}
	if _, ok := c.cluster.(impatient); ok && now.Sub(*since) > unreadablePatience {
		return fmt.Errorf("%s: %w", tp, ErrUnreadable)
	}
	if last := c.warnedAt.Load(); (last == nil || now.Sub(*last) > warnInterval) && c.warnedAt.CompareAndSwap(last, &now) {
		c.logger.Warn(ErrUnreadable.Error()+", still trying: see millrace cluster info, or the broker's log messages", "partition", tp.String())
	}
	return nil
}
