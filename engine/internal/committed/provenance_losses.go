package committed

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/operators/columnar"
)

// StateLoss records that the state of an operator, or the target of a table's sink, lacks rows.
//
// Every node downstream inherits the loss, since a sum of partial values would look right. An operator that reads only
// tables has the loss only while these tables have it. Any other operator keeps the rows that it has received, so it
// records a copy of the loss.
type StateLoss struct {
	outputs.Loss
	At time.Time `json:"at"`
	// Accepted is set if the loss came from --accept-gap.
	Accepted bool `json:"accepted,omitzero"`
	// Inherited is set on the copy of an upstream node's loss.
	Inherited bool `json:"inherited,omitzero"`
	// Final is set if only final results lack the rows, and the state has them.
	Final bool `json:"final,omitzero"`
	// Open is the earliest event time that a windowed operator accepted when it got the loss.
	Open *int64 `json:"open,omitempty"`
}

// Text returns what is lacking and why, for a sentence about the node that has the loss.
func (l StateLoss) Text() string {
	subject := "it"
	counts, lacks := " counts", " lacks "
	switch {
	case l.Unread:
		return l.UnreadText()
	case l.Inherited:
		subject = l.Operator
	case l.Columns != nil:
		subject = strings.Join(l.Columns, ", ")
	case l.Final:
		subject = "its final results"
		counts, lacks = " count", " lack "
	}
	if l.Topics != "" {
		return subject + lacks + l.TopicsText() + ", because " + l.Cause
	}
	if l.Since == nil {
		return subject + counts + " only a part of the rows, because " + l.Cause
	}
	return subject + counts + " only rows since " + eventtime.Time(*l.Since).Format(time.RFC3339) + ", because " + l.Cause
}

func (l StateLoss) is(other StateLoss) bool {
	return l.Operator == other.Operator && l.Cause == other.Cause && slices.Equal(l.Columns, other.Columns) && l.At.Equal(other.At)
}

// Losses returns the losses that are recorded for a node.
func (pv *Provenances) Losses(n *dsl.Node) []StateLoss { return pv.of(n).Losses }

// SetLosses makes the next epoch record the losses of a node.
func (pv *Provenances) SetLosses(n *dsl.Node, losses []StateLoss) {
	p := pv.of(n)
	p.Losses = losses
	pv.set(n, p)
	pv.inheritLosses()
}

// AddLoss makes the next epoch record a further loss of a node.
func (pv *Provenances) AddLoss(n *dsl.Node, l StateLoss) { pv.SetLosses(n, append(pv.Losses(n), l)) }

// NewLoss returns a loss of the rows before an event time, which is MaxTime if it is unknown.
func (pv *Provenances) NewLoss(n *dsl.Node, cause string, since int64) StateLoss {
	const second = int64(time.Second / time.Microsecond)
	l := StateLoss{Loss: outputs.Loss{Operator: n.Name, Cause: pv.plan.Graph.Hide(cause)}, At: time.Now().UTC().Truncate(time.Second)}
	if !eventtime.Time(since).IsZero() {
		l.Since = new(since + (second-since%second)%second)
	}
	return pv.lossAsRecordedBy(n, l)
}

// unreadPrefix begins the keys of the side records SOURCE/SHARD, in which a shard records that it has skipped deleted
// records of a source.
const unreadPrefix = "unread//"

