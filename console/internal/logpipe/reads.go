package logpipe

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"sync"

	"github.com/millrace/millrace/connectors/codec"
)

// maxLookups bounds the calls to the registry that are remembered. Records can name any number of schemas.
const maxLookups = 256

// Reads records what a child has asked for, and so which rights its result depends on. The zero value is ready to use.
// Call its methods only after Serve has returned.
type Reads struct {
	topics []string

	mu      sync.Mutex
	lookups []lookup
}

// lookup is a call to the registry, and its result.
type lookup struct {
	call    call
	schemas []*codec.Schema
	err     error
}

// Within reports whether the child has named no other topics than these.
func (r *Reads) Within(topics []string) bool {
	return !slices.ContainsFunc(r.topics, func(topic string) bool { return !slices.Contains(topics, topic) })
}

// SameSchemas reports whether a registry, which may be nil, gives the replies that the child has got.
func (r *Reads) SameSchemas(ctx context.Context, registry codec.Registry) bool {
	return len(r.lookups) < maxLookups && !slices.ContainsFunc(r.lookups, func(l lookup) bool {
		schemas, err := lookUp(ctx, registry, l.call)
		return fmt.Sprint(err) != fmt.Sprint(l.err) || !reflect.DeepEqual(schemas, l.schemas)
	})
}

func (r *Reads) addTopic(topic string) {
	if r != nil && !slices.Contains(r.topics, topic) {
		r.topics = append(r.topics, topic)
	}
}

func (r *Reads) addLookup(l lookup) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.lookups) < maxLookups {
		r.lookups = append(r.lookups, l)
	}
}
