package pipecmd

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/engine"
)

// stateFlags says what a run may give up to go on: state, input or transactions.
type stateFlags struct {
	engine.StatePolicy
	atLeastOnce bool
}

func (f *stateFlags) flags(flags *pflag.FlagSet) {
	f.policyFlags(flags)
	flags.BoolVar(&f.atLeastOnce, "at-least-once", false, "run without transactions, for clusters that lack them: a failure can repeat rows and count them twice")
}

func (f *stateFlags) policyFlags(flags *pflag.FlagSet) {
	flags.StringArrayVar(&f.Rebuild, "rebuild-state", nil, "rebuild this changed operator, or this broken or doubtful source or sink, from its input; for a database's copy, read its tables again at every start with this flag, also with all (NAME, SOURCE.TABLE or all, after PIPELINE/ for a folder); repeatable")
	flags.StringArrayVar(&f.Drop, "drop-state", nil, "allow this operator's state, or the undelivered rows of this changed sink, to be discarded; accept a sink's target as it is, if it is broken, doubtful or has an earlier run's results; set back this source's time of arrival (NAME or all, after PIPELINE/ for a folder); repeatable")
	flags.BoolVar(&f.AcceptGap, "accept-gap", false, "continue without rows that are gone: unread records, a database's changes, the changes in a rewritten file, rows between workers, or input of a rebuild or of a new column")
	flags.Var((*movedOffsets)(&f.MovedOffsets), "moved-offsets", "after a seek of the pipeline's group: undo it, or accept it and keep all state")
}

// extend returns what the flags allow a pipeline, together with what its file allows.
func (f *stateFlags) extend(pipeline string, allowed *engine.StatePolicy) *engine.StatePolicy {
	return &engine.StatePolicy{
		Rebuild: append(namesFor(pipeline, f.Rebuild), allowed.Rebuild...), Drop: append(namesFor(pipeline, f.Drop), allowed.Drop...),
		AcceptGap: f.AcceptGap || allowed.AcceptGap, MovedOffsets: cmp.Or(allowed.MovedOffsets, f.MovedOffsets),
	}
}

// namesFor returns the names that apply to a pipeline, of those written as NAME or PIPELINE/NAME.
func namesFor(pipeline string, all []string) (own []string) {
	for _, name := range all {
		if name = strings.TrimPrefix(name, pipeline+"/"); !strings.Contains(name, "/") {
			own = append(own, name)
		}
	}
	return own
}

// checkNames refuses a name whose pipeline is not among the files, or is not given for a folder. Pipelines
// often have operators of the same name.
func (f *stateFlags) checkNames(folder bool, files []*version) error {
	for flag, names := range map[string][]string{"--rebuild-state": f.Rebuild, "--drop-state": f.Drop} {
		for _, name := range names {
			switch pipeline, _, qualified := strings.Cut(name, "/"); {
			case qualified && !slices.ContainsFunc(files, func(v *version) bool { return v.name == pipeline }):
				return term.Usagef("%s %s: no file defines the pipeline %s", flag, name, pipeline)
			case !qualified && folder && (flag == "--drop-state" || name != engine.AllOperators):
				return term.Usagef("%s %s: with a folder, name the pipeline too, as PIPELINE/%[2]s", flag, name)
			}
		}
	}
	return nil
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
