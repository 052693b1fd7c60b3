package top

import (
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
)

// The engine finds these interfaces by type assertion.
var (
	_ operators.EpochFlusher = (*tiedTable)(nil)
	_ operators.KeyReader    = (*tiedTable)(nil)
	_ operators.TableScanner = (*tiedTable)(nil)
	_ operator.ColumnUser    = (*tiedTable)(nil)
	_ operator.Forgetter     = (*tiedTable)(nil)
	_ operator.Lister        = (*tiedTable)(nil)
	_ operator.Retractor     = (*tiedTable)(nil)

	_ operators.EpochFlusher  = (*top)(nil)
	_ operators.Forecaster    = (*top)(nil)
	_ operators.KeyReader     = (*top)(nil)
	_ operator.BarrierEmitter = (*top)(nil)
	_ operator.DueSearcher    = (*top)(nil)

	_ operators.EpochFlusher = (*topTable)(nil)
	_ operators.KeyReader    = (*topTable)(nil)
	_ operators.TableScanner = (*topTable)(nil)
	_ operator.ColumnUser    = (*topTable)(nil)
	_ operator.Forgetter     = (*topTable)(nil)
	_ operator.Lister        = (*topTable)(nil)
	_ operator.Retractor     = (*topTable)(nil)
)
