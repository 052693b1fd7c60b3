// Package traits holds the parts of an operator's plan that only built-in operators use. Most of them serve one verb.
// operators.Plan embeds Traits, and operators.PlanInput embeds Offers. The interfaces that a trait demands are in
// package operator.
package traits

// Traits tells the planner and the engine what is special about a built-in operator. Its comments also name the other
// fields of operators.Plan. The parameter Plan is that type, which this package cannot import.
type Traits[Plan any] struct {
	// Unordered declares that a key's new row in Table can precede the retraction of its old one, within an
	// epoch. Operators accept that anyway; sinks get such a table through a gather.
	Unordered bool
	// Regroups declares that a keyed operator emits the table that it reads, and keeps nothing
	// beyond an epoch.
	Regroups bool
	// FollowsTables declares that a keyed operator which emits a table takes its streams as tables that only grow. It
	// gets watermarks like an operator that reads only tables, and a rebuild takes its tables from their state.
	FollowsTables bool
	// EmitsChanges declares that a keyed operator turns each epoch's changes of a table into a stream, in
	// FlushEpoch. It needs none of the table's earlier rows, and the watermark is passed on after its own.
	EmitsChanges bool
	// OnlyPorts declares that the main port emits nothing, so no node may read it.
	OnlyPorts bool
	// Expires declares that a keyed operator without Timing deletes keys by the watermark. It gets
	// Batch.Before, and its last watermark before MaxTime is the highest that any of its splits has reached.
	Expires bool
	// ReadsClock declares that the table of a keyed operator changes as time passes, or that its stream has results
	// of timers on the clock. It must implement operator.ClockReader.
	ReadsClock bool
	// RisingTimes makes event times non-decreasing within each split. If the source declares no
	// event time, the record timestamp is used where there is one.
	RisingTimes bool
	// KeepsNewest declares that a keyed operator emits a table of each key's newest row by the rows' own event times,
	// in any order of arrival. It excludes RisingTimes.
	KeepsNewest bool
	// Changes marks table inputs for which Process receives every change that the source read,
	// instead of each epoch's net result. A change's event time is when it takes effect:
	// non-decreasing within its split, and below operator.SinceEver if it is valid from the beginning of
	// time. Changes are never late. The operator may implement operator.TableWatcher.
	Changes []bool
	// Dated is set if the operator takes the Changes below operator.SinceEver for versions rather than a snapshot.
	// They then keep the times of their rows, minus operator.Ever, even if those decrease.
	Dated bool
	// Lookup is set if the operator joins stream rows with whatever its table inputs hold at that
	// moment. It must implement operator.TableLoader, and gets no watermark before TableLoaded.
	Lookup bool
	// ByCommit is set if the operator joins a stream with the Changes of a table of the same changefeed, by its commit
	// clock (see connectors.ChangefeedRead). The changes' event times, TableWatermark and Truncate are on that clock, so a
	// truncation can follow changes of its own time. The stream has a further, last column with each row's stamp.
	// Rows that follow FlushEpoch have no stamp below that of an earlier change. The watermark is passed on after
	// FlushEpoch, which must emit all rows whose stamps are below the last TableWatermark.
	ByCommit bool
	// Calls is the number of calls to a remote service that an operator.Caller has in flight at most. The engine then
	// keeps the batches and queues before it short.
	Calls int

	// Before and After are stateless, InPlace stages around a keyed operator with one input. Before
	// computes its keys, and for Corrected windows it can repeat rows: the rest of the plan reads Before.Output in place of the input. After reads
	// Output, and gives the rows of the main port; state does not depend on it. They run as the nodes
	// NAME.keys and NAME.results, whose failed rows count as the operator's.
	Before, After *Plan
	// BeforeEach is Before for an operator with named inputs. It has a stage or nil for each, which runs as the
	// node NAME.INPUT_keys. An input with Changes cannot have one.
	BeforeEach []*Plan
	// Holds is set if the operator buffers rows whose columns StateLayout does not name. It returns a new
	// HeldRows for the given Context.Wanted, which has an element for each input.
	Holds func(wanted [][]string) HeldRows
	// Final, if set, changes p, a copy of this plan, for a run that needs only the final results: its input is
	// bounded, its state ends with it, and no operator sends this one a retraction. wanted lists the output
	// columns that are read. The new operator must be a TableScanner, even for a stream. It is scanned once, after
	// its last row, and may then drop its state. It retracts nothing, and the scan repeats no row that it has emitted.
	// With Positions, Final is called only if each row has a position of its own.
	Final func(p *Plan, wanted []string)
}

// Offers tells a built-in operator what its inputs allow. Each slice has an element for each input.
type Offers struct {
	Changes []bool // whether each input is eligible for Traits.Changes
	Whole   []bool // whether such an input is always read in full, and so has no versions
	Derived []bool // whether stateless operators run on its changes first
	Dated   []bool // whether it is eligible for Traits.Dated

	// Watermarks tells of each input that is a table whether its sources have event time.
	Watermarks []bool
	// ByCommit is set if the inputs are eligible for Traits.ByCommit.
	ByCommit bool
	// ReadOrder is set if a row is newer than the rows that were read before it, whatever their event times. That
	// holds for the changes of a source with `table`, and for the time of arrival.
	ReadOrder bool
	// AnyOrder is set if nothing bounds how late a stream's rows can be. A plan with Timing is then refused, unless it has a
	// Lateness.
	AnyOrder bool
}
