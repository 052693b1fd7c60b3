package upgrade

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/monitor"
)

// StateFate is what a run does with the state that the previous run left for an operator.
type StateFate string

// The values of StateFate.
const (
	StateKept     StateFate = "kept"     // used as it is
	StateMigrated StateFate = "migrated" // upgraded to a format that older programs cannot read
	StateRebuilt  StateFate = "rebuilt"  // recomputed from the input
	StateLost     StateFate = "lost"     // its contents will not appear in any result
	// StateRefreshed is the fate of a table's sink that gets all rows of the table again.
	StateRefreshed StateFate = "refreshed"
	// StateDoubtful and StateBroken are the fates of a source or sink whose external system has changed. A doubtful
	// node continues with a warning, and a broken node keeps the run from starting.
	StateDoubtful StateFate = "doubtful"
	StateBroken   StateFate = "broken"
)

// OperatorState is the state that the last run left for one operator, or the rows that it left
// in a table's sink or in an outbox.
type OperatorState struct {
	// Operator is the name in the file or, for a removed operator, in the last run.
	Operator string    `json:"operator"`
	Fate     StateFate `json:"state"`
	// Entries is the number of keys, or of (key, window) pairs, capped at MaxEntries.
	Entries int    `json:"entries"`
	Reason  string `json:"reason,omitempty"`
	Remedy  string `json:"remedy,omitempty"` // the user's options
	// Reads lists the input that a rebuild reads, per source.
	Reads []Reread `json:"reads,omitempty"`
	// LateColumns lists the added columns of an aggregate that cannot get all earlier rows. They allow null from then on.
	LateColumns []string `json:"late_columns,omitempty"`
	// Refused is set if this state prevents the run from starting.
	Refused bool `json:"refused"`
	// Sink is set if Operator names a sink.
	Sink bool `json:"sink,omitempty"`
	// Source is set if Operator names a source. If that was removed, Entries counts its positions, or the unread records of its intake.
	Source bool `json:"source,omitempty"`

	stableName string // the name under which the state is stored
	outbox     string // stable name of a sink whose waiting rows are lost
	dropped    bool   // lost, and StatePolicy.Drop allows it
	warn       bool   // the run starts with a warning
	waits      bool   // its fate depends on a rebuild that is refused

	// Of an operator:
	node     *dsl.Node // nil if the file no longer has it
	change   change
	cause    string // the change in words, with which Reason begins
	absent   bool   // the operator has no state that a plan could list
	onlyLoss bool   // it is stale only because it has a loss
	decided  bool
	follows  bool // it is downstream of an operator that is rebuilt

	incomplete   bool // its rebuild lacks input
	acceptsNulls bool // it is unfit only because buffered rows lack columns that allow null
	implied      bool // it is rebuilt only to fit the edited columns of a table, which changes no earlier result

	conversion *conversion // set if only its calls differ from the calls in its state
	converted  bool        // the run carries out the conversion, unless it is refused
	discard    discard     // the removed calls, whether the operator is converted or rebuilt

	lacked []string // see rebuild.lackedColumns

	refill *backfillGraph // set if its state fits, except for the columns that it stores

	// What the run does for it:
	rebuilds  []*dsl.Node // the operators that it rebuilds
	reloads   []*dsl.Node // the operators that get only their tables again
	refresh   *refresh    // set for a sink that gets its table again
	stale     []*dsl.Node // the operators that are marked stale with verdict, unless they are rebuilt
	verdict   string
	connector *dsl.Node    // the source or sink, if this is the plan for its verdict
	loss      monitor.Lost // what discarding the outbox loses
}

// hasState reports whether replacing an operator's state can lose anything.
func (s *OperatorState) hasState(p *planner) bool {
	return s.Entries > 0 || p.hasDroppedRows(s.node) || p.past.existed(s.node) && (p.changelogLost() || p.past.interrupted(s.node))
}

// isUnlisted reports whether a plan omits an operator, because it has no state and there is nothing to report.
func (s *OperatorState) isUnlisted() bool {
	return s.absent && !s.warn && !s.Refused && (s.Fate == StateKept || s.verdict == "")
}

