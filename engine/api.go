package engine

import (
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/upgrade"
)

// These names are defined, with their fields and methods, in the packages that produce them. The command line
// and the console reach them only through these aliases.

// What Pipeline.Stats reports.
type (
	// Stats holds a pipeline's counters since Open.
	Stats = monitor.Stats
	// NodeStats holds one node's counters.
	NodeStats = monitor.NodeStats
	// Totals counts the rows of a pipeline's committed epochs, over all its runs and workers.
	Totals = monitor.Totals
	// Cause counts the rows that have failed at one node for one reason.
	Cause = monitor.Cause
	// Lag is the input that a pipeline has not committed yet.
	Lag = monitor.Lag
	// Delay explains why results that are due are waiting for the watermark of a source.
	Delay = monitor.Delay
	// Migration is how far an operator has converted the state of an earlier program.
	Migration = monitor.Migration
	// Loss is the rows or results that one node has lost for one reason.
	Loss = monitor.Loss
	// SuspendedTable is a table that the copy of a database leaves as it is, because of a fault.
	SuspendedTable = monitor.SuspendedTable
	// Remote is what a connector has reported about the external system that it uses.
	Remote = monitor.Remote
	// Histogram is a distribution of durations, in the form that Prometheus uses.
	Histogram = monitor.Histogram
	// Status is the stage of a pipeline's life.
	Status = monitor.Status
)

// The statuses of a worker. The last three are final.
const (
	StatusStarting   = monitor.StatusStarting
	StatusStandby    = monitor.StatusStandby
	StatusRestoring  = monitor.StatusRestoring
	StatusRebuilding = monitor.StatusRebuilding
	StatusRunning    = monitor.StatusRunning
	StatusPaused     = monitor.StatusPaused
	StatusRetrying   = monitor.StatusRetrying
	StatusEnded      = monitor.StatusEnded
	StatusStopped    = monitor.StatusStopped
	StatusFailed     = monitor.StatusFailed
)

// The statuses that only an Overview has.
const (
	StatusFinished = monitor.StatusFinished
	StatusLost     = monitor.StatusLost
)

// What Pipeline.Monitor shows.
type (
	// Tap is a live sample of the rows on an edge.
	Tap = monitor.Tap
	// Sample is part of the rows of an edge or a node.
	Sample = monitor.Sample
	// SampleColumn describes a column of a Sample.
	SampleColumn = monitor.SampleColumn
	// RejectedRow is a row that failed or was late.
	RejectedRow = monitor.RejectedRow
)

// What a run may do with existing state, and what PlanState reports.
type (
	// StatePolicy sets which state or input a run may drop, rebuild or skip.
	StatePolicy = upgrade.StatePolicy
	// MovedOffsets is what a run does if the group's offsets were moved since the last epoch.
	MovedOffsets = committed.MovedOffsets
	// OperatorState is what the last run left in one operator, or in a table's sink.
	OperatorState = upgrade.OperatorState
)

// The values for StatePolicy, OperatorState and MovedOffsets.
const (
	AllOperators = upgrade.AllOperators // in a StatePolicy, every operator
	MaxEntries   = upgrade.MaxEntries   // caps OperatorState.Entries

	FollowOffsets = committed.FollowOffsets // continue at the moved offsets; if they were moved back, only without the state
	AcceptOffsets = committed.AcceptOffsets // continue at the moved offsets, with all state
	UndoOffsets   = committed.UndoOffsets   // continue where the last epoch ended

	StateKept     = upgrade.StateKept
	StateMigrated = upgrade.StateMigrated
	StateRebuilt  = upgrade.StateRebuilt
	StateLost     = upgrade.StateLost
	// StateBroken is the fate of a source or sink whose external system has changed; see connectors.Verdict.
	StateBroken = upgrade.StateBroken
)

// The errors of Pipeline.Run.
type (
	// RowFailure is a failed row that its node's policy does not tolerate.
	RowFailure = dataflow.RowFailure
	// StateLossError ends a run that would lose state, before it has read a row.
	StateLossError = upgrade.StateLossError
	// OffsetsMoved means that a run cannot follow offsets that were moved since the last epoch.
	OffsetsMoved = committed.OffsetsMoved
)
