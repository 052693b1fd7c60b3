package upgrade

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/arrivals"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/operators/columnar"
)

// This file asks each source which of the rows that the pipeline has read it can replay. Whatever is missing becomes a
// gap, which gaps.go follows through the graph.

// Reread describes the part of a source that a rebuild reads again.
type Reread struct {
	Source string    `json:"source"`
	Rows   int64     `json:"rows"`          // approximate
	From   time.Time `json:"from,omitzero"` // when the first of them was written; zero if unknown
	// Deleted is the number of earlier rows that no longer exist.
	Deleted int64 `json:"deleted"`
	// Missing names the files that held the deleted rows.
	Missing []string `json:"missing,omitempty"`
	// Changed is set for a reference file that has changed since the pipeline read it.
	Changed bool `json:"changed,omitempty"`

	ahead bool // see connectors.SourcePlan.ReplaysAhead
}

func (r Reread) String() string {
	s := fmt.Sprintf("%s again from %s, about %s", r.Source, r.From.Format(time.RFC3339), rows(r.Rows))
	if r.From.IsZero() {
		s = fmt.Sprintf("%s again, about %s", r.Source, rows(r.Rows))
	}
	if r.Rows == 0 {
		s = "nothing of " + r.Source
	}
	switch {
	case r.ahead && r.Rows > 0:
		s += " (from a new snapshot of its table)"
	case r.Changed:
		s += " (its file has changed, and earlier rows are joined with the new version)"
	}
	return s
}

func rows(n int64) string {
	if n == 1 {
		return "1 row"
	}
	return fmt.Sprintf("%d rows", n)
}

// replay describes which of the rows that the pipeline has read a source can supply again.
type replay struct {
	Reread
	gaps       []gap
	partitions []partitionReplay // empty unless the source reads a topic
	watermark  int64             // the lowest watermark of the splits that the source still lists
	// retired is the gap for rows in splits that the source no longer lists, or nil. A backfill can read such splits,
	// but a worker does not open them again.
	retired     *gap
	retiredRows int64
	// unlisted holds the positions of the retired splits, and of the splits with missing rows.
	unlisted map[string][]byte
	// repeatsArrivals is set if the journals of its partitions have the times of all records that are left.
	repeatsArrivals bool
}

// partitionReplay holds the offsets of a partition that the pipeline has read.
type partitionReplay struct {
	split                 connectors.Split
	tp                    client.TopicPartition
	origin, logStart, end int64
	oldest                time.Time // the timestamp of the first record that is left; zero if none is
	holes                 committed.Holes
	ahead                 *committed.Compaction // nil unless a rewind has moved end back over holes
	arrivals              *arrivals.Journal     // nil unless the pipeline records its times of arrival
}

// first returns the first offset that a replay can read.
func (p *partitionReplay) first() int64 { return min(max(p.origin, p.logStart), p.end) }

func (p *partitionReplay) trimmed() bool { return p.origin < p.first() }

// replays asks sources what they can replay, and caches each source's answer.
type replays struct {
	plannerEnv
	recorded *committed.Recorded
	known    map[*dsl.Node]*replay
}

func newReplays(env plannerEnv, recorded *committed.Recorded) *replays {
	return &replays{env, recorded, map[*dsl.Node]*replay{}}
}

func (all *replays) of(ctx context.Context, n *dsl.Node) (*replay, error) {
	if r := all.known[n]; r != nil {
		return r, nil
	}
	source := all.sources[n]
	if source == nil { // the pipeline is not open
		opened, err := n.Source.New(all.connector(n), plan.SourceColumns(n))
		if err != nil {
			return nil, fmt.Errorf("open source %s: %w", n.Name, err)
		}
		defer opened.Close()
		source = opened
	}
	r := &replay{Reread: Reread{Source: n.Name, ahead: n.Source.ReplaysAhead}, watermark: columnar.MaxTime}
	err := all.inspect(ctx, n, source, r)
	if errors.Is(err, connectors.ErrNoReplay) {
		lost := newGap(fmt.Sprintf("source %s %v", n.Name, err), all.last.Provenance.HighestRead(all.recorded, n))
		lost.unreadable = true
		r.gaps = []gap{lost}
	} else if err != nil {
		return nil, fmt.Errorf("source %s: %w", n.Name, err)
	}
	for i, g := range r.gaps {
		if all.plan.IsTableSource(n) && !g.ofVersions { // even a table's oldest row can still be valid
			r.gaps[i].reaches = columnar.MaxTime
		}
	}
	all.known[n] = r
	return r, nil
}

