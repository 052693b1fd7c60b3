// Package operator is the contract between the engine and the built-in operators, beyond the public one in package
// operators.
//
// Its interfaces are optional. The engine finds them by type assertion, so a method with a wrong signature would
// silently turn a feature off. Each implementer therefore asserts its optional interfaces, the public ones too:
//
//	var _ operator.Deduplicator = (*dedup)(nil)
//
// # When the engine calls what
//
// While it plans a pipeline, or compares an edited one with the stored state, on an instance that is not open:
//
//   - [ColumnUser] and [Narrower] tell which columns the operator needs.
//   - [Definer], [Joiner] and [Callbacks.Custom] tell what its state depends on.
//   - [ClockFilter] and [Deduplicator] limit the input that a rebuild needs.
//   - [Searcher] tells lint whether the cost of a row can grow.
//   - [EmptyRower] gives the result of no input, and [KeyIgnorer] spares the engine from passing on keys.
//
// While it takes over the state of an earlier version of the pipeline:
//
//   - [Lister] and [WindowTable] emit the stored rows, and [ByColumn] copies the state into a new layout.
//   - [NullFiller] and [ValueAudit] check whether the stored rows and values still fit.
//
// While the pipeline runs:
//
//   - Before Open: [Caller], [Silencer], [Repeater], [VersionEmitter] and [RowHolder.HoldRows].
//   - With the input: [Callbacks.SetArrival], [PartialProcessor], [TombstoneSelector] and the rest of [RowHolder].
//   - With the changes of a source's table: [Completer], [Merger], [Truncater], [Rereader], [TableWatcher] and [TableLoader].
//   - Before it passes on a watermark: [WatermarkExpecter].
//   - To decide when an epoch should end, or how far a silent source's clock may go: [BarrierEmitter] and [DueSearcher].
//   - Before FlushEpoch: [ClockReader] and [ChangeHolder].
//   - After FlushEpoch: [Retractor], [Forgetter] and [Migrator].
//   - To answer a query by key: [TableHolder].
package operator
