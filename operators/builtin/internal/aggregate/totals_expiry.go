package aggregate

import (
	"slices"

	"github.com/millrace/millrace/internal/contract/forecast"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// maxExpiringElements is the number of state spaces that an expiry leaves for elements.
const maxExpiringElements = table.ExpirySpace - elementSpace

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

// NextDue implements operators.Forecaster.
func (t *totals) NextDue() int64 { return t.expiry.NextDue() }

// SearchDue implements operator.DueSearcher.
func (t *totals) SearchDue(s *forecast.Search) error { return t.expiry.SearchDue(s) }

// Keys implements table.Expiring.
func (t *totals) Keys() *statestore.Table { return t.state.rows.At(0) }

// Forget implements table.Expiring. FlushEpoch then retracts the keys' results, for which it needs no elements.
func (t *totals) Forget(keys *statekey.Builder) error {
	return t.state.forget(keys)
}

// ForgetGroups implements operator.Forgetter.
func (t *totals) ForgetGroups(pass *operator.ForgetPass) error {
	return table.ForgetGroups(pass, append(slices.Clip(t.state.elements), t.state.rows)...)
}