func (all *replays) inspect(ctx context.Context, n *dsl.Node, source connectors.Source, r *replay) error {
	if _, ok := source.(connectors.Replayer); !ok {
		return fmt.Errorf("%w up to where the pipeline has stopped", connectors.ErrNoReplay)
	}
	positions := map[string][]byte{}
	for k, at := range all.recorded.Splits {
		if k.Source == all.last.Names.Of(n) && k.Split != plan.AllSplits {
			positions[k.Split] = at.Position
		}
	}
	if resumer, ok := source.(connector.Resumer); ok {
		resumer.Resume(positions)
	}
	listed, err := source.Splits(ctx)
	if err != nil {
		return fmt.Errorf("list splits: %w", err)
	}
	if all.plan.SourceTopics(n) != "" {
		return all.inspectTopic(ctx, n, source, listed, r)
	}
	return all.inspectSplits(ctx, n, source, listed, positions, r)
}

// inspectSplits is inspect for a source that reads no topic.
func (all *replays) inspectSplits(ctx context.Context, n *dsl.Node, source connectors.Source, listed []connectors.Split, positions map[string][]byte, r *replay) error {
	var retired []string
	r.unlisted = map[string][]byte{}
	missingEnd, retiredEnd := columnar.MinTime, columnar.MinTime
	splits := withRetired(n, source, listed, positions)
	asked := map[string]bool{}
	for i, s := range splits {
		asked[s.ID] = true
		key := committed.SplitKey{Source: all.last.Names.Of(n), Split: s.ID}
		if m, ok := source.(connector.Marker); ok {
			m.ResumeMarks(s.ID, all.recorded.MarksOf(key))
		}
		at := all.recorded.Splits[key]
		e, err := source.(connectors.Replayer).Extent(ctx, s, at.Position)
		if err != nil {
			return err
		}
		r.add(e)
		r.Deleted += e.Deleted
		if _, hasMarks := source.(connector.Marker); !hasMarks && (e.Deleted > 0 || i >= len(listed) && e.Rows > 0) {
			r.unlisted[s.ID] = at.Position
		}
		if e.Deleted > 0 {
			missingEnd = max(missingEnd, highestAt(n, at))
		}
		if i >= len(listed) && e.Rows > 0 {
			retired, retiredEnd = append(retired, s.ID), max(retiredEnd, highestAt(n, at))
			r.retiredRows += e.Rows
		} else if i < len(listed) && at.Known {
			r.watermark = min(r.watermark, all.recorded.Position(key).Watermark)
		}
	}
	if r.Deleted > 0 {
		missing := newGap(fmt.Sprintf("source %s no longer has about %s (missing or rewritten: %s)", n.Name, rows(r.Deleted), someOf(r.Missing)), missingEnd)
		if r.unlisted[plan.ForgottenSplits] == nil {
			missing.remedy = "put them back"
		}
		r.gaps = append(r.gaps, missing)
	}
	if retired != nil {
		r.retired = new(newGap(fmt.Sprintf("source %s no longer lists files that it has read (%s)", n.Name, someOf(retired)), retiredEnd))
		r.retired.remedy = "let its path match them again"
	}
	for _, id := range slices.Sorted(maps.Keys(positions)) {
		if at := all.recorded.Splits[committed.SplitKey{Source: all.last.Names.Of(n), Split: id}]; !asked[id] && at.Position != nil && !n.Source.Whole && !n.Source.ReplaysAhead {
			r.gaps = append(r.gaps, newGap(fmt.Sprintf("source %s no longer has its split %s", n.Name, id), highestAt(n, at)))
		}
	}
	return nil
}

func (r *replay) add(e connectors.Extent) {
	r.Rows += e.Rows
	r.Changed = r.Changed || e.Changed
	if e.Missing != "" {
		r.Missing = append(r.Missing, e.Missing)
	}
	if r.From.IsZero() || !e.From.IsZero() && e.From.Before(r.From) {
		r.From = e.From
	}
}

func highestAt(source *dsl.Node, at committed.SplitState) int64 {
	if source.EventTime == nil {
		return columnar.MaxTime
	}
	return committed.HighestAt(at.WatermarkOrMin(), new(source.EventTime.OutOfOrder.Microseconds()))
}

