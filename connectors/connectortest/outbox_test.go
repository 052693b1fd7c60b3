package connectortest

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

// objectStore keeps one object for each delivery, and rejects multiples of 7.
type objectStore struct {
	mu        sync.Mutex
	objects   map[string][]int
	loseReply bool
}

func (s *objectStore) Deliver(ctx context.Context, d connectors.Delivery, rowError func(connectors.RowID, error)) error {
	var rows []int
	for b, err := range d.Batches(ctx) {
		if err != nil {
			return err
		}
		for row, n := range columnar.Int64s(b.Cols[0]) {
			if n%7 == 0 {
				rowError(connectors.RowID{Offset: b.Offset, Row: int32(row)}, errors.New("rejected"))
			} else {
				rows = append(rows, int(n))
			}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.objects[d.ID()] = rows; s.loseReply {
		s.loseReply = false
		return connectors.Transient(errors.New("no reply"))
	}
	return nil
}

func (*objectStore) Close() error { return nil }

func TestOutboxAcceptsAnIdempotentSink(t *testing.T) {
	s := &objectStore{objects: map[string][]int{}}
	TestOutbox(t, Remote{
		Plan:     &connectors.OutboxPlan{New: func(connectors.Env) (connectors.OutboxSink, error) { return s, nil }},
		Contents: func(*testing.T) []int { return slices.Concat(slices.Collect(maps.Values(s.objects))...) },
		Rejects:  func(n int) bool { return n%7 == 0 },
		Break:    func(*testing.T, *rand.Rand) { s.loseReply = true },

		Deliveries: testseed.Size(100, 500),
	})
}
