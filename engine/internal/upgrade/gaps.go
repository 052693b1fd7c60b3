package upgrade

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// gap is input that has fed an operator, and that a backfill would not get. MaxTime stands for an unknown time.
type gap struct {
	cause  string // a clause for messages
	remedy string // what the user can do to close the gap, or ""
	end    int64  // the highest event time of the missing rows
	// reaches is the highest event time of the rows that the gap affects, at the node where it was found. It can exceed
	// end, since a missing row affects its whole window.
	reaches int64
	topics  []string // the topics that the missing rows were in, if the backfill may get older rows from other topics

	unreadable  bool // the backfill cannot read the source at all
	byRetention bool // retention has deleted the rows
	atOrigin    bool // it is unknown where the pipeline began
	ofVersions  bool // only old versions of a table's rows are missing
	ofTable     bool // the rows are missing from the table of a join with a stream
	keptRows    bool // rows from the operator's state replace the missing input
	givenUp     bool // the operator's state already lacks this input

	ofFormerWindows bool // only the state that is replaced needs the missing rows
}

func newGap(cause string, end int64) gap { return gap{cause: cause, end: end, reaches: end} }

// String returns the cause and the end.
func (g gap) String() string {
	if g.unreadable || g.keptRows || eventtime.Time(g.end).IsZero() {
		return g.cause
	}
	return fmt.Sprintf("%s, with event times up to %s", g.cause, secondText(g.end))
}

func describeGaps(gaps []gap) string {
	var texts []string
	for _, g := range gaps {
		if !slices.Contains(texts, g.String()) {
			texts = append(texts, g.String())
		}
	}
	return strings.Join(texts, ", and ")
}

// reachOf returns the highest event time that any of the gaps reaches.
func reachOf(gaps []gap) int64 {
	t := columnar.MinTime
	for _, g := range gaps {
		t = max(t, g.reaches)
	}
	return t
}

// lossOf returns the loss that a node has if gaps reach the input of an operator.
func lossOf(last *committed.Epoch, n, operator *dsl.Node, gaps []gap) committed.StateLoss {
	loss := last.Provenance.NewLoss(n, causeOf(gaps), firstComplete(operator, reachOf(gaps)))
	var topics []string
	for _, g := range gaps {
		if g.topics == nil {
			return loss
		}
		topics = append(topics, g.topics...)
	}
	slices.Sort(topics)
	loss.Topics = someOf(slices.Compact(topics))
	return loss
}

// gapFinder follows gaps from where they arise through the graph of a backfill.
type gapFinder struct {
	past    past
	graph   *backfillGraph
	replays map[*dsl.Node]*replay // for each source of the graph
	found   map[*dsl.Node][]gap   // caches inputGaps
}

// inputGaps returns the gaps in the input of a node of the graph.
func (f *gapFinder) inputGaps(node *dsl.Node) []gap {
	gaps, known := f.found[node]
	if known {
		return gaps
	}
	n := f.graph.original(node)
	for i, edges := range node.Inputs {
		var atInput []gap
		for _, e := range edges {
			atInput = append(atInput, f.edgeGaps(e)...)
		}
		if plan.Keyed(node) && f.isReplayed(edges...) {
			own := formerGaps(f.past, n, i)
			for j, g := range atInput {
				atInput[j].givenUp = g.givenUp || slices.ContainsFunc(own, func(o gap) bool { return o.cause == g.cause && o.givenUp })
			}
			atInput = slices.Concat(atInput, own, f.arrivalGaps(node, edges))
		}
		for _, g := range atInput {
			if plan.Keyed(node) && !g.ofVersions && plan.IsTableInput(node, i) && node.Table == nil { // a row of any time can miss its partner
				g.reaches, g.ofTable = columnar.MaxTime, true
			}
			gaps = append(gaps, g)
		}
	}
	if slices.Contains(f.graph.reloaded, n) && keepsStreams(n) {
		dropped := newGap(fmt.Sprintf("the state of %s was dropped", n.Name), f.past.highestEventTime(n))
		dropped.givenUp = true
		gaps = append(gaps, dropped)
	}
	if f.contradictsReaders(n) {
		gaps = append(gaps, f.earlierVersionGaps(n)...)
	}
	if f.graph.skipsFinals(n) {
		gaps = append(gaps, f.openOnlyGap(n))
	}
	if lack := f.graph.lacking[n]; lack != "" {
		kept := newGap(lack, f.past.highestEventTime(n))
		kept.keptRows = true
		gaps = append(gaps, kept)
	}
	f.found[node] = gaps
	return gaps
}