// inspectTopic is inspect for a topic. A replay begins at the origin, the offset at which the pipeline first began to
// read a partition. So `start: latest` leaves no gap.
func (all *replays) inspectTopic(ctx context.Context, n *dsl.Node, source connectors.Source, listed []connectors.Split, r *replay) error {
	var read []client.TopicPartition
	for _, s := range listed {
		tp := logrange.OfSplit(all.plan.SourceTopics(n), s.ID, s.Partition)
		if at, known := all.recorded.Epoch.Position(tp); known {
			end, _ := at.Offset()
			r.partitions, read = append(r.partitions, partitionReplay{split: s, tp: tp, end: end}), append(read, tp)
			r.watermark = min(r.watermark, at.Watermark)
		}
	}
	starts, err := all.client.ListOffsets(ctx, client.Earliest, read...)
	if err != nil {
		return err
	}
	unknownOrigin := false
	from, to := logrange.Offsets{}, logrange.Offsets{}
	for i := range r.partitions {
		p := &r.partitions[i]
		p.logStart = starts[p.tp]
		known, err := all.findOrigin(ctx, source, p)
		if err != nil {
			return err
		}
		unknownOrigin = unknownOrigin || !known
		from[p.tp], to[p.tp] = p.first(), p.end
	}
	oldest, err := logrange.FirstTimes(ctx, all.client, from, to)
	if _, trimmed := errors.AsType[*client.OffsetOutOfRangeError](err); trimmed {
		return fmt.Errorf("%w: %w", connectors.ErrOutOfRange, err)
	} else if err != nil {
		return fmt.Errorf("look at its first records: %w", err)
	}
	for i := range r.partitions {
		p := &r.partitions[i]
		if p.oldest = oldest[p.tp]; !p.oldest.IsZero() {
			r.add(connectors.Extent{Rows: p.end - p.first(), From: p.oldest})
		}
		r.Deleted += max(0, p.first()-p.origin)
		if p.holes, err = all.findHoles(ctx, n, p); err != nil {
			return err
		}
		p.ahead = all.last.Rewinds.CompactionAhead(p.tp, p.end)
	}
	r.gaps = topicGaps(n, r.partitions, all.plan.IsTableSource(n), &all.last.Positions)
	if unknownOrigin {
		g := newGap(fmt.Sprintf("source %s began with `start: latest` at offsets that were not recorded, so it may gain earlier rows", n.Name), columnar.MaxTime)
		g.atOrigin = true
		r.gaps = append(r.gaps, g)
	}
	return all.findArrivals(ctx, n, r, read)
}

// findOrigin sets p.origin, and reports whether the origin is known.
func (all *replays) findOrigin(ctx context.Context, source connectors.Source, p *partitionReplay) (known bool, err error) {
	origin, recorded := all.last.Positions.Origin(p.tp)
	p.origin = origin.First
	beginner, tells := source.(connector.Beginner)
	if recorded || !tells {
		return true, nil
	}
	first, moves, err := beginner.Begin(ctx, p.split)
	if !moves && first > p.logStart {
		p.origin = first
	}
	return !moves, err
}

// findHoles looks for offsets that compaction has removed. For a table it also looks beyond the committed position,
// since the record that has replaced a row may be unread.
func (all *replays) findHoles(ctx context.Context, n *dsl.Node, p *partitionReplay) (committed.Holes, error) {
	if !all.plan.NeedsReplacedRecords(n) {
		return committed.Holes{}, nil
	}
	holes, err := all.topics.Compacted(ctx, p.tp, p.first(), p.end)
	if err != nil || holes.End == 0 || !all.plan.IsTableSource(n) {
		return holes, err
	}
	ends, err := all.client.ListOffsets(ctx, client.HighWatermark, p.tp)
	if err != nil {
		return holes, err
	}
	unread, err := all.topics.Compacted(ctx, p.tp, p.end, ends[p.tp])
	holes.LatestMs = max(holes.LatestMs, unread.LatestMs)
	return holes, err
}

// timeIndex maps a topic's offsets to event times; see committed.Positions.HighestBefore.
type timeIndex interface {
	HighestBefore(source *dsl.Node, tp client.TopicPartition, offset int64) (t int64, known bool)
}

