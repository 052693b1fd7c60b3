package lifecycle

import (
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// remedyRounds is how often a remedy may lead to another refusal.
const remedyRounds = 3

// edit changes the pipeline file; the nodes and sinks with its number say how. The same number
// again undoes it. If the new version is refused, the user does what the refusal says.
type edit int

func (edit) String() string { return "the file is edited" }

func (e edit) play(w *world) {
	// The model must know which rows are later than an edit to a stream, and a rebuild needs the
	// reference files that the pipeline has read.
	keepsState := w.keepsState(e)
	hasReference := slices.ContainsFunc(w.pipeline.sources, source.isReferenceFile)
	w.withOldFile(func() {
		wake{}.play(w) // or it would return with the old file
		w.refillReferenceFiles()
		if w.running() || w.behind && (keepsState || hasReference) {
			w.catchUp()
		}
	})
	w.policy, w.behind = engine.StatePolicy{Rebuild: w.namedAtOnce(e)}, true
	moved := maps.Clone(w.moved)
	runOld := func() {
		w.moved, moved = moved, w.moved
		w.withOldFile(w.catchUp)
		w.moved, moved, w.behind = moved, w.moved, true
	}
	for round := 0; ; round++ {
		plan, err := engine.PlanState(w.ctx, w.options())
		if err != nil && round < remedyRounds && strings.Contains(err.Error(), "run the previous file") {
			runOld() // a crash has left rows between the shards
			continue
		} else if err != nil {
			violated("a plan fails", "%v", err)
		}
		for _, s := range plan {
			merges := s.Fate == engine.StateMigrated && !s.Refused && w.mergesCalls(e, s.Operator)
			if keepsState && s.Fate != engine.StateKept && !merges && !w.followsOuter(e, s.Operator) {
				violated("an edit does not keep state", "%s is %s: %s", s.Operator, s.Fate, s.Why())
			}
		}
		w.checkRefill(e, plan)
		refused := slices.DeleteFunc(plan, func(s engine.OperatorState) bool { return !s.Refused })
		if len(refused) == 0 && w.fleet != nil && !w.running() && w.fleet.layout().spread() {
			if !w.drainsOldLayout() {
				runOld()
			}
			continue
		}
		if len(refused) == 0 {
			break
		}
		if round >= remedyRounds {
			violated("a remedy does not work", "with %+v, %s is still refused: %s", w.policy, refused[0].Operator, refused[0].Why())
		}
		w.expectRefusal(refused)
		if slices.ContainsFunc(refused, func(s engine.OperatorState) bool {
			return strings.Contains(s.Remedy, "first run the previous version")
		}) {
			runOld() // a window was closing in steps, or rows wait for delivery
			continue
		}
		w.followRemedies(refused)
	}
	if w.fleet != nil && e.rolls(w) {
		w.fleet.roll()
	} else {
		w.stop()
	}
	if hasReference {
		w.catchUp()
	}
}

// drainsOldLayout starts the new version after a crash has left rows between the shards. It must either
// take them to a cut, where they may turn out to be state that it refuses, or ask for the previous file.
func (w *world) drainsOldLayout() bool {
	err := w.tryRun(w.here)
	if _, refused := errors.AsType[*engine.StateLossError](err); (err == nil || refused) && !w.fleet.layout().spread() {
		return true
	}
	if err == nil || !strings.Contains(err.Error(), "run the previous file") {
		violated("a run fails", "with the layout %+v of the previous version, it returned: %v", w.fleet.layout(), err)
	}
	return false
}

// rolls reports whether the workers of a fleet get the edit one after another, as most do.
func (e edit) rolls(w *world) bool { return (w.pipeline.seed+uint64(e))%4 > 0 }

// withOldFile calls do as if the event that is being played had not begun.
func (w *world) withOldFile(do func()) {
	w.played--
	do()
	w.played++
}

// keepsState reports whether an edit changes a stream or a node's name.
func (s scenario) keepsState(e edit) bool {
	m := s.model(1)
	return slices.ContainsFunc(s.pipeline.nodes, func(n node) bool {
		return n.edit == int(e) && !m[n.inputs[0][0]].table && n.rebuilds == "" || n.renamedBy == int(e)
	})
}

// expectRefusal starts the new version beside the old one, if that is running, and under its name.
func (w *world) expectRefusal(planned []engine.OperatorState) {
	old := w.active
	var since time.Time
	if old != nil {
		since = old.pipeline.Stats().StatusSince
	}
	err := w.tryRun(&machine{w.here.worker, vfstest.NewMem()})
	reasons := func(states []engine.OperatorState) (all []string) {
		for _, s := range states {
			all = append(all, s.Operator+": "+s.Why())
		}
		return all
	}
	if refusal, ok := errors.AsType[*engine.StateLossError](err); !ok || !slices.Equal(reasons(refusal.Lost), reasons(planned)) {
		violated("plan and run disagree", "the plan refuses\n%s\nand the run returned: %v", lines(reasons(planned)), err)
	}
	if old != nil {
		old.awaitIdle()
		if now := old.pipeline.Stats(); !now.StatusSince.Equal(since) {
			violated("a refused version disturbs the running one", "it is now %v: %s", now.Status, now.Cause)
		}
	}
}

var (
	rebuildFlag = regexp.MustCompile(`--rebuild-state ([\w.]+)`)
	dropFlag    = regexp.MustCompile(`--drop-state ([\w.]+)`)
)

// followRemedies takes the advice that loses nothing. It drops only the state of removed operators.
func (w *world) followRemedies(refused []engine.OperatorState) {
	graph := must(w.current().parse())
	for _, s := range refused {
		rebuild, drop := rebuildFlag.FindStringSubmatch(s.Remedy), dropFlag.FindStringSubmatch(s.Remedy)
		move := strings.HasPrefix(s.Remedy, "give it a new ")
		if move {
			w.moved[s.Operator]++
		}
		switch {
		case rebuild != nil:
			w.policy.Rebuild = append(w.policy.Rebuild, rebuild[1])
		case drop != nil && !move && !hasNode(graph, s.Operator):
			w.policy.Drop = append(w.policy.Drop, drop[1])
		case !move:
			violated("a refusal has no remedy", "%s: %s", s.Operator, s.Why())
		}
	}
}

// follow edits a pipeline that has ended by itself so far, so that it follows its files.
type follow struct{}

func (follow) String() string { return "the file is edited" }

func (follow) play(w *world) { w.withOldFile(func() { wake{}.play(w) }) }
