package lifecycle

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

const acceptGapFlag = "--accept-gap"

// An answer is what the user does if a rebuild alone is not enough.
type answer int

const (
	answerDecline answer = iota // goes back to the previous file
	answerConsent               // adds --accept-gap
	answerDrop                  // like answerConsent, but prefers --drop-state for an aggregate of the stream
)

// A deployment restarts the pipeline, and follows the advice of every refusal.
type deployment struct {
	revision revision // nil if the file stays
	answer   answer
	killed   bool // at one commit after another
	// These flags are in the command from the start.
	rebuildsAll, acceptsGap bool
}

func (e deployment) play(a *aging) {
	old, next := a.file, a.file.clone()
	if e.revision != nil && !(e.revision(&next) && a.canJudge(next)) {
		return
	}
	a.begin("the pipeline is restarted")
	for sign, lines := range [][]string{differingLines(old, next), differingLines(next, old)} {
		for _, line := range lines {
			a.tell("   %c%s", "-+"[sign], line)
		}
	}
	if a.fleet == nil || a.now%2 == 0 {
		a.stop()
	}
	if next.moves > old.moves {
		a.openInput(next, "s1")
	}
	a.write(next)
	if a.policy.AcceptGap = e.acceptsGap; e.rebuildsAll {
		a.policy.Rebuild = []string{engine.AllOperators}
	}
	if e.negotiate(a, next) {
		a.tell("   it runs with %+v", a.policy)
		a.record(next, a.policy)
		e.switchOver(a)
	} else {
		a.tell("   the user goes back to the previous file")
		a.write(old)
		a.policy = engine.StatePolicy{}
	}
	a.settle()
	if a.policy = (engine.StatePolicy{}); a.fleet != nil {
		a.stop() // or a worker with the flags could take over after a later step
	}
}

// differingLines returns the lines that only the first file has.
func differingLines(f, other blueprint) []string {
	return without(strings.Split(f.String(), "\n"), strings.Split(other.String(), "\n")...)
}

// canJudge reports whether the model can follow an edit.
func (a *aging) canJudge(next blueprint) bool {
	// A rebuild with another filter leaves provisional sessions in the sink that the test cannot identify.
	sessions := slices.ContainsFunc(next.parts, func(p part) bool { return p.aggregate().window.kind == "session" })
	mixes := a.filters != nil || next.filter != a.file.filter
	keepsTable := (next.behind(tablePort) == nil) == (a.file.behind(tablePort) == nil)
	return next.isValid() && keepsTable && !(next.bounded && sessions && mixes)
}

// negotiate adds flags until the plan refuses nothing. It reports false if the user gives up.
func (e deployment) negotiate(a *aging, next blueprint) bool {
	outcome, advised := "edits needed no further flag", map[string]string{}
	for round := 0; ; round++ {
		plan, err := engine.PlanState(a.ctx, a.options())
		if err != nil {
			violated("a plan fails", "%v", err)
		}
		refused := slices.DeleteFunc(plan, func(s engine.OperatorState) bool { return !s.Refused })
		if len(refused) == 0 {
			a.checkKeepsTotals(next)
			a.counts.add(outcome)
			return true
		}
		a.tell("   with %+v it is refused:", a.policy)
		for _, s := range refused {
			a.tell("     %s: %s", s.Operator, s.Why())
		}
		a.changesNothing(func() { a.expectRefusal(refused) })
		if round > remedyRounds {
			violated("a remedy does not work", "%s is still refused", refused[0].Operator)
		}
		if round == 0 {
			outcome = "edits needed --rebuild-state or --drop-state"
			a.checkNeedsFlag(next, refused)
		}
		if e.follow(a, next, refused) {
			for _, s := range refused {
				advised[s.Operator] = s.Why()
			}
			continue
		}
		a.checkNeedsConsent(next, refused, advised)
		if e.answer == answerDecline {
			a.counts.add("edits were refused for a gap, and given up")
			return false
		}
		outcome, a.policy.AcceptGap = "edits were refused for a gap, and got consent", true
	}
}

// follow adds the flags that the refusals name, except --accept-gap. It reports whether there was a new one.
func (e deployment) follow(a *aging, next blueprint, refused []engine.OperatorState) (added bool) {
	had := a.policy
	for _, s := range refused {
		was, p := a.file.part(s.Operator), next.part(s.Operator)
		rebuild, drop := rebuildFlag.FindStringSubmatch(s.Remedy), dropFlag.FindStringSubmatch(s.Remedy)
		removed := p == nil && was != nil
		prefersDrop := e.answer == answerDrop && p != nil && was != nil && slices.Equal(p.from, []string{streamPort}) && was.shape() != p.shape()
		switch {
		case drop != nil && (removed || prefersDrop) && !slices.Contains(had.Drop, drop[1]):
			a.policy.Drop, added = append(a.policy.Drop, drop[1]), true
		case rebuild != nil && !rebuilds(had, rebuild[1]):
			a.policy.Rebuild, added = append(a.policy.Rebuild, rebuild[1]), true
		}
	}
	return added
}

