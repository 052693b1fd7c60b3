package committed

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/redrive"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/operators/columnar"
)

// Epoch is what the engine knows about the last committed epoch. Every execution starts from it. It also collects the
// changes that the next epoch will record. The shard's coordinator owns it; other goroutines may only read Number.
type Epoch struct {
	plan   *plan.Plan
	shard  int
	Number atomic.Uint64
	versioned

	lastCommits []Commit // by state partition; only for a standby of a distributed pipeline

	Layout     *layout.Layout // nil if the pipeline has never been distributed
	Lockstep   *Lockstep      // nil unless the epoch is a shard's, in that layout
	nextLayout *layout.Layout // see ChangeLayout

	positions   map[SplitKey]SplitState
	marks       splitMarks
	forgotten   []Forgotten // the splits whose records the next epoch deletes
	topicSplits map[SplitKey]client.TopicPartition
	origins     map[string]Origin     // see Record.Origins
	compactions map[string]Compaction // see Record.Compactions
	topicIDs    map[string]string     // in hex, by topic name
	restored    map[string]string     // see Recorded.restored
	frozen      []string              // see Recorded.frozen
	Changelog   Extent

	selected  []string    // see Recorded.selected
	written   []string    // see writtenKey
	unstarted []*dsl.Node // see loadUnstarted

	Names          StableNames
	Dropped        []string          // see Record.Dropped
	mustCommit     bool              // names, fingerprints or the like have changed, so commit even without input
	upstreamHashes map[string]string // see Record.UpstreamHashes
	formerGrids    map[string]int64  // see Record.FormerGrids
	ledgerShapes   map[string]uint64 // see Record.LedgerShapes
	stale          Verdicts          // see Record.Stale
	Fingerprints   *Fingerprints     // as the next epoch records them

	verdicts, newVerdicts map[string]Verdict // on sources and sinks, by key: as committed, and for the next epoch

	side, newSide sideRecords // as committed, and the changes of the next epoch
	outdated      outdatedTopics

	provenances map[nodeID]provenance
	published   *publishedLosses // a cache; nil after the losses have changed

	rereads redrive.Rereads // see source_redrive.go

	Rewinds   outputs.Rewinds   // see Record.Rewinds; the map is replaced, never changed
	Refreshes outputs.Refreshes // see Record.Refreshes; the map is replaced, never changed
	Reopened  []string          // see Record.Reopened; the slice is replaced, never changed

	setBack      []*dsl.Node // see Recorded.setBack
	loaded       Record      // the record that Load has found
	switchRecord *Record     // unless nil, epochs repeat this record instead of writing their own; see Switch

	beforeAdoption *Record // see Recorded.beforeAdoption

	unusedTopics []string // see Record.UnusedTopics

	deltasFromMs int64 // see Record.DeltasFromMs
	allowsDelta  bool  // see AllowDeltas

	HasLedgers  bool                       // an end-of-input flush has left a sink ahead of the state; see package ledger
	Provisional map[string]provisionalRows // rows that an earlier release has flushed and no ledger has yet, by stable name
}

// versioned is the part of an Epoch that an Outcome copies and changes. When the epoch commits, the Outcome's copy
// replaces the Epoch's.
type versioned struct {
	CommitID         string // identifies the commit: its number, and the take-over that made it
	history          History
	deltas           deltas
	Handles          map[string][]byte     // the latest handle of every staged sink, by node name
	positionsRenewed time.Time             // when all positions were last committed
	emitted          map[string]int64      // see Record.Emitted
	ended            map[string]bool       // see Record.Ended
	Unfinished       map[string]Unfinished // by stable name
	EndFlush         bool                  // an end-of-input flush has committed a part of its results
	Outboxes         map[string]Outbox     // by stable name; the map is replaced, never changed
	sourceUIDs       map[string]UID        // by stable name; the map is replaced, never changed
	Totals           monitor.Totals        // see Record.Totals

	SinkWatermarks map[sinkwatermark.Target]int64 // a part of CommitID; the map is replaced, never changed

	indexes map[client.TopicPartition]timeIndex // replaced, never changed; nil until an epoch has committed since Load
}

// NewEpoch returns the epoch before a pipeline's first.
func NewEpoch(p *plan.Plan) *Epoch {
	return &Epoch{
		plan: p, positions: map[SplitKey]SplitState{}, versioned: versioned{Handles: map[string][]byte{}, emitted: map[string]int64{}},
		topicSplits: map[SplitKey]client.TopicPartition{}, topicIDs: map[string]string{}, marks: splitMarks{}, verdicts: map[string]Verdict{},
		side: sideRecords{}, newSide: sideRecords{},
	}
}