// LoseUnread makes the next epoch record that the run continues without records that were deleted before it read them.
// The new loss replaces an earlier such loss of the same source. The records' event times are unknown, but they were
// written before now.
//
// A shard of a distributed pipeline only writes a side record. The take-over after the next cut turns that into the loss.
func (c *Epoch) LoseUnread(s *RecoveryScan) {
	c.Rewinds.acceptHoles(&s.Resume)
	if c.Layout.Distributed() {
		for _, gap := range s.Resume.Gaps {
			c.side.set(fmt.Sprintf("%s%s/%d", unreadPrefix, c.Names.Of(gap.Node), c.shard), true)
		}
		return
	}
	for _, f := range c.plan.Sources {
		source := f.Head
		byShards := c.side.keys(unreadPrefix + c.Names.Of(source) + "/")
		if len(byShards) == 0 && !slices.ContainsFunc(s.Resume.Gaps, func(gap Loss) bool { return gap.Node == source }) {
			continue
		}
		end := columnar.MaxTime
		if now := time.Now(); source.EventTime != nil && !c.plan.Tables[source] && c.Provenance.HighestRead(s.Recorded, source) <= now.UnixMicro() {
			end = now.Add(source.EventTime.MaxAhead).UnixMicro()
		}
		l := c.Provenance.NewLoss(source, "they were deleted before it read them", end)
		l.Unread, l.Inherited = true, true
		for _, n := range c.plan.Graph.Nodes {
			if !hasProvenance(n) || !slices.Contains(plan.SourcesOf(n), source) {
				continue
			}
			c.Provenance.SetLosses(n, slices.DeleteFunc(c.Provenance.Losses(n), func(was StateLoss) bool { return was.Unread && was.Operator == source.Name }))
			if !slices.ContainsFunc(c.Provenance.allLosses()[n], l.is) { // otherwise n already inherits the loss
				c.Provenance.AddLoss(n, l)
			}
		}
	}
	for _, key := range c.side.keys(unreadPrefix) {
		c.side.set(key, nil)
	}
}

// renameLosses updates the node names in a node's recorded losses after nodes have been renamed. was holds the names of
// the last epoch.
func (pv *Provenances) renameLosses(n *dsl.Node, losses []StateLoss, was StableNames) {
	for i, l := range losses {
		kind := dsl.Operator
		if l.Unread {
			kind = dsl.Source
		}
		if !l.Inherited {
			losses[i].Operator = n.Name
		} else if now := pv.names.Owners(kind)[was[kind.String()][l.Operator].As]; now != "" {
			losses[i].Operator = now
		}
	}
}

// lossAsRecordedBy returns a loss with the StateLoss.Open that applies to the node n.
func (pv *Provenances) lossAsRecordedBy(n *dsl.Node, l StateLoss) StateLoss {
	l.Open = nil
	if !plan.Windowed(n) {
		return l
	}
	at, known := pv.operators.EmittedBy(n)
	if !known {
		at = Accepts(n, pv.positions.leastWatermark(n))
	}
	l.Open = &at
	return l
}

// EndLosses makes the next epoch record that the state of some operators has all its rows again. A loss stays, marked as
// Final, if it affects a window that has become final meanwhile and that the sinks do not get again. again returns the
// earliest start of the windows that an operator emits again.
func (pv *Provenances) EndLosses(operators []*dsl.Node, again func(*dsl.Node) int64) {
	for _, n := range operators {
		p := pv.of(n)
		p.Losses = slices.DeleteFunc(p.Losses, func(l StateLoss) bool { return !plan.Windowed(n) || !pv.affectsFinalWindow(l, n, again(n)) })
		for i := range p.Losses {
			p.Losses[i].Final = true
		}
		pv.set(n, p)
	}
	pv.inheritLosses()
}

// affectsFinalWindow reports whether a loss may affect a final window of an operator that begins before the given time.
func (pv *Provenances) affectsFinalWindow(l StateLoss, n *dsl.Node, before int64) bool {
	at, known := pv.operators.EmittedBy(n)
	switch t := plan.TimingOf(n); {
	case l.Unread:
		return true
	case before == columnar.MinTime:
		return false
	case l.Final || l.Columns != nil || l.Open == nil: // the loss can affect windows that were final before it was recorded
		return true
	case !known || at == columnar.MinTime:
		return false
	case *l.Open == columnar.MinTime:
		return true
	case t.FirstStart != nil:
		return t.FirstEnd(*l.Open) <= at && t.FirstStart(*l.Open) < before
	default:
		return t.FirstEnd(*l.Open) <= at
	}
}

// endPassedLosses ends the losses of the operators that filter by now(), once all the missing rows would have left the
// filter anyway.
func (pv *Provenances) endPassedLosses() {
	for _, f := range pv.plan.Stages {
		n := f.Head
		if !plan.FiltersByClock(n) {
			continue
		}
		now, known := pv.operators.EmittedBy(n)
		losses := pv.Losses(n)
		count := len(losses)
		losses = slices.DeleteFunc(losses, func(l StateLoss) bool {
			own := !l.Inherited || l.Unread // any other loss would be inherited again
			return own && known && l.Since != nil && *l.Since <= plan.FirstKept(n, n.Op.StateLayout, now)
		})
		if len(losses) < count {
			pv.SetLosses(n, losses)
		}
	}
}

