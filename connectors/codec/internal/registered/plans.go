package registered

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/connectors/codec"
)

const (
	// maxPlans bounds the plans of a decoder. Beyond it, an arbitrary one is dropped and made again on demand.
	maxPlans = 256
	// lookupTimeout bounds a look-up, which outlives the call that began it.
	lookupTimeout = 30 * time.Second
	// missingFor is how long an unknown ID stays unknown. Without it, each such record would be a request.
	missingFor = time.Second
)

// Plans finds what a decoder has prepared for each schema. It is not safe for concurrent use.
//
// The engine interrupts a read at the end of each epoch, which can be sooner than a distant registry
// answers. So a look-up runs by itself, and the next call for the same ID picks up its result.
type Plans[P any] struct {
	registry codec.Registry
	subject  string // as in codec.SchemaID
	prepare  func(*codec.Schema) (P, error)

	byID    map[codec.SchemaID]*plan[P]
	last    *plan[P] // most records have the schema of the one before
	pending *lookup
}

type plan[P any] struct {
	id      codec.SchemaID
	value   P
	err     error     // fails each record
	expires time.Time // of ErrNoSchema
}

type lookup struct {
	id     codec.SchemaID
	cancel context.CancelFunc
	done   chan struct{} // closed once the rest is set
	schema *codec.Schema
	err    error
}

// NewPlans returns Plans that call prepare for each new schema of a subject's messages.
func NewPlans[P any](r codec.Registry, subject string, prepare func(*codec.Schema) (P, error)) *Plans[P] {
	return &Plans[P]{registry: r, subject: subject, prepare: prepare, byID: map[codec.SchemaID]*plan[P]{}}
}

// Get returns the plan of a schema. Unless codec.Halts reports true for the error, the record is at fault.
func (p *Plans[P]) Get(ctx context.Context, id codec.SchemaID) (value P, err error) {
	if last := p.last; last != nil && last.id == id {
		return last.value, nil
	}
	found := p.byID[id]
	if found == nil || !found.expires.IsZero() && time.Now().After(found.expires) {
		if found, err = p.add(ctx, id); err != nil {
			return value, err
		}
	}
	if found.err == nil {
		p.last = found
	}
	return found.value, found.err
}

// forget drops the plans so far.
func (p *Plans[P]) forget() {
	clear(p.byID)
	p.last = nil
}

func (p *Plans[P]) add(ctx context.Context, id codec.SchemaID) (*plan[P], error) {
	added := &plan[P]{id: id}
	switch s, err := p.fetch(ctx, id); {
	case err == nil:
		added.value, added.err = p.prepare(s)
	case errors.Is(err, codec.ErrNoSchema):
		added.err, added.expires = codec.ErrNoSchema, time.Now().Add(missingFor)
	case codec.Halts(err) && (ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded)):
		return nil, err
	default: // nothing but the registry's own word makes an error row
		return nil, fmt.Errorf("%w (%w)", err, codec.ErrTransient)
	}
	if added.err != nil {
		added.err = fmt.Errorf("schema %s: %w", id, added.err)
	}
	for old := range p.byID {
		if len(p.byID) < maxPlans {
			break
		}
		delete(p.byID, old)
	}
	p.byID[id] = added
	return added, nil
}

func (p *Plans[P]) fetch(ctx context.Context, id codec.SchemaID) (*codec.Schema, error) {
	if p.pending != nil && p.pending.id != id {
		p.pending.cancel()
		p.pending = nil
	}
	if p.pending == nil {
		detached, cancel := context.WithTimeout(context.WithoutCancel(ctx), lookupTimeout)
		l := &lookup{id: id, cancel: cancel, done: make(chan struct{})}
		go func() {
			defer close(l.done)
			defer cancel()
			l.schema, l.err = p.registry.Schema(detached, codec.SchemaID{Number: id.Number, GUID: id.GUID, Subject: p.subject})
		}()
		p.pending = l
	}
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-p.pending.done:
	}
	l := p.pending
	p.pending = nil
	return l.schema, l.err
}
