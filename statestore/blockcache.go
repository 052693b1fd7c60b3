package statestore

import (
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

const minBlockCache = 8 << 20

// blockCache is the Pebble cache that the stores of a budget share. Pebble takes each store's memtables
// out of it, which would leave nothing for the filters. A cache cannot grow when a store joins, so it is
// created with room for many, and what no store needs is kept reserved.
//
// The indexes of files take the place of blocks, in up to seven eighths of the cache. Beyond that they displace rows.
type blockCache struct {
	displaced atomic.Int64 // the bytes that indexes take from the tables
	advised   atomic.Int64 // the budget that the last warning has named; see warnOfShedIndexes

	mu sync.Mutex
	// The rest is guarded by mu.
	cache     pebbleCache
	size      int64   // for blocks
	yielded   float64 // the part of size that is kept reserved too
	room      int64   // for memtables
	memTables int64   // the bytes allowed for those of the open stores
	indexes   indexBytes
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

// charge adds to the memory of indexes, or subtracts from it.
func (c *blockCache) charge(sign int64, x indexBytes) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.indexes.blocks += sign * x.blocks
	c.indexes.filters += sign * x.filters
	c.indexes.shed += sign * x.shed
	c.allow(0)
}

// indexUsage returns the memory of all indexes, and the most that they may hold under a budget's limit.
func (c *blockCache) indexUsage(limit int64) (used indexBytes, most int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.indexes, max(c.indexRoom(), limit/2)
}

// indexRoom returns the part of the cache that indexes can take.
func (c *blockCache) indexRoom() int64 { return int64((1 - c.yielded) * float64(c.size-c.size/8)) }

func (c *blockCache) allow(memTable int64) {
	c.memTables += (maxMemTables - 1) * memTable
	indexes := min(c.indexes.held(), c.indexRoom())
	c.displaced.Store(c.indexes.held() - indexes)
	c.unreserve()
	c.unreserve = c.cache.Reserve(int(max(c.room-c.memTables, 0) + int64(c.yielded*float64(c.size)) + indexes))
}
