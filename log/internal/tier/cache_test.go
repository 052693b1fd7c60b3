package tier

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// One consumer asks for a thousand cold partitions in the same order each time, and takes a
// quarter of a block from each that is ready.
func TestCacheServesEveryPartitionAndLoadsNothingTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCache(DefaultCacheBytes)
		go c.run(t.Context())
		var quarters [1000]int
		var loads atomic.Int64
		get := func(context.Context) (any, int, error) {
			loads.Add(1)
			return nil, loadBytes, nil
		}
		for round := 0; quarters[len(quarters)-1] < 4; round++ {
			for p := range quarters {
				if e, err := c.acquire(load{part{uint64(p), quarters[p] / 4}, 0, loadBytes, get}); err == nil {
					quarters[p]++
					c.release(e, []use{tookRest, tookPiece, tookPiece, tookPiece}[quarters[p]%4])
				}
			}
			time.Sleep(30 * time.Millisecond)
			c.mu.Lock()
			bytes := c.bytes
			c.mu.Unlock()
			if bytes > DefaultCacheBytes+maxLoads*entryBytes || round > 1000 {
				t.Fatalf("round %d: %d bytes", round, bytes)
			}
		}
		for p, n := range quarters {
			if n < 3 || loads.Load() > 1000+2*maxLoads {
				t.Fatalf("partition %d got %d quarters of a block, after %d loads", p, n, loads.Load())
			}
		}

		// The consumer leaves, and what it has asked for holds nobody up.
		before := loads.Load()
		time.Sleep(keepTime + time.Second)
		other := load{part{5000, 0}, 0, loadBytes, get}
		_, err := c.acquire(other)
		<-err.(Loading).Done.Done()
		if _, err := c.acquire(other); err != nil || loads.Load() > before+2*maxLoads {
			t.Fatal(err, loads.Load()-before)
		}
	})
}