// markLost marks state as lost. The run refuses to start unless the policy allows that.
func (s *OperatorState) markLost(policy *StatePolicy) {
	s.Fate, s.dropped = StateLost, policy.drops(s.Operator)
	if s.dropped {
		s.warn, s.Remedy = true, ""
		return
	}
	s.Refused = true
	s.Remedy += fmt.Sprintf("; to discard its state, run with --drop-state %s", s.Operator)
}

// Outlook returns the fate as a plan shows it: "needs rebuild" for a rebuild or refresh that a run would not begin.
func (s *OperatorState) Outlook() string {
	if (s.Refused || s.waits) && (s.Fate == StateRebuilt || s.Fate == StateRefreshed) {
		return "needs rebuild"
	}
	return string(s.Fate)
}

// Why returns the reason and the remedy, if any.
func (s *OperatorState) Why() string {
	if s.Remedy == "" {
		return s.Reason
	}
	return s.Reason + "; " + s.Remedy
}

// Size formats the number of entries.
func (s *OperatorState) Size() string {
	switch s.Entries {
	case 1:
		return "1 entry"
	case MaxEntries:
		return fmt.Sprintf("%d entries or more", s.Entries)
	}
	return fmt.Sprintf("%d entries", s.Entries)
}

// MaxEntries caps OperatorState.Entries.
const MaxEntries = 1 << 20

// StatePolicy says what a run may give up. If the state of an operator that it does not name is
// unusable, Run returns a *StateLossError.
type StatePolicy struct {
	Drop    []string // --drop-state: continue without the state
	Rebuild []string // --rebuild-state: compute the state again from the input

	// AcceptGap skips unread records that a source topic no longer has. Without it Run returns
	// connectors.ErrOutOfRange. It also skips the changes that a broken source of a stream has lost, and lets a
	// rebuild or rewind replace state that does not fit although input for it is gone.
	AcceptGap    bool
	MovedOffsets committed.MovedOffsets

	// Beside names the pipelines that the user runs together with this one. None of them is this one under a former
	// name, so their rows in a shared target do not stop its first start.
	Beside []string
}

// rebuilds reports whether the policy asks to rebuild the node of this name.
func (s *StatePolicy) rebuilds(name string) bool { return policyNames(s.Rebuild, name) }

// drops reports whether the policy allows to discard what the node of this name has.
func (s *StatePolicy) drops(name string) bool { return policyNames(s.Drop, name) }

// policyNames reports whether a policy's list includes a node. The name of a table source also stands for the operator
// SOURCE.table, which holds its rows.
func policyNames(list []string, node string) bool {
	return slices.ContainsFunc(list, func(name string) bool { return name == AllOperators || name == node || name+".table" == node })
}

// AllOperators in a StatePolicy stands for every operator.
const AllOperators = "all"

// StateLossError ends a run that would lose state, before it has read a row.
type StateLossError struct {
	Pipeline string
	Lost     []OperatorState

	cause error
}

// Unwrap returns the *OffsetsMoved or *connectors.BrokenError behind the loss, if any.
func (e *StateLossError) Unwrap() error { return e.cause }

func (e *StateLossError) Error() string {
	var b strings.Builder
	problem := "would lose state with this version"
	if slices.ContainsFunc(e.Lost, func(s OperatorState) bool { return s.Fate == StateBroken }) {
		problem = "cannot continue"
	}
	fmt.Fprintf(&b, "pipeline %s %s:", e.Pipeline, problem)
	for _, s := range e.Lost {
		if s.Source && s.Fate == StateBroken {
			fmt.Fprintf(&b, "\nsource %s: %s", s.Operator, s.Why())
			continue
		}
		if s.Sink {
			fmt.Fprintf(&b, "\nsink %s: %s", s.Operator, s.Why())
			continue
		}
		kind := dsl.Operator
		if s.Source {
			kind = dsl.Source
		}
		fmt.Fprintf(&b, "\n%s %s (%s): %s", kind, s.Operator, s.Size(), s.Why())
	}
	return b.String()
}
