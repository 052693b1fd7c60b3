package keyed

import (
	contract "github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
)

// The engine finds these interfaces by type assertion.
var (
	_ contract.NullFiller = (*formatAudit)(nil)
	_ contract.ValueAudit = (*formatAudit)(nil)

	_ contract.ClockReader    = (*operator)(nil)
	_ operators.EpochFlusher  = (*operator)(nil)
	_ operators.Forecaster    = (*operator)(nil)
	_ contract.BarrierEmitter = (*operator)(nil)
	_ contract.Callbacks      = (*operator)(nil)
	_ contract.DueSearcher    = (*operator)(nil)
	_ contract.Migrator       = (*operator)(nil)
	_ contract.StateHolder    = (*operator)(nil)
)
