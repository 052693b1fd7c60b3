package broker

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/server"
	"github.com/millrace/millrace/log/internal/wire"
)

// spec describes one API key. Each key registers itself in its own file.
type spec struct {
	key int16
	// levels are the advertised versions by feature level, ascending.
	levels []levelRange
	// served is the lowest version handled, if lower ones must be advertised.
	served int16
	// clients is the highest version for clients if later ones are for brokers, else 0.
	clients int16
	// elementBytes and innerBytes estimate the response's memory; see server.API.
	elementBytes, innerBytes int64
	// readsTags is set if the handler reads tagged fields that Kafka does not define.
	readsTags bool
	// changes lists what each version added, ascending.
	changes []change
	// deviations are differences from Apache Kafka that a client could notice.
	deviations []string
}

// levelRange holds the versions that a key advertises starting at a feature level.
type levelRange struct {
	level    int16
	min, max int16
}

type change struct {
	version int16
	text    string
}

// handler is a registered key.
type handler struct {
	spec
	// keepsFrame is set if decoded requests alias the frame.
	keepsFrame bool
	handle     func(context.Context, *call, kmsg.Request) (result, error)
}

// result is a handler's response: immediate, deferred, or none (Produce with acks=0).
type result struct {
	now kmsg.Response
	// later waits for the response. It is called once, after the connection's earlier
	// responses. If its context ends, it returns a response with an error code.
	later func(context.Context) kmsg.Response
}

var registered = map[int16]*handler{}

// register adds a key whose handler returns the response. An error closes the connection,
// so errors that have a protocol code belong in the response.
func register[R kmsg.Request](s spec, handle func(context.Context, *call, R) (kmsg.Response, error)) {
	registerLater(s, func(ctx context.Context, c *call, req R) (result, error) {
		resp, err := handle(ctx, c, req)
		return result{now: resp}, err
	})
}

// registerLater adds a key whose handler may defer its response, so that the connection's
// next request is handled meanwhile.
func registerLater[R kmsg.Request](s spec, handle func(context.Context, *call, R) (result, error)) {
	if registered[s.key] != nil {
		panic(fmt.Sprintf("broker: key %d is registered twice", s.key))
	}
	registered[s.key] = &handler{s, s.readsTags || hasBytes(reflect.TypeFor[R]().Elem()), func(ctx context.Context, c *call, req kmsg.Request) (result, error) {
		return handle(ctx, c, req.(R))
	}}
}

// hasBytes reports whether t has a bytes field, which the decoder aliases. Unknown tags are
// aliased too, but read only under spec.readsTags.
func hasBytes(t reflect.Type) bool {
	switch {
	case t == reflect.TypeFor[kmsg.Tags]():
		return false
	case t == reflect.TypeFor[[]byte]():
		return true
	case t.Kind() == reflect.Slice || t.Kind() == reflect.Pointer:
		return hasBytes(t.Elem())
	case t.Kind() == reflect.Struct:
		for i := range t.NumField() {
			if hasBytes(t.Field(i).Type) {
				return true
			}
		}
	}
	return false
}

// handlers returns the registered handlers, ordered by key.
func handlers() []*handler {
	var hs []*handler
	for _, k := range slices.Sorted(maps.Keys(registered)) {
		hs = append(hs, registered[k])
	}
	return hs
}

// Range is an API key with the versions that are advertised for it.
type Range struct{ Key, Min, Max int16 }

// Ranges returns the advertised versions at a feature level, ordered by key. They depend
// only on the level, because clients apply one broker's ranges to all brokers.
func Ranges(level int16) []Range {
	var rs []Range
	for _, h := range handlers() {
		if r, ok := h.at(level); ok {
			rs = append(rs, Range{h.key, r.min, r.max})
		}
	}
	return rs
}

// FirstLevel returns the feature level from which a key is served, or 0 if it never is.
func FirstLevel(key int16) int16 {
	if h := registered[key]; h != nil {
		return h.levels[0].level
	}
	return 0
}

// at returns the versions advertised at a feature level, or false if there are none.
func (s *spec) at(level int16) (r levelRange, ok bool) {
	for _, l := range s.levels {
		if l.level <= level {
			r, ok = l, true
		}
	}
	return r, ok
}

// maxVersion returns the highest client version of a key at a level, or -1 if not served.
func maxVersion(level, key int16) int16 {
	h := registered[key]
	if h == nil {
		return -1
	}
	r, ok := h.at(level)
	switch {
	case !ok:
		return -1
	case h.clients > 0:
		return min(r.max, h.clients)
	}
	return r.max
}

// API implements server.Handler.
func (b *Broker) API(key int16) (server.API, bool) {
	h := b.handlers[key]
	if h == nil {
		return server.API{}, false
	}
	r, ok := h.at(b.level())
	if !ok {
		r.max = -1
	}
	return server.API{
		MinVersion: max(r.min, h.served), MaxVersion: r.max, Bulk: key == wire.KeyProduce,
		KeepsFrame: h.keepsFrame, ElementBytes: h.elementBytes, InnerBytes: h.innerBytes,
	}, true
}
