package pipecmd

import (
	"errors"

	"github.com/spf13/pflag"

	"github.com/millrace/millrace/engine"
)

// stateFlags says what a run may give up to go on: state, input or transactions.
type stateFlags struct {
	rebuild, drop []string
	acceptGap     bool
	moved         movedOffsets
	atLeastOnce   bool
}

func (f *stateFlags) flags(flags *pflag.FlagSet) {
	flags.StringArrayVar(&f.rebuild, "rebuild-state", nil, "rebuild this changed operator's state by replaying the input (a name, or all); repeatable")
	flags.StringArrayVar(&f.drop, "drop-state", nil, "allow this operator's state, or the undelivered rows of this changed sink, to be discarded (a name, or all); repeatable")
	flags.BoolVar(&f.acceptGap, "accept-gap", false, "keep the state and continue if retention has deleted unread records, or rows between workers are lost")
	flags.BoolVar(&f.atLeastOnce, "at-least-once", false, "run without transactions, for clusters that lack them: a failure can repeat rows and count them twice")
	flags.Var(&f.moved, "moved-offsets", "after a seek of the pipeline's group: undo it, or accept it and keep all state")
}

func (f *stateFlags) policy() *engine.StatePolicy {
	return &engine.StatePolicy{Rebuild: f.rebuild, Drop: f.drop, AcceptGap: f.acceptGap, MovedOffsets: engine.MovedOffsets(f.moved)}
}

// movedOffsets is the value of --moved-offsets.
type movedOffsets engine.MovedOffsets

func (m *movedOffsets) String() string { return string(*m) }
func (*movedOffsets) Type() string     { return "string" }

func (m *movedOffsets) Set(s string) error {
	if v := engine.MovedOffsets(s); v != engine.UndoOffsets && v != engine.AcceptOffsets {
		return errors.New("use undo or accept")
	}
	*m = movedOffsets(s)
	return nil
}
