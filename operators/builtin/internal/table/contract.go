package table

import (
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
)

// The engine finds these interfaces by type assertion.
var (
	_ operator.Completer      = (*Latest)(nil)
	_ operators.EpochFlusher  = (*Latest)(nil)
	_ operators.Forecaster    = (*Latest)(nil)
	_ operators.KeyReader     = (*Latest)(nil)
	_ operator.Merger         = (*Latest)(nil)
	_ operators.TableScanner  = (*Latest)(nil)
	_ operator.Truncater      = (*Latest)(nil)
	_ operator.ColumnUser     = (*Latest)(nil)
	_ operator.DueSearcher    = (*Latest)(nil)
	_ operator.Lister         = (*Latest)(nil)
	_ operator.Rereader       = (*Latest)(nil)
	_ operator.Silencer       = (*Latest)(nil)
	_ operator.VersionEmitter = (*Latest)(nil)

	_ operators.EpochFlusher = (*changeStream)(nil)

	_ operator.ClockReader   = (*clockFilter)(nil)
	_ operators.EpochFlusher = (*clockFilter)(nil)
	_ operators.KeyReader    = (*clockFilter)(nil)
	_ operators.TableScanner = (*clockFilter)(nil)
	_ operator.ChangeHolder  = (*clockFilter)(nil)
	_ operator.ClockFilter   = (*clockFilter)(nil)
	_ operator.ColumnUser    = (*clockFilter)(nil)
	_ operator.Lister        = (*clockFilter)(nil)

	_ operators.EpochFlusher = (*gather)(nil)

	_ operators.EpochFlusher = (*rowIDTable)(nil)
	_ operators.KeyReader    = (*rowIDTable)(nil)
	_ operators.TableScanner = (*rowIDTable)(nil)
	_ operator.Lister        = (*rowIDTable)(nil)
	_ operator.Retractor     = (*rowIDTable)(nil)

	_ operators.TableScanner = (*rowIDAssigner)(nil)

	_ operator.Completer     = (*rekeyed)(nil)
	_ operators.EpochFlusher = (*rekeyed)(nil)
	_ operators.Forecaster   = (*rekeyed)(nil)
	_ operators.KeyReader    = (*rekeyed)(nil)
	_ operator.Merger        = (*rekeyed)(nil)
	_ operators.TableScanner = (*rekeyed)(nil)
	_ operator.Truncater     = (*rekeyed)(nil)
	_ operator.ColumnUser    = (*rekeyed)(nil)
	_ operator.DueSearcher   = (*rekeyed)(nil)
	_ operator.Forgetter     = (*rekeyed)(nil)
	_ operator.Lister        = (*rekeyed)(nil)
	_ operator.Rereader      = (*rekeyed)(nil)
	_ operator.Retractor     = (*rekeyed)(nil)
	_ operator.Silencer      = (*rekeyed)(nil)
)