// AsShard assigns a new Epoch and a new Log to one shard.
func AsShard(c *Epoch, l *Log, shard int) { c.shard, l.shard = shard, shard }

// Load maps the contents of the splits topic to the nodes of the current graph. It reports whether the stable name of any
// operator differs from what StableName has returned so far.
func (c *Epoch) Load(log *Recorded) (moved bool, err error) {
	for _, as := range log.Epoch.Dropped {
		if !slices.Contains(c.Dropped, as) {
			c.Dropped = append(c.Dropped, as)
		}
	}
	names, err := NameNodes(c.plan.Graph, log.Epoch.Names, c.Dropped)
	if err != nil {
		return false, err
	}
	for _, f := range c.plan.Stages {
		moved = moved || c.StableName(f.Head) != names[dsl.Operator.String()][f.Head.Name].As
	}
	c.Names = names
	c.loaded, c.setBack = log.Epoch, log.setBack
	c.beforeAdoption = log.beforeAdoption
	c.restored, c.frozen = log.restored, log.frozen
	c.loadSideRecords(log)
	c.indexes = nil
	c.switchRecord = nil
	c.forgotten = nil
	c.history = log.Epoch.History()
	c.Layout = log.Layout
	c.Lockstep = log.Epoch.Lockstep
	c.nextLayout = nil
	c.Fingerprints = c.presentFingerprints(log)
	c.mustCommit = log.Epoch.Epoch > 0 && (!maps.EqualFunc(names, log.Epoch.Names, maps.Equal) || log.beforeAdoption != nil ||
		len(c.Dropped) > len(log.Epoch.Dropped) || len(c.RemovedIntakes(&log.Epoch)) > 0 || !c.Fingerprints.Equal(log.Epoch.Fingerprints) ||
		c.integersChanged(log.Epoch.Fingerprints))
	c.positions, c.Handles = map[SplitKey]SplitState{}, map[string][]byte{}
	sources, sinks := names.Owners(dsl.Source), names.Owners(dsl.Sink)
	for k, s := range log.Splits {
		if node, ok := sources[k.Source]; ok {
			c.positions[SplitKey{node, k.Split}] = s
		}
	}
	for as, handle := range log.sinks {
		if node, ok := sinks[as]; ok {
			c.Handles[node] = handle
		}
	}
	c.emitted, c.ended = owned(log.Epoch.Emitted, names, dsl.Operator), owned(log.Epoch.Ended, names, dsl.Operator)
	c.loadDeltas(log)
	c.loadFormerGrids(log)
	c.loadUpstreamHashes(log)
	c.loadLedgers(log)
	c.loadSteps(log)
	c.loadVerdicts(log)
	c.Outboxes, c.sourceUIDs = log.Epoch.Outboxes, log.Epoch.UIDs
	c.rereads = log.Epoch.Rereads
	c.rereads.Missed = log.misses
	c.loadMarks(log)
	c.loadUnusedTopics(&log.Epoch)
	c.origins = log.Epoch.Origins
	c.compactions = log.Epoch.Compactions
	c.Rewinds, c.Refreshes = log.Epoch.Rewinds, log.Epoch.Refreshes
	c.Reopened = log.Epoch.Reopened
	c.Totals = monitor.TotalsFor(c.plan.Graph, log.Epoch.Totals)
	c.loadPatterns(log)
	c.loadUnstarted(log)
	c.loadProvenance(log)
	c.endPassedLosses()
	return moved, nil
}

// FoundNone reports whether Load has found no epoch, so that the pipeline starts from scratch.
func (c *Epoch) FoundNone() bool { return c.loaded.Epoch == 0 }

// ResumeAt continues from the epoch that a recovery scan has found. Load must have read the same scan.
func (c *Epoch) ResumeAt(s *RecoveryScan, changelogID [16]byte) error {
	c.Number.Store(s.Recorded.Epoch.Epoch)
	c.CommitID = s.offsets[c.Home()].Metadata
	c.SinkWatermarks = sinkwatermark.CommittedIn(c.CommitID)
	c.positionsRenewed = time.Time{}
	c.Changelog = s.Recorded.Epoch.Changelog
	if len(s.Changelog.Lost) > 0 && !s.Changelog.Covered {
		c.Changelog.Ends = nil
		c.AcceptChangelog(&s.Changelog) // package upgrade has decided to drop all state, or to rebuild it
	}
	clear(c.topicIDs)
	maps.Copy(c.topicIDs, s.Recorded.Epoch.TopicIDs)
	if len(c.plan.Stages) == 0 {
		return nil
	}
	return c.checkTopicID(c.plan.ChangelogTopic(), changelogID)
}

