package operators

import (
	"maps"
	"strings"
	"sync"
	"sync/atomic"
)

// Counter counts what an operator finds worth counting. As in the engine's own counters, rows that are
// processed again after an abort count again.
type Counter struct{ n atomic.Int64 }

// Add increases the counter. A counter never falls, so a negative n has no effect.
func (c *Counter) Add(n int64) { c.n.Add(max(n, 0)) }

// Counters holds the counters that a node's instances share. The zero value is empty.
type Counters struct {
	mu     sync.Mutex
	byName map[string]*Counter // guarded by mu
	losses map[string]string   // guarded by mu; the texts of those that count losses
}

// maxCounters bounds a node's series of metrics, should names ever come from rows.
const maxCounters = 64

// Named returns a counter, and creates it if necessary. All names after the first 64 count as "other".
func (c *Counters) Named(name string) *Counter {
	c.mu.Lock()
	defer c.mu.Unlock()
	if found := c.byName[name]; found != nil {
		return found
	}
	name = strings.ToValidUTF8(name, "?")
	if c.byName[name] == nil && len(c.byName) >= maxCounters {
		name = "other"
	}
	if c.byName == nil {
		c.byName = map[string]*Counter{}
	}
	if c.byName[name] == nil {
		c.byName[strings.Clone(name)] = &Counter{}
	}
	return c.byName[name]
}

// Loss is Counter for rows or results that the operator gives up, for example at a limit. The run's output, the
// pipeline's status and the console name the loss once its epoch has committed. text says why, and what to do.
func (c *Context) Loss(name, text string) *Counter {
	counter, all := c.Counter(name), c.Counters
	if all == nil {
		return counter
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.losses == nil {
		all.losses = map[string]string{}
	}
	if all.byName[name] != counter {
		name = "other"
	}
	all.losses[name] = text
	return counter
}

// Losses returns the text of each counter that Context.Loss has named.
func (c *Counters) Losses() map[string]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.losses)
}

// Values returns each counter's value.
func (c *Counters) Values() map[string]int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	values := make(map[string]int64, len(c.byName))
	for name, counter := range c.byName {
		values[name] = counter.n.Load()
	}
	return values
}
