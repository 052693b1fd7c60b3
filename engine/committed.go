package engine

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
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/operators/columnar"
)

// committedEpoch is what the engine knows about the last committed epoch. Every generation
// starts from it. The coordinator owns it; other goroutines may only read number.
type committedEpoch struct {
	plan   *plan.Plan
	number atomic.Uint64
	mark   string // identifies the commit: its number, and the take-over that made it

	positions   map[splitKey]splitState
	handles     map[string][]byte // of staged sinks, by node name
	topicSplits map[splitKey]client.TopicPartition
	topicIDs    map[string]string // in hex, by topic name
	changelog   changelogExtent
	refreshed   time.Time // when all positions were last committed

	names          stableNames
	dropped        []string          // stable names of discarded operator state
	renamed        bool              // no epoch has recorded names, dropped and fingerprints yet
	emitted        map[string]int64  // see epochRecord
	upstreamHashes map[string]string // see epochRecord
	fingerprints   *fingerprints     // as the next epoch records them

	hasLedgers  bool                       // a sink is ahead of the state
	provisional map[string]provisionalRows // not yet in the ledgers, by stable name
}

// newCommittedEpoch returns the epoch before a pipeline's first.
func newCommittedEpoch(p *plan.Plan) *committedEpoch {
	return &committedEpoch{
		plan: p, positions: map[splitKey]splitState{}, handles: map[string][]byte{}, emitted: map[string]int64{},
		topicSplits: map[splitKey]client.TopicPartition{}, topicIDs: map[string]string{},
	}
}

// load maps the contents of the splits topic to the nodes of the current graph. It reports
// whether the stable name of any operator differs from the one assumed so far.
func (c *committedEpoch) load(log *splitsLog) (moved bool, err error) {
	for _, as := range log.epoch.Dropped {
		if !slices.Contains(c.dropped, as) {
			c.dropped = append(c.dropped, as)
		}
	}
	names, err := nameNodes(c.plan.Graph, log.epoch.Names, c.dropped)
	if err != nil {
		return false, err
	}
	for _, f := range c.plan.Stages {
		moved = moved || c.stableName(f.Head) != names[dsl.Operator.String()][f.Head.Name].As
	}
	c.names = names
	c.fingerprints = c.presentFingerprints(log)
	c.renamed = log.epoch.Epoch > 0 && (!maps.EqualFunc(names, log.epoch.Names, maps.Equal) ||
		len(c.dropped) > len(log.epoch.Dropped) || !c.fingerprints.equal(log.epoch.Fingerprints))
	c.positions, c.handles = map[splitKey]splitState{}, map[string][]byte{}
	sources, sinks := names.owners(dsl.Source), names.owners(dsl.Sink)
	for k, s := range log.splits {
		if node, ok := sources[k.source]; ok {
			c.positions[splitKey{node, k.split}] = s
		}
	}
	for as, handle := range log.sinks {
		if node, ok := sinks[as]; ok {
			c.handles[node] = handle
		}
	}
	c.loadEmitted(log)
	c.loadUpstreamHashes(log)
	c.loadLedgers(log)
	return moved, nil
}

// resumeAt continues from the epoch that a survey has found, and that load has read.
func (c *committedEpoch) resumeAt(s *survey, changelogID [16]byte) error {
	c.number.Store(s.log.epoch.Epoch)
	c.mark, c.refreshed, c.changelog = s.offsets[splitsPartition(c.plan)].Metadata, time.Time{}, s.log.epoch.Changelog
	if len(s.changelog.lost) > 0 && !s.changelog.covered {
		c.changelog.Ends = nil
		c.acceptChangelog(&s.changelog) // the review has dropped all state, or rebuilds it
	}
	clear(c.topicIDs)
	maps.Copy(c.topicIDs, s.log.epoch.TopicIDs)
	if len(c.plan.Stages) == 0 {
		return nil
	}
	return c.checkTopicID(c.plan.ChangelogTopic(), changelogID)
}

// addSplits notes which of a source's splits are partitions. It fails if their topic was recreated.
func (c *committedEpoch) addSplits(source *dsl.Node, splits []connectors.Split) error {
	topic := connectors.LogTopic(source.Source)
	if topic == "" {
		return nil
	}
	for _, s := range splits {
		if err := c.checkTopicID(topic, connectors.LogTopicID(s)); err != nil {
			return err
		}
		c.topicSplits[splitKey{source.Name, s.ID}] = client.TopicPartition{Topic: topic, Partition: s.Partition}
	}
	return nil
}

// loadOffsets sets the positions of topic splits.
func (c *committedEpoch) loadOffsets(r *resumption) {
	for k, tp := range c.topicSplits {
		if at, ok := r.at[tp]; ok {
			c.positions[k] = at
		}
	}
}

// splitState is a split's committed position.
type splitState struct {
	known     bool
	position  []byte
	watermark int64
}

// watermarkOrMin returns the committed watermark, or MinTime if there is none.
func (s splitState) watermarkOrMin() int64 {
	if !s.known {
		return columnar.MinTime
	}
	return s.watermark
}