// ClearLosses makes the next epoch record that all results of some nodes are computed again.
func (pv *Provenances) ClearLosses(nodes []*dsl.Node) {
	for _, n := range nodes {
		if p := pv.of(n); p.Losses != nil {
			p.Losses = nil
			pv.set(n, p)
		}
	}
	pv.inheritLosses()
}

// inheritLosses copies losses to the operators that keep rows of a stream.
func (pv *Provenances) inheritLosses() {
	for n, losses := range pv.allLosses() {
		if !copiesLosses(n) {
			continue
		}
		if p := pv.of(n); len(losses) > len(p.Losses) {
			p.Losses = losses
			pv.set(n, p)
		}
	}
}

// notInheritedBy reports whether a node does not inherit a loss of its input. If final windows lack a column, a
// downstream aggregate gets that column from a replay, and records its own loss for it.
func (l StateLoss) notInheritedBy(n *dsl.Node) bool {
	return l.Final && (copiesLosses(n) || l.Columns != nil && operator.CallStateOf(n.Op) != nil)
}

func copiesLosses(n *dsl.Node) bool {
	return plan.Keyed(n) && hasProvenance(n) && !n.Op.Lookup && !plan.ReadsOnlyTables(n)
}

// allLosses returns, for each node, its recorded losses followed by the further losses that it inherits.
func (pv *Provenances) allLosses() map[*dsl.Node][]StateLoss {
	all := map[*dsl.Node][]StateLoss{}
	for _, n := range pv.plan.Graph.Nodes {
		var losses []StateLoss
		if hasProvenance(n) {
			losses = pv.Losses(n)
		}
		for i, edges := range n.Inputs {
			for _, e := range slices.DeleteFunc(slices.Clone(edges), plan.CarriesRejected) {
				for _, l := range all[e.From] {
					if l.notInheritedBy(n) || slices.ContainsFunc(losses, l.is) {
						continue
					}
					if plan.Keyed(n) && plan.IsTableInput(n, i) && !plan.ReadsOnlyTables(n) { // in a join, a row of any time can miss its partner in the table
						l.Since = nil
					}
					l.Inherited = true
					losses = append(losses, pv.lossAsRecordedBy(n, l))
				}
			}
		}
		all[n] = losses
	}
	return all
}

// publishedLosses caches the losses in the forms that queries and the pipeline's status use.
type publishedLosses struct {
	sinks outputs.Losses
	nodes []monitor.Loss
}

// SinkLosses returns the losses of each sink. The caller must not change the result.
func (pv *Provenances) SinkLosses() outputs.Losses { return pv.publishLosses().sinks }

// StandingLosses returns the losses as a pipeline's status shows them. The caller must not change the result.
func (pv *Provenances) StandingLosses() []monitor.Loss { return pv.publishLosses().nodes }

func (pv *Provenances) publishLosses() *publishedLosses {
	if pv.published != nil {
		return pv.published
	}
	all, shown := pv.allLosses(), []StateLoss{}
	pv.published = &publishedLosses{}
	for _, n := range pv.plan.Graph.Nodes {
		for _, l := range all[n] {
			if n.Kind == dsl.Sink {
				pv.published.sinks = merged(pv.published.sinks, outputs.Losses{n.Name: append(pv.published.sinks[n.Name], l.Loss)})
			}
			if !l.Unread && !slices.ContainsFunc(shown, l.is) { // the status counts unread rows at their source
				shown, pv.published.nodes = append(shown, l), append(pv.published.nodes, l.status(n))
			}
		}
	}
	return pv.published
}

func (l StateLoss) status(n *dsl.Node) monitor.Loss {
	shown := monitor.Loss{Node: n.Name, NodeKind: n.Kind, Kind: monitor.LossIncomplete, Text: n.Reword(l.Text()), First: l.At, Last: l.At}
	if l.Accepted {
		shown.Serious = l.At
	}
	return shown
}
