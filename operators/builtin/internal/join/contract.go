package join

import (
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
)

// The engine finds these interfaces by type assertion.
var (
	_ operators.EpochFlusher  = (*appendingJoin)(nil)
	_ operator.BarrierEmitter = (*appendingJoin)(nil)
	_ operator.Joiner         = (*appendingJoin)(nil)
	_ operator.Lister         = (*appendingJoin)(nil)

	_ operators.EpochFlusher  = (*boundedJoin)(nil)
	_ operators.TableScanner  = (*boundedJoin)(nil)
	_ operator.BarrierEmitter = (*boundedJoin)(nil)
	_ operator.KeyIgnorer     = (*boundedJoin)(nil)

	_ operators.EpochFlusher     = (*commitJoin)(nil)
	_ operator.TableWatcher      = (*commitJoin)(nil)
	_ operator.Truncater         = (*commitJoin)(nil)
	_ operator.BarrierEmitter    = (*commitJoin)(nil)
	_ operator.ColumnUser        = (*commitJoin)(nil)
	_ operator.DueSearcher       = (*commitJoin)(nil)
	_ operator.Joiner            = (*commitJoin)(nil)
	_ operator.Lister            = (*commitJoin)(nil)
	_ operator.Rereader          = (*commitJoin)(nil)
	_ operator.Searcher          = (*commitJoin)(nil)
	_ operator.WatermarkExpecter = (*commitJoin)(nil)

	_ operators.EpochFlusher = (*existenceJoin)(nil)
	_ operators.KeyReader    = (*existenceJoin)(nil)
	_ operators.TableScanner = (*existenceJoin)(nil)
	_ operator.Forgetter     = (*existenceJoin)(nil)
	_ operator.Joiner        = (*existenceJoin)(nil)
	_ operator.Lister        = (*existenceJoin)(nil)
	_ operator.Narrower      = (*existenceJoin)(nil)
	_ operator.Retractor     = (*existenceJoin)(nil)

	_ operators.EpochFlusher  = (*intervalJoin)(nil)
	_ operators.Forecaster    = (*intervalJoin)(nil)
	_ operator.BarrierEmitter = (*intervalJoin)(nil)
	_ operator.DueSearcher    = (*intervalJoin)(nil)

	_ operator.TableHolder = keyedCommit{}

	_ operator.TableHolder = keyedLookup{}

	_ operator.TableHolder = keyedTemporal{}

	_ operator.Completer      = (*lookupJoin)(nil)
	_ operators.EpochFlusher  = (*lookupJoin)(nil)
	_ operator.Merger         = (*lookupJoin)(nil)
	_ operator.TableLoader    = (*lookupJoin)(nil)
	_ operator.TableWatcher   = (*lookupJoin)(nil)
	_ operator.Truncater      = (*lookupJoin)(nil)
	_ operator.BarrierEmitter = (*lookupJoin)(nil)
	_ operator.ColumnUser     = (*lookupJoin)(nil)
	_ operator.Joiner         = (*lookupJoin)(nil)
	_ operator.Lister         = (*lookupJoin)(nil)
	_ operator.Rereader       = (*lookupJoin)(nil)
	_ operator.Searcher       = (*lookupJoin)(nil)
	_ operator.RowHolder      = (*lookupJoin)(nil)

	_ operators.EpochFlusher = (*tablesJoin)(nil)
	_ operators.KeyReader    = (*tablesJoin)(nil)
	_ operators.TableScanner = (*tablesJoin)(nil)
	_ operator.Forgetter     = (*tablesJoin)(nil)
	_ operator.Joiner        = (*tablesJoin)(nil)
	_ operator.Lister        = (*tablesJoin)(nil)
	_ operator.Narrower      = (*tablesJoin)(nil)
	_ operator.Retractor     = (*tablesJoin)(nil)

	_ operators.EpochFlusher     = (*temporalJoin)(nil)
	_ operator.TableWatcher      = (*temporalJoin)(nil)
	_ operator.Truncater         = (*temporalJoin)(nil)
	_ operator.BarrierEmitter    = (*temporalJoin)(nil)
	_ operator.ColumnUser        = (*temporalJoin)(nil)
	_ operator.DueSearcher       = (*temporalJoin)(nil)
	_ operator.Joiner            = (*temporalJoin)(nil)
	_ operator.Lister            = (*temporalJoin)(nil)
	_ operator.Rereader          = (*temporalJoin)(nil)
	_ operator.Searcher          = (*temporalJoin)(nil)
	_ operator.WatermarkExpecter = (*temporalJoin)(nil)
)