// AddSplits remembers which of a source's splits are partitions of a topic. It fails if such a topic was recreated,
// or with ErrTopicsChanged.
func (c *Epoch) AddSplits(source *dsl.Node, splits []connectors.Split) error {
	if err := c.checkMatchedTopics(source, splits); err != nil {
		return err
	}
	topics := c.plan.SourceTopics(source)
	for _, s := range splits {
		tp := logrange.OfSplit(topics, s.ID, s.Partition)
		if tp.Topic == "" {
			continue
		}
		if err := c.checkTopicID(tp.Topic, connectors.LogTopicID(s)); err != nil {
			return err
		}
		c.topicSplits[SplitKey{source.Name, s.ID}] = tp
	}
	return nil
}

// LoadOffsets sets the positions of topic splits.
func (c *Epoch) LoadOffsets(r *Resumption) {
	for k, tp := range c.topicSplits {
		if at, ok := r.at[tp]; ok {
			c.positions[k] = at
		}
		if to, moved := r.Moved.Current[tp.String()]; moved && to < r.Moved.Epoch[tp.String()] && r.policy.Moved != UndoOffsets {
			c.MovedBack(k.Split, to)
		}
	}
}

// SplitState is a split's committed position.
type SplitState struct {
	Position   []byte
	Watermark  int64
	Known      bool
	Superseded bool   // a newer file has begun where this one ends, and it has not grown since
	Finished   uint64 // the version of its data at which it was read to its end, or 0
	Hold       sinkwatermark.Hold

	epoch uint64 // the epoch that has recorded this state
}

// boundBy returns s with its watermark raised to the watermark of all, which is the state of the source's plan.AllSplits.
// It returns s unchanged if s was recorded later than all.
func (s SplitState) boundBy(all SplitState) SplitState {
	if s.Known && all.Known && s.epoch <= all.epoch {
		s.Watermark = max(s.Watermark, all.Watermark)
	}
	return s
}

// WatermarkOrMin returns the committed watermark, or MinTime if there is none.
func (s SplitState) WatermarkOrMin() int64 {
	if !s.Known {
		return columnar.MinTime
	}
	return s.Watermark
}

// StableName returns the name under which a node's state and positions are stored. Before Load has run, it returns the
// node's `was`, or else its name.
func (c *Epoch) StableName(n *dsl.Node) string {
	return cmp.Or(c.Names[n.Kind.String()][n.Name].As, n.Was, n.Name)
}

// Position returns how far a split has been committed.
func (c *Epoch) Position(source *dsl.Node, split string) SplitState {
	return c.positions[SplitKey{source.Name, split}].boundBy(c.positions[SplitKey{source.Name, plan.AllSplits}])
}

// PositionsOf returns the positions of all splits that a source has had, and not forgotten.
func (c *Epoch) PositionsOf(source string) map[string][]byte {
	of := make(map[string][]byte, len(c.positions))
	for k, at := range c.positions {
		if k.Source == source && k.Split != plan.AllSplits {
			of[k.Split] = at.Position
		}
	}
	return of
}

// hasRead reports whether any partition of a source's topic has been committed.
func (c *Epoch) hasRead(source *dsl.Node, topic string) bool {
	for k, tp := range c.topicSplits {
		if tp.Topic == topic && k.Source == source.Name && c.positions[k].Known {
			return true
		}
	}
	return false
}

// IsUnread reports whether no split of a source has been committed.
func (c *Epoch) IsUnread(n *dsl.Node) bool {
	return len(c.PositionsOf(n.Name)) == 0
}

// SourceWatermark returns the least committed watermark of a source's listed splits. If no listed split has been
// committed, because all splits that were read are retired, it returns the highest watermark of the retired splits.
func (c *Epoch) SourceWatermark(n *dsl.Node, listed []connectors.Split) int64 {
	watermark := columnar.MinTime
	for key, at := range c.positions {
		if key.Source == n.Name {
			watermark = max(watermark, at.WatermarkOrMin())
		}
	}
	for _, s := range listed {
		if at := c.Position(n, s.ID); at.Known {
			watermark = min(watermark, at.Watermark)
		}
	}
	return watermark
}

