package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"sort"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/log/client"
)

// takeOver makes this worker the active one and loads the last committed epoch, in this order:
//
//  1. check ACLs and create topics, which all later steps need;
//  2. join the group, and stand by until it assigns the pipeline to this worker;
//  3. initialize the transactional ID, which fences the previous worker and ends its transaction;
//  4. fetch the group's offsets, waiting for pending transactional commits;
//  5. only then find the end of the splits topic and read up to it;
//  6. recover staged sinks, which commit the last handle and discard the rest;
//  7. rebuild state that a changed operator cannot read, in a separate epoch;
//  8. replay the changelog to its end.
func (p *Pipeline) takeOver(ctx context.Context) error {
	p.life.attempt(StatusStarting)
	var err error
	if p.backend.cluster, err = p.client.ClusterID(ctx); err != nil {
		return err
	}
	if !p.options.AtLeastOnce {
		if err := p.client.CheckTransactions(ctx); errors.Is(err, client.ErrUnsupported) {
			return fmt.Errorf("exactly-once results need transactions: %w; to do without, and have a crash repeat rows and count them twice, run with --at-least-once", err)
		} else if err != nil {
			return err
		}
	}
	if err := (aclChecker{p.job}).check(ctx); err != nil {
		return err
	}
	if err := p.ensureTopics(ctx); err != nil {
		return err
	}
	if err := p.joinGroup(ctx); err != nil {
		return err
	}
	p.life.attempt(StatusRestoring)
	p.monitor.abort() // or the commit of a rebuild would show an abandoned epoch
	if err := p.openWriter(ctx); err != nil {
		return err
	}
	offsets, err := p.client.FetchOffsets(ctx, p.plan.graph.Name, true)
	if err != nil {
		return fmt.Errorf("read the group's offsets: %w", err)
	}
	if err := p.loadPositions(ctx, offsets); err != nil {
		return err
	}
	p.uncommitted.Store(0)
	if err := p.recoverSinks(ctx); err != nil {
		return err
	}
	if err := p.rebuild(ctx); err != nil {
		return err
	}
	p.backend.lastCheckpoint = time.Now()
	if len(p.plan.stages) == 0 {
		return nil
	}
	return p.backend.loadStates(ctx)
}

// ensureTopics creates missing source, sink and internal topics.
func (p *Pipeline) ensureTopics(ctx context.Context) error {
	specs := []client.TopicSpec{p.plan.splitsSpec()}
	named := map[string]bool{}
	for _, n := range p.plan.graph.Nodes {
		for _, topic := range topicsOf(n) {
			if !named[topic] {
				named[topic] = true
				spec := client.TopicSpec{Name: topic}
				if n.Table != nil {
					spec.Tuning = map[string]string{"cleanup.policy": "compact"}
				}
				specs = append(specs, spec)
			}
		}
	}
	if len(p.plan.stages) > 0 {
		specs = append(specs, p.plan.changelogSpec())
	}
	absent := p.absentSources(ctx)
	if err := p.client.EnsureTopics(ctx, specs...); err != nil {
		return fmt.Errorf("create the pipeline's topics: %w", err)
	}
	for _, n := range absent {
		p.logger.Warn("created the missing topic of a source; check its name", "source", n.Name, "topic", connectors.LogTopic(n.Source))
	}
	if len(p.plan.stages) == 0 {
		return nil
	}
	changelog, err := p.client.DescribeTopic(ctx, p.plan.changelogTopic())
	if err != nil {
		return err
	}
	p.backend.changelogID = changelog.ID
	return p.backend.openStates()
}

// absentSources returns the sources whose topics do not exist, which suggests a misspelt name.
func (j *job) absentSources(ctx context.Context) []*dsl.Node {
	var absent []*dsl.Node
	for _, n := range j.plan.graph.Nodes {
		if n.Kind != dsl.Source || connectors.LogTopic(n.Source) == "" {
			continue
		}
		if _, err := j.client.DescribeTopic(ctx, connectors.LogTopic(n.Source)); errors.Is(err, client.ErrUnknownTopic) {
			absent = append(absent, n)
		}
	}
	return absent
}