// edgeGaps returns the gaps in the rows that an edge of the graph carries.
func (f *gapFinder) edgeGaps(e dsl.Edge) (gaps []gap) {
	node := e.From
	switch {
	case node == nil: // the failed rows of all nodes
		for _, source := range f.graph.sources() {
			gaps = append(gaps, f.replays[source].gaps...)
		}
		return gaps
	case node.Kind == dsl.Source && f.replays[node] != nil:
		return f.replays[node].gaps
	case node.Kind == dsl.Source: // an added source, whose rows come from state
		return nil
	case plan.EmitsChanges(node):
		lost := newGap(fmt.Sprintf("nothing records the changes that %s has emitted", node.Name), f.past.highestEventTime(f.graph.original(node)))
		lost.unreadable = true
		return []gap{lost}
	}
	if n := f.graph.original(node); plan.HasClockTimers(n) && !slices.Contains(f.graph.operators, n) { // rebuilt timers fire again
		gaps = append(gaps, newGap(fmt.Sprintf("nothing records when the timers of %s fired, or its keys expired", n.Name), columnar.MaxTime))
	}
	for _, g := range f.inputGaps(node) {
		g.reaches = min(lastAffected(node, g.reaches), f.lastReplayed(f.graph.original(node)))
		g.ofTable, g.givenUp = false, g.givenUp && !plan.Windowed(node) // the final results of a window did include the rows
		gaps = append(gaps, g)
	}
	return append(gaps, f.earlierVersionGaps(f.graph.original(node))...)
}

// earlierVersionGaps returns a gap if a replay would not give the final windows that a kept operator has emitted.
func (f *gapFinder) earlierVersionGaps(n *dsl.Node) []gap {
	at, known := f.past.last.Operators.EmittedBy(n)
	if !known || !f.graph.replaysFinals(n) || f.past.staleReason(n) == "" {
		return nil
	}
	return []gap{newGap(fmt.Sprintf("the final windows of %s are those of an earlier version", n.Name), eventtime.Sub(at, 1))}
}

// contradictsReaders reports whether a replay would give the sink of a listed table final windows that differ from the
// windows which the operators reading that table have received.
func (f *gapFinder) contradictsReaders(table *dsl.Node) bool {
	return slices.Contains(f.graph.listed, table) && f.earlierVersionGaps(table) != nil && len(holdersOf(f.past.plan, table)) > 1
}

// lastReplayed returns the highest event time of an operator's results that come from the replay. The open windows
// of a table that is kept come from its state.
func (f *gapFinder) lastReplayed(n *dsl.Node) int64 {
	if !f.graph.replaysFinals(n) || plan.TimingOf(n).FirstStart == nil || f.past.last.Operators.HasEnded(n) {
		return columnar.MaxTime
	}
	at, known := f.past.last.Operators.EmittedBy(n)
	if !known || eventtime.Time(at).IsZero() {
		return columnar.MaxTime
	}
	return plan.TimingOf(n).FirstStart(at) - 1
}

// isReplayed reports whether any of the edges has a source upstream that is read again.
func (f *gapFinder) isReplayed(edges ...dsl.Edge) bool {
	return slices.ContainsFunc(edges, func(e dsl.Edge) bool {
		return e.From == nil || slices.ContainsFunc(append(plan.SourcesOf(e.From), e.From), func(n *dsl.Node) bool { return f.replays[n] != nil })
	})
}

// formerGaps returns the gaps of the sources that no longer feed an input of a node.
func formerGaps(p past, n *dsl.Node, input int) (gaps []gap) {
	for _, in := range p.last.Provenance.FormerInputs(n) {
		if in.Index != committed.AnyInput && min(in.Index, len(n.Inputs)-1) != input {
			continue
		}
		g := formerGap(p, in)
		if isTableSource := in.Index != committed.AnyInput && plan.Keyed(n) && slices.Contains(n.TableInputs(), n.Inputs[input][0].From); isTableSource {
			g.reaches = columnar.MaxTime
		}
		g.givenUp = in.GivenUp
		gaps = append(gaps, g)
	}
	return gaps
}

