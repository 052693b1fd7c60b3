package restore

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/tier"
)

// withoutRecords has the consequence of restoring a coordinator's topic empty.
var withoutRecords = map[string]string{
	topicname.ConsumerOffsets:  "all groups lose their offsets",
	topicname.TransactionState: "a transaction that was just committing can be incomplete",
}

// wants reports whether a topic's records are restored. Only its exact name excludes a coordinator's topic.
func (p *Plan) wants(t *meta.Topic) bool {
	if t.Internal {
		return !slices.Contains(p.o.Topics, "!"+t.Name)
	}
	return p.o.Topics.Selects(t.Name)
}

// selectTopics reduces the manifest to the wanted topics. The others count as deleted, but their tiered objects stay.
func (p *Plan) selectTopics(ctx context.Context) (err error) {
	m := p.manifest
	if pattern := p.unmatched(m.Image); pattern != "" {
		return fmt.Errorf("the backup of %s has no topic %s: %s", stamp(p.Time), pattern, p.findTopics(ctx))
	}
	var removals []meta.Record
	for t := range m.Image.Topics() {
		if p.wants(t) {
			if t.Importing() {
				p.Warnings = append(p.Warnings, fmt.Sprintf("topic %s was being imported, so clients cannot use it yet: repeat the import, "+
					"or open it as it is with millrace cluster import --cut-over --accept-data-loss", t.Name))
			}
			continue
		}
		for _, part := range t.Partitions {
			end := m.Chains[refOf(part)].End
			m.Chains[refOf(part)] = tier.BackupChain{Start: end, End: end}
		}
		if t.Internal {
			p.Warnings = append(p.Warnings, fmt.Sprintf("%s starts empty, so %s", t.Name, withoutRecords[t.Name]))
			continue
		}
		removals = append(removals, &meta.TopicRemoval{ID: t.ID})
		if !p.o.ReadOnly {
			p.Warnings = append(p.Warnings, fmt.Sprintf("topic %s is left out, and is lost once the present backups expire", t.Name))
		}
	}
	m.Image, err = m.Image.Apply(m.Image.Index(), removals)
	return err
}

// unmatched returns a pattern that asks for a topic which an image lacks, or "".
func (p *Plan) unmatched(im *meta.Image) string {
	topics := slices.Collect(im.Topics())
	for _, pattern := range p.o.Topics {
		matches := func(t *meta.Topic) bool { return topicname.Patterns{pattern}.Selects(t.Name) }
		if !strings.HasPrefix(pattern, "!") && !slices.ContainsFunc(topics, matches) {
			return pattern
		}
	}
	return ""
}

// findTopics returns advice that names the newest backup with a topic for each pattern.
func (p *Plan) findTopics(ctx context.Context) string {
	switch name, err := p.lastUsable(ctx, p.names, nil); {
	case err != nil:
		return fmt.Sprintf("pass an --at before its deletion (the search for such a backup has failed: %v)", err)
	case name == tier.BackupName{}:
		return "no complete backup has all that --topic names; --dry-run without --topic lists a backup's topics"
	default:
		return "restore the newest backup that has it with --at " + stamp(name.Time())
	}
}

// lastUsable returns the last of some backups that has the wanted topics and their objects, or the zero value.
func (p *Plan) lastUsable(ctx context.Context, names []tier.BackupName, failure error) (tier.BackupName, error) {
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	return p.backups.Last(ctx, names, failure, func(m *tier.Manifest, missing map[meta.PartitionRef]error) bool {
		for ref := range missing {
			if p.wants(m.Image.Topic(ref.Topic)) {
				return false
			}
		}
		return p.unmatched(m.Image) == ""
	})
}

// damaged is unusable for an error that concerns only one topic.
func (p *Plan) damaged(ctx context.Context, ref meta.PartitionRef, err error) error {
	return fmt.Errorf("%w; to restore the other topics, add --topic '!%s'", p.unusable(ctx, err), p.manifest.Image.Topic(ref.Topic).Name)
}