// InitialWatermark returns the watermark of a new split, such as an added partition: the lowest
// committed watermark of its peers, so that it does not hold windows open. If all input is bounded
// it returns MinTime, because a new split is then often a delayed file of older data, which can still
// add to the open windows.
func (c *Epoch) InitialWatermark(source *dsl.Node, splits map[*dsl.Node][]connectors.Split) int64 {
	groups, least := c.plan.Groups, columnar.MaxTime
	for n, of := range splits {
		if groups[n] != groups[source] || c.plan.Tables[n] {
			continue
		}
		for _, s := range of {
			if at := c.Position(n, s.ID); at.Known {
				least = min(least, at.Watermark)
			}
		}
	}
	if c.plan.Graph.Bounded() || least == columnar.MaxTime || c.plan.KeepsOwnWatermarks(source) {
		return columnar.MinTime
	}
	return least
}

// A recreated topic has the same name, but committed offsets and state do not match its records. So every epoch records
// the IDs of its topics, and the pipeline stops if an ID changes. The exceptions are in recovery_recreated_topics.go and
// recovery_restored_topics.go.

// checkTopicID compares a topic's ID with the recorded ID, and stores the ID for the next epoch.
func (c *Epoch) checkTopicID(topic string, id [16]byte) error {
	if id == [16]byte{} {
		return nil // the cluster predates topic IDs
	}
	if slices.Contains(c.frozen, topic) {
		return nil
	}
	now := hex.EncodeToString(id[:])
	if was := c.topicIDs[topic]; was != "" && was != now {
		return c.recreatedError(topic, "was deleted and created again since epoch %d of pipeline %s, which used the old topic, or was copied from another cluster without its ID, which `millrace cluster import` keeps", c.Number.Load(), c.plan.Graph.Name)
	}
	c.topicIDs[topic] = now
	return nil
}

// CheckSplitsTopic fails if the splits topic lacks epoch last, which an offset or the changelog
// refers to. Every epoch writes its record there before any of its effects are visible.
func (c *Epoch) CheckSplitsTopic(last uint64) error {
	if last <= c.Number.Load() {
		return nil
	}
	return c.recreatedError(c.plan.SplitsTopic(), "does not hold epoch %d of pipeline %s, which is committed: it was deleted or has lost records, and positions are lost with them", last, c.plan.Graph.Name)
}

const restoreAdvice = "if it was deleted by mistake, bring it back from a backup instead (`millrace cluster restore --help`); "

// recreatedError returns a client.ErrTopicRecreated with advice.
func (c *Epoch) recreatedError(topic, format string, args ...any) error {
	advice := startOver(c.plan)
	for _, f := range c.plan.Sources {
		switch {
		case !c.plan.SourceTopics(f.Head).Has(topic) || plan.HasIntake(f.Head):
		case adoptable(c.plan, f.Head):
			advice = "to keep all state and results, and add all records of a new topic of that name, run with --accept-gap once it exists; " + restoreAdvice + advice
		default:
			advice = fmt.Sprintf("to keep all state and results, send the new records to a topic of another name, and point source %s at it; %s", f.Head.Name, restoreAdvice+advice)
		}
	}
	return fmt.Errorf("%w: topic %s %s; %s", client.ErrTopicRecreated, topic, fmt.Sprintf(format, args...), advice)
}

// startOver returns the advice for a pipeline that cannot continue.
func startOver(p *plan.Plan) string {
	return fmt.Sprintf("to start over, stop its workers, run `millrace pipeline delete %s`, remove the files and topics that have its results, and start them again; or keep what is left, and run it under another name", p.Graph.Name)
}

// SplitKey names a split of a source node.
type SplitKey struct{ Source, Split string }

// LayoutHashes returns a hash of each operator's state format, by stable name.
func (c *Epoch) LayoutHashes() map[string]string {
	hashes := map[string]string{}
	for _, f := range c.plan.Stages {
		hashes[c.StableName(f.Head)] = layoutHash(f.Head.Op.StateVersion, f.Head.Op.StateLayout)
	}
	return hashes
}

// HasWholeRows reports whether the last epoch's state of an operator.Narrower stores all columns of its present inputs.
func (c *Epoch) HasWholeRows(n *dsl.Node) bool {
	if c.loaded.Layouts == nil { // the first two releases recorded no layouts
		return c.loaded.Epoch > 0 && (c.loaded.Names == nil || c.loaded.Names.Owners(dsl.Operator)[c.StableName(n)] != "")
	}
	return c.loaded.Layouts[c.StableName(n)] == layoutHash(n.Op.StateVersion, operator.WholeLayout(n.Op.StateLayout))
}

func layoutHash(version int, layout string) string {
	h := fnv.New64a()
	fmt.Fprint(h, version, " ", layout)
	return strconv.FormatUint(h.Sum64(), 16)
}