func formerGap(p past, in committed.Input) gap {
	cause := "the file no longer reads topic " + in.Topic
	if in.Topic == "" {
		cause = fmt.Sprintf("source %s has read input that it no longer has", in.Source)
	} else if p.recorded.Recreated(in) {
		cause = fmt.Sprintf("topic %s was deleted and created again", in.Topic)
	} else if p.plan.Matches(in.Topic) {
		cause = fmt.Sprintf("topic %s was deleted, or the ACLs hide it", in.Topic)
	}
	g := newGap(cause, *cmp.Or(in.End, new(columnar.MaxTime)))
	if in.Topic != "" {
		g.topics = []string{in.Topic}
	}
	return g
}

// keepsStreams reports whether an operator's results depend on earlier rows of a stream.
func keepsStreams(n *dsl.Node) bool {
	return !plan.ReadsOnlyTables(n) && !n.Op.Regroups && (!plan.JoinsTable(n) || n.Table != nil)
}

// rowsAffectLaterResults reports whether a row can affect an operator's results for later rows.
func rowsAffectLaterResults(n *dsl.Node) bool {
	return plan.Keyed(n) && !n.Op.Regroups && !n.Op.Lookup && !n.Op.ByCommit
}

// lastAffected returns the highest event time of an operator's results that input rows up to t can affect.
func lastAffected(n *dsl.Node, t int64) int64 {
	switch timing := plan.TimingOf(n); {
	case !rowsAffectLaterResults(n) || t == columnar.MinTime || n.ByWindow != nil:
		return t
	case t < firstKept(n, n.Op.StateLayout):
		return columnar.MinTime
	case suppressesFor(n) > 0 && !eventtime.Time(t).IsZero():
		return eventtime.Add(t, suppressesFor(n))
	case timing == nil || timing.Reach == 0 || eventtime.Time(t).IsZero():
		return columnar.MaxTime
	case timing.FirstStart != nil:
		return afterWindowsOf(timing, t) - 1
	default:
		return eventtime.Add(t, timing.Reach)
	}
}

// afterWindowsOf returns the end of the last window that begins at or before t.
func afterWindowsOf(timing *operators.Timing, t int64) int64 {
	end := timing.FirstEnd(t)
	for timing.FirstStart(end) <= t {
		end = timing.FirstEnd(end)
	}
	return end
}

// firstNeeded returns the earliest event time of the input that an operator's results from t on depend on.
func firstNeeded(n *dsl.Node, t int64) int64 {
	switch timing := plan.TimingOf(n); {
	case !rowsAffectLaterResults(n) || t == columnar.MaxTime && timing != nil && timing.Reach > 0:
		return t
	case plan.FiltersByClock(n):
		return firstKept(n, n.Op.StateLayout)
	case timing == nil || timing.Reach == 0 || eventtime.Time(t).IsZero():
		return columnar.MinTime
	case timing.FirstStart != nil:
		return timing.FirstStart(t)
	default:
		return eventtime.Sub(t, timing.Reach)
	}
}

// firstComplete returns the least start of an operator's windows that input rows up to t do not touch. For an
// operator without windows, it is the time from which it has all rows.
func firstComplete(n *dsl.Node, t int64) int64 {
	switch {
	case eventtime.Time(t).IsZero():
		return t
	case !plan.Windowed(n):
		return t + 1
	case plan.TimingOf(n).FirstStart != nil:
		return plan.TimingOf(n).FirstStart(afterWindowsOf(plan.TimingOf(n), t))
	}
	return t + plan.TimingOf(n).Gap + 1
}

// harms reports whether a gap in an operator's input reaches its state. open is the earliest event time that the
// operator accepts.
func (g gap) harms(n *dsl.Node, open int64) bool {
	switch {
	case !rowsAffectLaterResults(n): // the operator stores no stream rows, only its table
		return g.ofTable
	case g.reaches == columnar.MinTime:
		return g.unreadable
	case suppressesFor(n) > 0: // firstNeeded is earlier, so that a replay reads all that is left
		return g.unreadable || lastAffected(n, g.reaches) >= open
	}
	return g.unreadable || g.reaches >= firstNeeded(n, open)
}

func secondText(micros int64) string { return eventtime.Time(micros).Format(time.RFC3339) }
