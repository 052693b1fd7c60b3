package statestore

import (
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

const minBlockCache = 8 << 20

// blockCache is the Pebble cache that the stores of a budget share. Pebble takes each store's memtables
// out of it, which would leave nothing for the filters. A cache cannot grow when a store joins, so it is
// created with room for many, and what no store needs is kept reserved.
type blockCache struct {
	mu sync.Mutex
	// The rest is guarded by mu.
	cache     pebbleCache
	size      int64   // for blocks
	yielded   float64 // the part of size that is kept reserved too
	room      int64   // for memtables
	memTables int64   // the bytes allowed for those of the open stores
	indexes   int64   // the bytes taken by reserve
	unreserve func()
}

// open returns the cache for a store, which must call close with the same size of its memtables.
func (c *blockCache) open(limit int64, memTable uint64) pebbleCache {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cache == nil {
		size := int64(minBlockCache)
		if limit < unlimited {
			size = max(size, limit/4)
		}
		c.size, c.room = size, size+64<<20 // much more would make Pebble split the cache into shards that no filter fits in
		c.cache, c.unreserve = pebble.NewCache(size+c.room), func() {}
	}
	c.allow(int64(memTable))
	return c.cache
}

func (c *blockCache) close(memTable uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.allow(-int64(memTable))
	if c.memTables == 0 {
		c.unreserve()
		c.cache.Unref()
		c.cache = nil
	}
}

// yield gives up a part of the room for blocks, in place of the last such part.
func (c *blockCache) yield(part float64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.yielded = part
	if c.cache != nil {
		c.allow(0)
	}
}

// reserve takes room for a fileIndex from that for blocks. It returns nil if less than an eighth would be left.
func (c *blockCache) reserve(bytes int64) (unreserve func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if float64(c.indexes+bytes) > (1-c.yielded)*float64(c.size-c.size/8) {
		return nil
	}
	c.indexes += bytes
	release := c.cache.Reserve(int(bytes))
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.indexes -= bytes
		release()
	}
}

func (c *blockCache) allow(memTable int64) {
	c.memTables += (maxMemTables - 1) * memTable
	c.unreserve()
	c.unreserve = c.cache.Reserve(int(max(c.room-c.memTables, 0) + int64(c.yielded*float64(c.size))))
}
