package committed

import (
	"maps"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/kafka/client"
)

// Epoch is what the engine knows about the last committed epoch, together with the changes that the next epoch will
// record. Every execution starts from it. The shard's coordinator owns it; other goroutines may only read Number.
//
// The simple way to continue a pipeline is to store its offsets and read them back. That fails once the pipeline file can
// be edited and topics can be recreated: an offset must then be tied to a topic, and state to the expressions that built
// it. So an epoch records several subjects, and each subject is a part of the Epoch with a type of its own. A part loads
// its share of the [Recorded] log, and has pointers to what it needs, never to the Epoch. The Epoch itself holds the
// identity of the commit, and the few operations that span parts.
//
// A change reaches the log in one of two ways. A decision, such as a rebuild or a verdict, changes a part directly, and
// is repeated by every attempt to commit. Progress, such as a new position, goes into an [Outcome], and is lost with it.
//
//  1. Only Advance applies an Outcome, and only after the log has committed it. So the rows of an aborted epoch are read
//     again, and are not late.
//  2. An Outcome copies the progress at Next, and Advance replaces the Epoch's progress by that copy. Between these two
//     calls, progress changes only through the Outcome.
//  3. Load and ResumeAt replace what the log records, and so discard the decisions that are not committed. Only
//     Names.Dropped survives.
//  4. While a [Switch] is under way, epochs repeat the record that the take-over has found, and record no decision in it.
//  5. An Epoch is never copied, since its parts point into it.
type Epoch struct {
	plan  *plan.Plan
	shard int

	Number      atomic.Uint64
	CommitID    string   // identifies the commit: its number, and the take-over that made it
	history     History  // of the commits up to this one
	lastCommits []Commit // by state partition; only for a standby of a distributed pipeline

	Layout     *layout.Layout // nil if the pipeline has never been distributed
	Lockstep   *Lockstep      // nil unless the epoch is a shard's, in that layout
	nextLayout *layout.Layout // the layout that the next epoch commits, or nil

	Changelog Extent         // the part of the changelog that holds the state
	Totals    monitor.Totals // the rows of all epochs; a shard counts only its own since the layout began

	loaded       Record  // the record that Load has found; later epochs leave it unchanged
	switchRecord *Record // unless nil, epochs repeat this record instead of writing their own
	mustCommit   bool    // names, fingerprints or the like have changed, so commit even without input
	deltas       deltaLog
	side         sideStore

	// A part points only to side, and to the parts above it.
	Names        Names
	Fingerprints Fingerprinter
	Verdicts     VerdictRecords
	Topics       Topics
	Positions    Positions
	Operators    OperatorProgress
	Provenance   Provenances
	Sinks        SinkRecords
	Rewinds      Rewinds
}

// NewEpoch returns the epoch before a pipeline's first.
func NewEpoch(p *plan.Plan) *Epoch {
	c := &Epoch{plan: p, side: newSideStore()}
	names := &c.Names
	loaded := &c.loaded
	number := &c.Number
	side := &c.side
	distributed := func() bool { return c.Layout.Distributed() }
	c.Names = Names{plan: p, loaded: loaded}
	c.Fingerprints = Fingerprinter{plan: p, names: names, loaded: loaded}
	c.Verdicts = VerdictRecords{plan: p, names: names, committed: map[string]Verdict{}}
	c.Topics = Topics{
		plan: p, names: names, loaded: loaded, number: number, side: side, distributed: distributed,
		splits: map[SplitKey]client.TopicPartition{}, ids: map[string]string{},
	}
	c.Positions = Positions{plan: p, names: names, loaded: loaded, side: side, topics: &c.Topics, splits: map[SplitKey]SplitState{}, marks: splitMarks{}}
	c.Operators = OperatorProgress{plan: p, names: names, positions: &c.Positions, operatorCommit: operatorCommit{emitted: map[string]int64{}}}
	c.Provenance = Provenances{plan: p, names: names, number: number, side: side, distributed: distributed, positions: &c.Positions, operators: &c.Operators}
	c.Sinks = SinkRecords{plan: p, names: names, number: number, side: side, sinkCommit: sinkCommit{Handles: map[string][]byte{}}}
	c.Rewinds = Rewinds{plan: p, names: names, number: number, side: side, topics: &c.Topics, sinks: &c.Sinks}
	return c
}

