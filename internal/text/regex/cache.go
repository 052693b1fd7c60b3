package regex

const (
	// maxCacheBytes bounds the automata of a Cache. That of a pattern for log lines takes a few KiB.
	maxCacheBytes = 2 << 20
	// retryAfterBytes is how much text a full Cache leaves to regexp before it starts again. Filling
	// it then costs a fraction of what regexp took.
	retryAfterBytes = 4 * maxCacheBytes
	// maxTrailBytes is the longest text in which an automaton finds a group. It takes four bytes for each.
	maxTrailBytes = 256 << 10
)

// Cache holds the automata of some patterns. The zero value is ready; it belongs to one goroutine.
//
// A pattern such as a.{30}b can have more states than fit. A full Cache keeps what it has, and a
// text that needs more goes to regexp. So each byte costs at most two passes over the program.
type Cache struct {
	matchers []*Matcher
	bytes    int // about what the automata take
	declined int // bytes of text left to regexp since the cache was full

	trail []uint32 // by position in the text: the transition that was taken there
	step  step
}

// NewMatcher returns a matcher that keeps its automaton in c, and belongs to the same goroutine.
func (c *Cache) NewMatcher(p *Pattern) *Matcher {
	m := &Matcher{Pattern: p, cache: c}
	c.matchers = append(c.matchers, m)
	return m
}

func (c *Cache) full() bool { return c.bytes >= maxCacheBytes }

// decline notes that a text did not fit. The states that fill the cache may be of texts long past,
// so they are dropped from time to time.
func (c *Cache) decline(s string) {
	if c.declined += 1 + len(s); c.declined < retryAfterBytes {
		return
	}
	for _, m := range c.matchers {
		m.automaton = automaton{}
	}
	c.bytes, c.declined = 0, 0
}