// highestBefore returns a bound of the event times before an offset, or MaxTime.
func (p *partitionReplay) highestBefore(n *dsl.Node, offset int64, index timeIndex) int64 {
	if t, known := index.HighestBefore(n, p.tp, offset); known {
		return t
	}
	return columnar.MaxTime
}

// compaction returns the gap that holes leave in all that the pipeline has ever read of a partition, or nil.
func (p *partitionReplay) compaction(n *dsl.Node, table bool, index timeIndex) *committed.Compaction {
	if p.holes.End == 0 {
		return p.ahead
	}
	c := &committed.Compaction{Until: p.end, Highest: p.highestBefore(n, p.holes.End, index)}
	if table { // a version of a row was valid until the record that replaced it
		c.Highest = p.holes.LatestMs * 1000
		if n.EventTime != nil {
			c.Highest = max(c.Highest, p.highestBefore(n, p.end, index))
		}
	}
	if p.ahead != nil {
		c.Until = p.ahead.Until
		c.Highest = max(c.Highest, p.ahead.Highest)
	}
	return c
}

// topicGaps returns what retention and compaction have taken from the partitions of a source.
func topicGaps(n *dsl.Node, partitions []partitionReplay, table bool, index timeIndex) (gaps []gap) {
	var deleted, compacted []string
	var deletedIn, compactedIn []string // their topics
	deletedEnd, compactedEnd := columnar.MinTime, columnar.MinTime
	for _, p := range partitions {
		if p.trimmed() {
			end := p.highestBefore(n, p.first(), index)
			if t := n.EventTime; t != nil && t.MaxAhead > 0 && !p.oldest.IsZero() {
				end = min(end, eventtime.Add(p.oldest.UnixMicro(), t.MaxAhead.Microseconds()))
			}
			deleted, deletedEnd = append(deleted, fmt.Sprintf("%s before offset %d", p.tp, p.logStart)), max(deletedEnd, end)
			deletedIn = append(deletedIn, p.tp.Topic)
		}
		if c := p.compaction(n, table, index); c != nil {
			compacted, compactedEnd = append(compacted, p.tp.String()), max(compactedEnd, c.Highest)
			compactedIn = append(compactedIn, p.tp.Topic)
		}
	}
	if !slices.ContainsFunc(partitions, func(p partitionReplay) bool { return p.tp.Topic != partitions[0].tp.Topic }) {
		deletedIn, compactedIn = nil, nil
	}
	if deleted != nil {
		g := newGap(fmt.Sprintf("records of source %s are deleted (%s)", n.Name, someOf(deleted)), deletedEnd)
		g.byRetention, g.topics = true, deletedIn
		gaps = append(gaps, g)
	}
	if compacted != nil {
		g := newGap(fmt.Sprintf("compaction has removed records of source %s (%s)", n.Name, someOf(compacted)), compactedEnd)
		g.ofVersions, g.topics = table, compactedIn
		gaps = append(gaps, g)
	}
	return gaps
}

// checkRead returns err, the result of a backfill. It also fails if the sources have lost more input since the backfill
// was planned. A reader notices such a loss by itself only if retention has passed its position.
func (all *replays) checkRead(ctx context.Context, graph *backfillGraph, err error) error {
	if errors.Is(err, connectors.ErrOutOfRange) {
		return fmt.Errorf("%w: %v", errInputLost, err)
	} else if err != nil {
		return err
	}
	losses := func(r *replay) []gap {
		return slices.DeleteFunc(slices.Clone(r.gaps), func(g gap) bool { return g.byRetention })
	}
	again := newReplays(all.plannerEnv, all.recorded)
	for _, n := range graph.sources() {
		if n.Source.Whole || n.Source.ReplaysAhead {
			continue
		}
		now, err := again.of(ctx, n)
		if err != nil {
			return err
		}
		if !slices.EqualFunc(losses(now), losses(all.known[n]), func(a, b gap) bool { return a.cause == b.cause && (a.end <= b.end || a.ofVersions) }) {
			return fmt.Errorf("%w: source %s", errInputLost, n.Name)
		}
	}
	return nil
}

// errInputLost is a transient error, so the run plans again.
var errInputLost = fmt.Errorf("%w: input was deleted while it was read again, so the old state stays", connectors.ErrTransient)

// someOf joins the first few of a list, which may name hundreds of partitions or files.
func someOf(parts []string) string {
	const shown = 4
	if len(parts) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(parts[:shown], ", "), len(parts)-shown)
	}
	return strings.Join(parts, ", ")
}