// AsShard assigns a new Epoch and a new Log to one shard.
func AsShard(c *Epoch, l *Log, shard int) { c.shard, l.shard = shard, shard }

// Load maps the contents of the splits topic to the nodes of the current graph. It reports whether the stable name of any
// operator differs from what Names.Of has returned so far.
func (c *Epoch) Load(log *Recorded) (moved bool, err error) {
	last := &log.Epoch
	if moved, err = c.Names.load(last); err != nil {
		return false, err
	}
	c.loaded, c.switchRecord = *last, nil
	c.history = last.Terms
	c.Layout = log.Layout
	c.Lockstep = last.Lockstep
	c.nextLayout = nil
	c.Totals = monitor.TotalsFor(c.plan.Graph, last.Totals)
	c.deltas.load(log)
	c.side.load(log)
	c.Fingerprints.load(log)
	c.Verdicts.load(log)
	c.Topics.load(log)
	c.Positions.load(log)
	c.Operators.load(log)
	c.Provenance.load(log)
	c.Sinks.load(log)
	c.Rewinds.load(log)
	c.Provenance.endPassedLosses()
	edited := last.Epoch > 0 && (c.Names.differFrom(last) || c.Fingerprints.differFrom(last) || log.beforeAdoption != nil)
	c.mustCommit = edited || len(c.Topics.unstarted) > 0
	return moved, nil
}

// FoundNone reports whether Load has found no epoch, so that the pipeline starts from scratch.
func (c *Epoch) FoundNone() bool { return c.loaded.Epoch == 0 }

// ResumeAt continues from the epoch that a recovery scan has found. Load must have read the same scan.
func (c *Epoch) ResumeAt(s *RecoveryScan, changelogID [16]byte) error {
	c.Number.Store(s.Recorded.Epoch.Epoch)
	c.CommitID = s.offsets[c.Home()].Metadata
	c.Sinks.Watermarks = sinkwatermark.CommittedIn(c.CommitID)
	c.Positions.renewed = time.Time{}
	c.Changelog = s.Recorded.Epoch.Changelog
	if len(s.Changelog.Lost) > 0 && !s.Changelog.Covered {
		c.Changelog.Ends = nil
		c.AcceptChangelog(&s.Changelog) // package upgrade has decided to drop all state, or to rebuild it
	}
	clear(c.Topics.ids)
	maps.Copy(c.Topics.ids, s.Recorded.Epoch.TopicIDs)
	if len(c.plan.Stages) == 0 {
		return nil
	}
	return c.Topics.checkID(c.plan.ChangelogTopic(), changelogID)
}

// LoadOffsets sets the positions of topic splits.
func (c *Epoch) LoadOffsets(r *Resumption) {
	for k, tp := range c.Topics.splits {
		if at, ok := r.at[tp]; ok {
			c.Positions.splits[k] = at
		}
		if to, moved := r.Moved.Current[tp.String()]; moved && to < r.Moved.Epoch[tp.String()] && r.policy.Moved != UndoOffsets {
			c.Rewinds.MovedBack(k.Split, to)
		}
	}
}

// RetractsOtherRows reports whether an operator of the last epoch will get retractions that do not match the rows that it
// has received. That is so if the path from a table has changed, if a column that the operator uses has changed, or if
// such a retraction has already stopped a run.
func (c *Epoch) RetractsOtherRows(n *dsl.Node, last *Record) bool {
	return c.Verdicts.Outside(n).Broken || c.Fingerprints.retractsOtherRows(n, last)
}

// Rebuilt makes the next epoch record that an operator's state was computed by the present pipeline file.
func (c *Epoch) Rebuilt(n *dsl.Node) {
	c.Fingerprints.rebuilt(n)
	c.Rewinds.recordRebuild(n)
	c.Operators.recordForgottenWindows(n)
	c.Verdicts.clear(n)
	c.Verdicts.SetOutside(n, connectors.Verdict{})
}

// MarkStale makes the next epoch record a verdict on a node.
func (c *Epoch) MarkStale(n *dsl.Node, v Verdict) {
	c.Verdicts.markStale(n, v)
	c.mustCommit = true
}
