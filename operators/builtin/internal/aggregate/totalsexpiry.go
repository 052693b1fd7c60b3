package aggregate

import (
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// maxExpiringElements is the number of state spaces that an expiry leaves for elements.
const maxExpiringElements = table.ExpirySpace - elementSpace

// elementsAtOnce is how many elements of an expired key are read from disk together.
const elementsAtOnce = 4096

func (t *totals) Process(_ int, b *columnar.Batch, out operators.Output) error {
	if t.expiry != nil {
		return t.expiry.Process(b, out)
	}
	return t.Apply(b, out)
}

func (t *totals) Watermark(w int64, out operators.Output) error {
	if t.expiry == nil {
		return nil
	}
	return t.expiry.Watermark(w, out)
}

// Keys implements table.Expiring.
func (t *totals) Keys() *statestore.Table { return t.state.rows.At(0) }

// Forget implements table.Expiring. FlushEpoch retracts the results, which need no elements.
func (t *totals) Forget(keys *statekey.Builder) error {
	for _, family := range t.state.elements {
		for i, partition := range keys.Partition {
			if err := t.removeElements(family.At(0), t.prefix.Of(partition, keys.Key(int32(i)), elementsAtOnce)); err != nil {
				return err
			}
		}
	}
	return table.RemoveKeys(t.Keys(), keys)
}

// removeElements removes all keys of a span, in portions of its limit.
func (t *totals) removeElements(elements *statestore.Table, span statestore.Span) (err error) {
	for more := true; more; more = len(t.expired) == span.Limit {
		if t.expired, err = elements.FetchRange(span, t.expired[:0]); err != nil {
			return err
		}
		if n := len(t.expired); n == span.Limit {
			span.From = elements.Key(nil, t.expired[n-1])
		}
		for _, s := range t.expired {
			if err := elements.Remove(s); err != nil {
				return err
			}
		}
	}
	return nil
}
