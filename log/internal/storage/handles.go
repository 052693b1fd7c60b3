package storage

import (
	"container/list"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// handleCache is an LRU cache of segments open for reading, shared by all partitions so
// that idle ones need no descriptor. A handle that a reader holds is never evicted.
type handleCache struct {
	fsys  vfs.FS
	limit int
	lent  atomic.Int64 // see lend

	mu     sync.Mutex // never held while a file is opened or closed
	bySeg  map[*logSegment]*handle
	recent *list.List // of *handle, most recently used first
}

// handle is an open segment. ready is closed once file, index and err are set.
type handle struct {
	seg   *logSegment
	ready chan struct{}
	file  vfs.File
	err   error

	loading ioLock         // held while index is loaded
	index   *segment.Index // guarded by loading; loaded on demand

	refs int           // guarded by handleCache.mu
	at   *list.Element // nil once it is out of the cache
}

func newHandleCache(fsys vfs.FS, limit int) *handleCache {
	return &handleCache{fsys: fsys, limit: limit, bySeg: map[*logSegment]*handle{}, recent: list.New()}
}

// acquire opens a segment for reading. The caller must release the handle.
func (c *handleCache) acquire(s *logSegment) (*handle, error) {
	c.mu.Lock()
	h := c.bySeg[s]
	if h != nil {
		h.refs++
		c.recent.MoveToFront(h.at)
		c.mu.Unlock()
		<-h.ready
		if h.err != nil {
			c.release(h)
			return nil, h.err
		}
		return h, nil
	}
	h = &handle{seg: s, ready: make(chan struct{}), loading: newIOLock(), refs: 1}
	c.bySeg[s] = h
	h.at = c.recent.PushFront(h)
	evicted := c.evict(c.limit)
	c.mu.Unlock()

	h.file, h.err = c.fsys.Open(s.path + segment.LogSuffix)
	close(h.ready)
	for _, old := range evicted {
		_ = old.file.Close() // read-only
	}
	if h.err != nil {
		c.drop(s)
		c.release(h)
		return nil, h.err
	}
	return h, nil
}

// lend reports whether a reader may hold one more handle for as long as a client takes to read
// a response, and counts it until takeBack. Slow clients thus cannot use up the descriptors.
func (c *handleCache) lend() bool {
	if c.lent.Add(1) > int64(c.limit) {
		c.takeBack()
		return false
	}
	return true
}

func (c *handleCache) takeBack() { c.lent.Add(-1) }

// evict removes idle handles beyond limit and returns them for closing. Requires mu.
func (c *handleCache) evict(limit int) (idle []*handle) {
	for e := c.recent.Back(); e != nil && c.recent.Len() > limit; {
		h := e.Value.(*handle)
		e = e.Prev()
		if h.refs == 0 {
			c.remove(h)
			idle = append(idle, h)
		}
	}
	return idle
}

// closeIdle closes all idle handles and returns their number.
func (c *handleCache) closeIdle() (closed int) {
	c.mu.Lock()
	idle := c.evict(0)
	c.mu.Unlock()
	for _, h := range idle {
		_ = h.file.Close() // read-only
	}
	return len(idle)
}

func (c *handleCache) remove(h *handle) {
	c.recent.Remove(h.at)
	h.at = nil
	delete(c.bySeg, h.seg)
}

func (c *handleCache) release(h *handle) {
	c.mu.Lock()
	h.refs--
	unused := h.refs == 0 && h.at == nil
	c.mu.Unlock()
	if unused && h.file != nil {
		_ = h.file.Close() // read-only
	}
}

// drop evicts a truncated or deleted segment. Current readers keep the old handle.
func (c *handleCache) drop(s *logSegment) {
	c.mu.Lock()
	h := c.bySeg[s]
	if h == nil {
		c.mu.Unlock()
		return
	}
	c.remove(h)
	unused := h.refs == 0
	c.mu.Unlock()
	if unused {
		<-h.ready
		if h.file != nil {
			_ = h.file.Close() // read-only
		}
	}
}