func rebuilds(policy engine.StatePolicy, name string) bool {
	return slices.Contains(policy.Rebuild, name) || slices.Contains(policy.Rebuild, engine.AllOperators)
}

// columnEdit returns the aggregate in whose calls alone two files differ, or nil.
func columnEdit(old, next blueprint) (was, now *part) {
	for i, p := range next.parts {
		if was := old.part(p.name); was != nil && p.calls() != nil && was.shape() == p.shape() && was.yaml() != p.yaml() {
			return was, &next.parts[i]
		}
	}
	return nil, nil
}

// addedCalls returns the calls that a part did not have.
func addedCalls(was, now part) []computed {
	return slices.DeleteFunc(slices.Clone(now.calls()), func(c computed) bool { return slices.Contains(was.calls(), c) })
}

// replacesCall reports whether an edit takes a call from an aggregate and gives it another.
func replacesCall(was, now *part) bool {
	return now != nil && len(addedCalls(*was, *now)) > 0 && len(addedCalls(*now, *was)) > 0
}

// checkKeepsTotals checks that an edit which runs without consent replaces no total of rows that are gone.
func (a *aging) checkKeepsTotals(next blueprint) {
	was, now := columnEdit(a.file, next)
	if !replacesCall(was, now) || a.policy.AcceptGap || was.from[0] != streamPort || was.aggregate().window.kind != "" {
		return
	}
	shares := func(c computed) bool { // its state stays under another name
		return slices.ContainsFunc(now.calls(), func(o computed) bool {
			return o.function == c.function && o.argument == c.argument && o.where == c.where
		})
	}
	isGone := func(r sentRecord) bool {
		return r.feedsStream() && r.lost && r.retired == 0 && r.step > a.career(was.name).born
	}
	discards := !slices.ContainsFunc(addedCalls(*now, *was), shares)
	if discards && len(a.holding(*was, a.evaluate(reading{})[was.name]).rows) > 0 && a.lastReplaced(was.name) == 0 && slices.ContainsFunc(a.sent, isGone) {
		violated("law 12: a total is replaced without consent", "%s", was.name)
	}
}

// checkNeedsFlag checks a refusal of the user's first command.
func (a *aging) checkNeedsFlag(next blueprint, refused []engine.OperatorState) {
	was, now := columnEdit(a.file, next)
	for _, s := range refused {
		switch {
		case next.String() == a.file.String():
			violated("law 12: an unedited file is refused", "%s", s.Operator)
		case now != nil && len(addedCalls(*was, *now)) == 0 && (s.Operator == now.name || s.Operator == now.sink()):
			violated("law 12: removing, reordering or rewording calls needs a flag", "%s", s.Operator)
		}
	}
}

// checkNeedsConsent checks refusals that no rebuild lifts. advised holds what earlier ones said of each operator.
func (a *aging) checkNeedsConsent(next blueprint, refused []engine.OperatorState, advised map[string]string) {
	after := a.past
	after.file = next
	was, edited := columnEdit(a.file, next)
	for _, s := range refused {
		p := next.part(strings.TrimSuffix(s.Operator, "_out"))
		switch earlier, followed := advised[s.Operator]; {
		case edited != nil && (p == nil || !replacesCall(was, edited) && !usesAny(next, *p, edited.name, addedCalls(*was, *edited))):
			violated("law 12: an edit of columns is refused", "%s", s.Operator)
		case p == nil || a.policy.AcceptGap || !strings.Contains(s.Why(), acceptGapFlag):
			violated("a refusal has no remedy", "%s", s.Operator)
		case len(a.policy.Drop) > 0 && next.replays(*p): // it would lose the final windows of a table that is dropped
		case after.isWhole(p.name):
			violated("law 13: a rebuild needs consent while all input is there", "%s", s.Operator)
		case !slices.ContainsFunc(next.behind(p.name), next.replays):
			violated("law 12: a rebuild from tables needs consent", "%s", s.Operator)
		case followed && !strings.Contains(earlier, acceptGapFlag):
			violated("a remedy does not work", "the first refusal of %s did not mention its gap", s.Operator)
		}
	}
}

// usesAny reports whether a part, or one between it and an aggregate, computes with some calls of that. To change such
// a call is also an edit of the part.
func usesAny(f blueprint, p part, of string, calls []computed) bool {
	return slices.ContainsFunc(f.behind(of)[1:], func(reader part) bool {
		return slices.Contains(f.upstream(p.name), reader.name) && slices.ContainsFunc(calls, func(c computed) bool {
			return slices.ContainsFunc(reader.calls(), func(o computed) bool { return o.argument == c.name }) ||
				reader.calls() == nil && strings.Contains(reader.verb.String(), c.name)
		})
	})
}