func topicsOf(n *dsl.Node) []string {
	switch {
	case n.Kind == dsl.Source && connectors.LogTopic(n.Source) != "":
		return []string{connectors.LogTopic(n.Source)}
	case n.Kind == dsl.Sink && n.Sink.Topic != "":
		return []string{n.Sink.Topic}
	}
	return nil
}

// joinGroup returns once the group has assigned the pipeline to this worker.
func (p *Pipeline) joinGroup(ctx context.Context) error {
	if p.group == nil {
		p.group = newMembership(p.job)
	}
	tenure, err := p.group.acquire(ctx, func() {
		p.logger.Info("another worker runs the pipeline; standing by")
		p.standBy()
		if p.writer != nil {
			p.abandonTransaction(ctx) // of a rebuild that was cut short
		}
		for _, k := range p.backend.states {
			k.release()
		}
	})
	if err == nil {
		p.member, p.attempt = tenure, rand.Uint64()
	}
	return err
}

// loadPositions loads the committed positions from the group's offsets and the splits topic. It
// fails if the offsets were changed externally.
func (p *Pipeline) loadPositions(ctx context.Context, offsets map[client.TopicPartition]client.Committed) error {
	log, err := p.readSplits(ctx)
	if err != nil {
		return fmt.Errorf("read the splits topic: %w", err)
	}
	p.reviewed, p.rebuilding, p.last.dropped = false, nil, nil // another version may have run meanwhile
	if err := p.loadEpoch(log); err != nil {
		return err
	}
	if err := p.reviewState(ctx, log); err != nil {
		return err
	}
	p.last.number.Store(log.epoch.Epoch)
	p.last.mark, p.last.refreshed = offsets[p.plan.splitsPartition()].Metadata, time.Time{}
	clear(p.last.topicIDs)
	maps.Copy(p.last.topicIDs, log.epoch.TopicIDs)
	if len(p.plan.stages) > 0 {
		if err := p.last.checkTopicID(p.plan.changelogTopic(), p.backend.changelogID); err != nil {
			return err
		}
	}
	splits, err := p.discover(ctx)
	if err != nil {
		return err
	}
	got, err := p.last.loadOffsets(offsets, &log.epoch)
	if err != nil {
		return err
	}
	p.trackPositions(splits, p.last)
	if p.options.AtLeastOnce {
		return nil // the offsets are not written together with the epoch record
	}
	return sameOffsets(p.plan.graph.Name, log.epoch.Offsets, got)
}

// OffsetsMoved is returned if the group's offsets were changed since the last epoch. State
// reflects the epoch's offsets, so resuming elsewhere would lose or duplicate rows.
type OffsetsMoved struct {
	Group   string
	Epoch   map[string]int64 // "topic/partition" as the last epoch committed them
	Current map[string]int64
}

func (e *OffsetsMoved) Error() string {
	var parts []string
	for tp, want := range e.Epoch {
		if got, ok := e.Current[tp]; ok && got != want {
			parts = append(parts, fmt.Sprintf("%s is at %d, the last epoch committed %d", tp, got, want))
		}
	}
	sort.Strings(parts)
	return fmt.Sprintf("the offsets of group %s were moved: %s; state holds everything before the epoch's offsets: set them back, or start the pipeline under another name to replay", e.Group, strings.Join(parts, "; "))
}

// sameOffsets fails if an offset differs from the epoch's. It ignores expired offsets.
func sameOffsets(group string, epoch, current map[string]int64) error {
	for tp, want := range epoch {
		if got, ok := current[tp]; ok && got != want {
			return &OffsetsMoved{group, epoch, current}
		}
	}
	return nil
}
