package importer

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/kafka/topicname"
)

// Progress is how far a topic is.
type Progress struct {
	Topic      string `json:"topic"`
	State      State  `json:"state"`
	Partitions int    `json:"partitions"`
	// Bytes is what this Importer has copied, and Lag the offsets that are left.
	Bytes int64 `json:"bytes"`
	Lag   int64 `json:"lag"`
}

// Plan notifies of all that the import will leave out, and fails with all that it refuses. It changes nothing.
// Progress then has the topics.
func (im *Importer) Plan(ctx context.Context) error {
	err := im.retry(ctx, func() error {
		if err := im.syncTopics(ctx, true); err != nil {
			return err
		}
		if err := im.reserveNames(ctx); err != nil {
			return err
		}
		im.notifyPresent()
		moving := im.inState(Absent, Importing)
		partitions, err := im.partitions(ctx, moving)
		if err != nil {
			return err
		}
		im.measure(partitions)
		if len(moving) == 0 {
			return nil
		}
		groups, err := im.groups(ctx, moving)
		if err != nil {
			return err
		}
		im.notifyPipelines(groups)
		_, err = im.copySettings(ctx, groups, true)
		return err
	})
	return cmp.Or(err, im.checkSelection(), im.refusals())
}

func (im *Importer) checkSelection() error {
	if len(im.topics) == 0 {
		return errors.New("the source shows no topic to import: check --topic, and that the source's user has DESCRIBE on the topics")
	}
	return nil
}

// notifyPipelines names the pipelines that cannot continue at the target.
func (im *Importer) notifyPipelines(groups []*group) {
	source, target := im.source.layout.Load(), im.target.layout.Load()
	for _, t := range im.topics {
		if pipeline := topicname.PipelineOf(t.name); t.returns && t.newID && pipeline != "" {
			im.notify("if topic %s is pipeline %s's own, the pipeline cannot continue with it; restore the whole cluster, or start the pipeline over", t.name, pipeline)
		}
	}
	for _, g := range groups {
		if source.topics[g.name+topicname.SplitsSuffix] == nil {
			continue
		}
		uses := func(name string) bool { return topicname.PipelineOf(name) == g.name || g.reads[name] }
		for _, t := range im.topics {
			if t.newID && !t.returns && uses(t.name) {
				im.notify("pipeline %s cannot continue at the target: topic %s has been there before, so it gets a new ID; import into a new cluster, or start the pipeline over", g.name, t.name)
			}
		}
		for name := range source.topics {
			if uses(name) && !im.selects(name) && target.topics[name] == nil {
				im.notify("pipeline %s cannot continue at the target without topic %s: add it with --topic", g.name, name)
			}
		}
	}
}

// Progress returns the selected topics, by name.
func (im *Importer) Progress() []Progress {
	im.mu.Lock()
	defer im.mu.Unlock()
	all := []Progress{}
	for _, name := range slices.Sorted(maps.Keys(im.progress)) {
		all = append(all, *im.progress[name])
	}
	return all
}

// measure updates the progress from a survey. A topic keeps its last lag while some of its bounds are unknown.
func (im *Importer) measure(partitions []*partition) {
	lags, unknown := map[*topic]int64{}, map[*topic]bool{}
	for _, p := range partitions {
		lags[p.topic] += p.lag()
		unknown[p.topic] = unknown[p.topic] || p.from.err != nil || p.to.err != nil
	}
	im.mu.Lock()
	defer im.mu.Unlock()
	before := im.progress
	im.progress = map[string]*Progress{}
	for _, t := range im.topics {
		p := cmp.Or(before[t.name], &Progress{Topic: t.name})
		p.State, p.Partitions = t.state, len(t.from.leaders)
		if !unknown[t] {
			p.Lag = lags[t]
		}
		im.progress[t.name] = p
	}
}

// advance records that the target has taken batches up to end.
func (im *Importer) advance(p *partition, end int64, sizeBytes int) {
	lag := p.lag()
	p.to.end = end
	im.mu.Lock()
	defer im.mu.Unlock()
	if progress := im.progress[p.topic.name]; progress != nil {
		progress.Bytes += int64(sizeBytes)
		progress.Lag = max(progress.Lag-lag+p.lag(), 0)
	}
}

func (p *partition) lag() int64 { return max(p.from.end-p.position(), 0) }

// position returns the next offset to read at the source.
func (p *partition) position() int64 { return max(p.to.end, p.from.start) }
