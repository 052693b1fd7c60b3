package lookup

import (
	"container/list"
	"time"
)

// entryBytes is about what an entry takes besides its key and answer: the call, its channel, and its places
// in the list and the map.
const entryBytes = 320

// cache holds finished calls up to a size, and drops the least recently used. It is not safe for concurrent use.
type cache struct {
	limit, bytes int64
	byKey        map[string]*list.Element
	recent       list.List // of *call, the latest first
}

// get returns the call of a key, unless it has finished before notBefore.
func (c *cache) get(key []byte, notBefore time.Time) *call {
	e := c.byKey[string(key)]
	if e == nil {
		return nil
	}
	if e.Value.(*call).finished.Before(notBefore) {
		c.remove(e)
		return nil
	}
	c.recent.MoveToFront(e)
	return e.Value.(*call)
}

func (c *cache) put(k *call) {
	if e := c.byKey[k.key]; e != nil {
		c.remove(e)
	}
	if sizeOf(k) > c.limit {
		return
	}
	c.byKey[k.key] = c.recent.PushFront(k)
	for c.bytes += sizeOf(k); c.bytes > c.limit; {
		c.remove(c.recent.Back())
	}
}

func (c *cache) remove(e *list.Element) {
	k := c.recent.Remove(e).(*call)
	delete(c.byKey, k.key)
	c.bytes -= sizeOf(k)
}

func sizeOf(k *call) int64 {
	size := entryBytes + len(k.key) + cap(k.answer)
	if k.err != nil {
		size += len(k.err.Error())
	}
	return int64(size)
}