// stableName returns a node's stable name, or the most likely one before load has run.
func (c *committedEpoch) stableName(n *dsl.Node) string {
	return cmp.Or(c.names[n.Kind.String()][n.Name].As, n.Was, n.Name)
}

// position returns how far a split has been committed.
func (c *committedEpoch) position(source *dsl.Node, split string) splitState {
	return c.positions[splitKey{source.Name, split}]
}

// positionsOf returns the positions of all splits that a source ever had.
func (c *committedEpoch) positionsOf(source string) map[string][]byte {
	of := map[string][]byte{}
	for k, at := range c.positions {
		if k.source == source {
			of[k.split] = at.position
		}
	}
	return of
}

// hasRead reports whether any partition of the source's topic has been committed.
func (c *committedEpoch) hasRead(source *dsl.Node) bool {
	for k := range c.topicSplits {
		if k.source == source.Name && c.positions[k].known {
			return true
		}
	}
	return false
}

// isUnread reports whether no split of a source has been committed.
func (c *committedEpoch) isUnread(n *dsl.Node) bool {
	for k := range c.positions {
		if k.source == n.Name {
			return false
		}
	}
	return true
}

// sourceWatermark returns the least committed watermark of a source's listed splits. If all
// that were read are retired, it returns the highest of theirs.
func (c *committedEpoch) sourceWatermark(n *dsl.Node, listed []connectors.Split) int64 {
	watermark := columnar.MinTime
	for key, at := range c.positions {
		if key.source == n.Name {
			watermark = max(watermark, at.watermarkOrMin())
		}
	}
	for _, s := range listed {
		if at := c.position(n, s.ID); at.known {
			watermark = min(watermark, at.watermark)
		}
	}
	return watermark
}

// initialWatermark returns the watermark of a new split, such as an added partition: the lowest
// committed watermark of its peers. Starting lower could reopen closed windows and emit them
// twice. If all input is bounded it returns MinTime, because a new split is then often a delayed
// file of older data.
func (c *committedEpoch) initialWatermark(source *dsl.Node, splits map[*dsl.Node][]connectors.Split) int64 {
	groups, least, bounded := c.plan.Groups, columnar.MaxTime, true
	for n, of := range splits {
		if groups[n] != groups[source] || c.plan.Tables[n] {
			continue
		}
		bounded = bounded && n.Source.Bounded
		for _, s := range of {
			if at := c.position(n, s.ID); at.known {
				least = min(least, at.watermark)
			}
		}
	}
	if bounded || least == columnar.MaxTime {
		return columnar.MinTime
	}
	return least
}

// A recreated topic has the same name, but committed offsets and state do not match its records.
// So every epoch records the IDs of its topics, and the pipeline stops if one changes.

// checkTopicID compares a topic's ID with the recorded one and stores it for the next epoch.
func (c *committedEpoch) checkTopicID(topic string, id [16]byte) error {
	if id == [16]byte{} {
		return nil // the cluster predates topic IDs
	}
	now := hex.EncodeToString(id[:])
	if was := c.topicIDs[topic]; was != "" && was != now {
		return c.recreatedError("topic %s was deleted and created again since epoch %d of pipeline %s, which used the old topic", topic, c.number.Load(), c.plan.Graph.Name)
	}
	c.topicIDs[topic] = now
	return nil
}

// checkSplitsTopic fails if the splits topic lacks epoch last, which an offset or the changelog
// refers to. Every epoch writes its record there before any of its effects are visible.
func (c *committedEpoch) checkSplitsTopic(last uint64) error {
	if last <= c.number.Load() {
		return nil
	}
	return c.recreatedError("topic %s does not hold epoch %d of pipeline %s, which is committed: it was deleted or has lost records, and positions are lost with them", c.plan.SplitsTopic(), last, c.plan.Graph.Name)
}

// recreatedError returns a client.ErrTopicRecreated with advice.
func (c *committedEpoch) recreatedError(format string, args ...any) error {
	return fmt.Errorf("%w: %s; %s", client.ErrTopicRecreated, fmt.Sprintf(format, args...), startOver(c.plan))
}

// startOver returns the advice for a pipeline that cannot continue.
func startOver(p *plan.Plan) string {
	return fmt.Sprintf("to start over, run the pipeline under another name, and delete group %s and the topics %[1]s.* once they are no longer needed", p.Graph.Name)
}

// splitKey names a split of a source node.
type splitKey struct{ source, split string }

// layoutHashes returns a hash of each operator's state format, by stable name.
func (c *committedEpoch) layoutHashes() map[string]string {
	hashes := map[string]string{}
	for _, f := range c.plan.Stages {
		h := fnv.New64a()
		fmt.Fprint(h, f.Head.Op.StateVersion, " ", f.Head.Op.StateLayout)
		hashes[c.stableName(f.Head)] = strconv.FormatUint(h.Sum64(), 16)
	}
	return hashes
}
