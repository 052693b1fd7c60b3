package aggregate

import (
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
)

// The engine finds these interfaces by type assertion.
var (
	_ operators.EpochFlusher    = (*aggregate)(nil)
	_ operators.Forecaster      = (*aggregate)(nil)
	_ operators.KeyReader       = (*aggregate)(nil)
	_ operator.PartialProcessor = (*aggregate)(nil)
	_ operator.BarrierEmitter   = (*aggregate)(nil)
	_ operator.ByColumn         = (*aggregate)(nil)
	_ operator.Definer          = (*aggregate)(nil)
	_ operator.DueSearcher      = (*aggregate)(nil)
	_ operator.Silencer         = (*aggregate)(nil)
	_ operator.WindowTable      = (*aggregate)(nil)

	_ operator.Definer = (*computation)(nil)

	_ operators.KeyReader = (*correctedSessions)(nil)

	_ operators.EpochFlusher = (*over)(nil)
	_ operators.KeyReader    = (*over)(nil)
	_ operators.TableScanner = (*over)(nil)
	_ operator.ColumnUser    = (*over)(nil)
	_ operator.Forgetter     = (*over)(nil)
	_ operator.Lister        = (*over)(nil)
	_ operator.Retractor     = (*over)(nil)
	_ operator.Searcher      = (*over)(nil)
	_ operator.Silencer      = (*over)(nil)

	_ operators.EpochFlusher = (*finalOver)(nil)
	_ operators.TableScanner = (*finalOver)(nil)

	_ operators.EpochFlusher    = (*totals)(nil)
	_ operators.Forecaster      = (*totals)(nil)
	_ operators.KeyReader       = (*totals)(nil)
	_ operator.PartialProcessor = (*totals)(nil)
	_ operators.TableScanner    = (*totals)(nil)
	_ operator.ByColumn         = (*totals)(nil)
	_ operator.Definer          = (*totals)(nil)
	_ operator.DueSearcher      = (*totals)(nil)
	_ operator.EmptyRower       = (*totals)(nil)
	_ operator.Forgetter        = (*totals)(nil)
	_ operator.Retractor        = (*totals)(nil)
	_ operator.Silencer         = (*totals)(nil)

	_ operators.EpochFlusher  = (*trailing)(nil)
	_ operators.Forecaster    = (*trailing)(nil)
	_ operator.BarrierEmitter = (*trailing)(nil)
	_ operator.ByColumn       = (*trailing)(nil)
	_ operator.DueSearcher    = (*trailing)(nil)
)
