package program

import (
	"context"
	"fmt"
	"sync"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/operators/columnar"
)

// Change is a committed row on its way to the program. Package millrace documents it.
type Change[T any] struct {
	Row     T
	Deleted bool

	attempt *attempt // nil if the program has built the Change, as in a test
	at      connectors.RowID
}

// ID returns a name that only this row has, and that it keeps when it is delivered again.
func (c Change[T]) ID() string {
	if c.attempt == nil {
		return ""
	}
	return fmt.Sprintf("%s-%d-%d-%d", c.attempt.of.UID, c.attempt.of.Partition, c.at.Offset, c.at.Row)
}

// Reject makes this row an error row, unless it is tried again. Call it before the function that got the row returns.
func (c Change[T]) Reject(cause error) {
	if c.attempt != nil && cause != nil {
		c.attempt.reject(c.at, cause)
	}
}

// attempt is one reading of a delivery.
type attempt struct {
	of connectors.Delivery

	mu       sync.Mutex
	rejected map[connectors.RowID]error // guarded by mu; the first cause of each row
}

func (a *attempt) reject(row connectors.RowID, cause error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.rejected[row] == nil {
		a.rejected[row] = cause
	}
}

func (a *attempt) forget(row connectors.RowID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.rejected, row)
}

func (a *attempt) report(rowError func(connectors.RowID, error)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for row, cause := range a.rejected {
		rowError(row, cause)
	}
}

// changes reads a delivery. The rows that do not fit T are left out, and rejected.
func (o *Output[T]) changes(ctx context.Context, d connectors.Delivery) (*attempt, []Change[T], error) {
	a := &attempt{of: d, rejected: map[connectors.RowID]error{}}
	var changes []Change[T]
	for b, err := range d.Batches(ctx) {
		if err != nil {
			return nil, nil, err
		}
		o.Each(b.Batch, func(row int32, v T, err error) {
			at := connectors.RowID{Offset: b.Offset, Row: row}
			if err != nil {
				a.reject(at, err)
			} else {
				changes = append(changes, Change[T]{v, isDelete(b.Batch, row), a, at})
			}
		})
	}
	return a, changes, nil
}

func isDelete(b *columnar.Batch, row int32) bool { return b.Back != nil && b.Back[row] }
