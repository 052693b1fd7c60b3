package registered

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/connectors/codec"
)

// distant is a registry that has every schema, after a delay.
type distant struct {
	codec.Registry
	delay time.Duration
	err   error
	calls int
}

func (r *distant) Schema(ctx context.Context, id codec.SchemaID) (*codec.Schema, error) {
	r.calls++
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(r.delay):
		return &codec.Schema{ID: id.Number}, r.err
	}
}

func plansOf(r *distant) *Plans[int32] {
	return NewPlans(r, "", func(s *codec.Schema) (int32, error) { return s.ID, nil })
}

func TestLookupOutlivesInterruptedReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &distant{delay: 900 * time.Millisecond}
		p := plansOf(r)
		for epoch := 1; epoch <= 5; epoch++ {
			ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
			got, err := p.Get(ctx, codec.SchemaID{Number: 7})
			cancel()
			if epoch < 5 && !codec.Halts(err) || epoch == 5 && (got != 7 || r.calls != 1) {
				t.Fatalf("epoch %d: %d, %v after %d requests", epoch, got, err, r.calls)
			}
		}
	})
}

func TestOnlyAnUnknownIDFailsTheRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, r := range []*distant{{delay: time.Hour}, {err: codec.ErrTransient}, {err: errors.New("unexpected")}} {
			if _, err := plansOf(r).Get(t.Context(), codec.SchemaID{}); !errors.Is(err, codec.ErrTransient) {
				t.Errorf("%+v: %v", r, err)
			}
		}
		r := &distant{err: codec.ErrNoSchema}
		p := plansOf(r)
		for range 3 {
			if _, err := p.Get(t.Context(), codec.SchemaID{Number: 7}); err == nil || codec.Halts(err) || r.calls != 1 {
				t.Fatalf("%v after %d requests", err, r.calls)
			}
		}
		r.err = nil // it has been imported
		time.Sleep(2 * missingFor)
		if got, err := p.Get(t.Context(), codec.SchemaID{Number: 7}); got != 7 {
			t.Errorf("got %d, %v", got, err)
		}
	})
}

func TestPlansAreBounded(t *testing.T) {
	p := plansOf(&distant{})
	for n := range int32(4 * maxPlans) {
		id := n % (2 * maxPlans)
		if got, err := p.Get(t.Context(), codec.SchemaID{Number: id}); got != id || err != nil || len(p.byID) > maxPlans {
			t.Fatalf("schema %d: %d, %v with %d plans", id, got, err, len(p.byID))
		}
	}
}
