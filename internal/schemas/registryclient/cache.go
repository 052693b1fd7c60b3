package registryclient

import (
	"sync"
	"time"

	"github.com/millrace/millrace/connectors/codec"
)

const (
	// An ID never names another schema. A version can, after its subject is deleted for good, so it is
	// kept only while the tasks of a pipeline start.
	forever         = 100 * 365 * 24 * time.Hour
	versionLifetime = time.Minute
	// maxCached is the size in bytes at which the cache starts over.
	maxCached = 64 << 20
)

// cache holds schemas by codec.SchemaID and by sr.SubjectVersion. It never remembers that one is
// missing: the next record may follow its registration.
type cache struct {
	mu      sync.Mutex
	entries map[any]entry
	bytes   int
}

type entry struct {
	schema  *codec.Schema
	expires time.Time
}

func (c *cache) get(key any) *codec.Schema {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[key]; time.Now().Before(e.expires) {
		return e.schema
	}
	return nil
}

func (c *cache) put(key any, s *codec.Schema, lifetime time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.bytes += size(s); c.entries == nil || c.bytes > maxCached {
		c.entries, c.bytes = map[any]entry{}, size(s)
	}
	c.entries[key] = entry{s, time.Now().Add(lifetime)}
}

// size estimates the memory of a schema.
func size(s *codec.Schema) int {
	n := 256 + len(s.Text)
	for name, text := range s.Imports {
		n += len(name) + len(text)
	}
	return n
}