// changesNothing checks that a refused command leaves the log as it is, apart from the workers' reports.
func (a *aging) changesNothing(command func()) {
	look := func() map[string]any {
		all := map[string]any{"the outputs": string(must(a.outputs().Encode()))}
		for p, at := range must(a.client.FetchOffsets(a.ctx, "p", true)) {
			all["the offset of "+p.String()] = at
		}
		for _, topic := range must(a.client.ListTopics(a.ctx)) {
			if strings.HasPrefix(topic.Name, "__") || strings.HasSuffix(topic.Name, topicname.StatusSuffix) {
				continue
			}
			for p, end := range a.offsets(topic.Name, client.HighWatermark) {
				if end > 0 {
					all["the end of "+p.String()] = end
				}
			}
		}
		return all
	}
	before := look()
	command()
	if after := look(); !maps.Equal(before, after) {
		maps.DeleteFunc(after, func(what string, now any) bool { return now == before[what] })
		violated("law 12: a refusal changes something", "%v", after)
	}
}

// switchOver starts the new version.
func (e deployment) switchOver(a *aging) {
	const mostKills = 10
	switch {
	case a.fleet != nil && a.running():
		a.fleet.roll()
	case a.fleet != nil && e.killed:
		a.tell("   the workers are killed")
		crash{step: 1 + int(a.seed%16)}.play(a.world)
	}
	for step := 1; a.fleet == nil && e.killed && step <= mostKills; step++ {
		k := a.newWorker(a.here)
		k.link.holdAtCommit(step)
		k.start()
		if k.awaitIdle(); !k.link.isHeld() {
			k.link.holdAt(0)
			a.active = k
			return
		}
		a.tell("   it is killed %s commit %d", []string{"after", "before"}[step%2], (step+1)/2)
		disk := a.here.disk.KillClone()
		k.kill()
		a.here.disk = disk
	}
}

// An agedRewind is `millrace pipeline rewind`. If it is refused, the user consents, or takes the time that it names.
type agedRewind struct {
	to       int64 // never for earliest
	consents bool
	killedAt int // the step at which a first attempt is killed; 0 if there is none
}

var earliestRewind = regexp.MustCompile(`a rewind works is (\S+)`)

func (e agedRewind) play(a *aging) {
	if e.to = min(e.to, a.clock); a.file.bounded {
		e.to = never // the sink of the probes allows no other
	}
	a.begin("%v", rewind{to: e.to, killedAt: e.killedAt})
	outcome := "rewinds were not refused"
	if refusal := e.refusal(a); refusal != "" {
		named := earliestRewind.FindStringSubmatch(refusal)
		switch {
		case !slices.ContainsFunc(a.sent, func(r sentRecord) bool { return r.gapEnd > 0 }) && !a.hasLostUnreadRecords():
			violated("law 13: a rewind needs consent while all input is there", "%s", refusal)
		case !strings.Contains(refusal, acceptGapFlag):
			violated("a refusal has no remedy", "%s", refusal)
		case e.consents:
			outcome, a.policy.AcceptGap = "rewinds were refused, and got consent", true
		case named != nil:
			outcome, e.to = "rewinds were refused, and went to the time that was named", instantOf(named[1])
		default:
			a.counts.add("rewinds were refused, and given up")
			a.settle()
			return
		}
	}
	a.counts.add(outcome)
	a.tell("   it runs with %+v", a.policy)
	if e.killedAt > 0 {
		_ = rewind{to: e.to}.attempt(a.world, e.killedAt)
	}
	if err := (rewind{to: e.to}).attempt(a.world, 0); err != nil {
		violated("a rewind fails", "%v", err)
	}
	a.recordRewind(e.to, a.policy.AcceptGap)
	a.policy = engine.StatePolicy{}
	a.settle()
}

// hasLostUnreadRecords reports whether records are gone that the model does not have, since they feed no part.
func (a *aging) hasLostUnreadRecords() bool { return a.file.second == secondDetached }

// refusal returns why the rewind is refused, or "".
func (e agedRewind) refusal(a *aging) string {
	var to time.Time
	if e.to != never {
		to = origin.Add(time.Duration(e.to) * time.Microsecond)
	}
	_, planned := engine.PlanRewind(a.ctx, a.options(), to)
	if planned == nil {
		return ""
	}
	a.tell("   it is refused: %v", planned)
	a.stop() // a rewind pauses the workers, which is a change
	a.changesNothing(func() {
		o := a.options()
		o.FS, o.StateDir = vfstest.NewMem(), "rewind"
		if err := engine.Rewind(a.ctx, o, to, engine.PauseInfo{}); fmt.Sprint(err) != planned.Error() {
			violated("plan and run disagree", "the rewind returned: %v", err)
		}
	})
	return planned.Error()
}
