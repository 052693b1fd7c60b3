package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/wait"
)

// lagTimeout is how long Verify waits for an import that follows to reach the source's bounds.
const lagTimeout = 3 * time.Second

// Verify reads both sides, and fails with each difference in configs and bounds, and with the first in each
// partition's records. It returns the names of the topics, and changes nothing.
func (im *Importer) Verify(ctx context.Context) ([]string, error) {
	var partitions []*partition
	err := im.retry(ctx, func() (err error) {
		if err := im.describeTopics(ctx); err != nil {
			return err
		}
		if partitions, err = im.partitions(ctx, im.inState(Importing, Done)); err != nil {
			return err
		}
		partitions = slices.DeleteFunc(partitions, func(p *partition) bool { return int(p.to.Partition) >= len(p.topic.to.leaders) })
		return im.awaitTarget(ctx, partitions)
	})
	if err := cmp.Or(err, im.checkSelection()); err != nil {
		return nil, err
	}
	var differences []error
	for _, t := range im.topics {
		differences = append(differences, t.compare())
	}
	for _, p := range partitions {
		differences = append(differences, p.compareBounds())
	}
	differences = append(differences, im.compareAll(ctx, partitions, func(*partition) int64 { return 0 }))
	return namesOf(im.topics), cmp.Or(ctx.Err(), errors.Join(differences...))
}

// awaitTarget lists the target's bounds again while they are behind the source's. It does not count what the target
// has copied beyond those.
func (im *Importer) awaitTarget(ctx context.Context, partitions []*partition) error {
	for range lagTimeout / pollInterval {
		behind := slices.DeleteFunc(slices.Clone(partitions), func(p *partition) bool { return p.topic.state == Done || !p.behind() && p.to.stable >= p.from.stable })
		if len(behind) == 0 {
			break
		}
		if err := wait.For(ctx, pollInterval); err != nil {
			return err
		}
		var replicas []*replica
		for _, p := range behind {
			replicas = append(replicas, &p.to)
		}
		im.target.listBounds(ctx, replicas...)
		for _, p := range behind {
			if p.to.err != nil {
				return p.to.err
			}
			p.to.start, p.to.end = min(p.to.start, p.from.start), min(p.to.end, p.from.end)
		}
	}
	return nil
}

func (p *partition) behind() bool { return p.to.end < p.from.end || p.to.start < p.from.start }

// compare returns the differences of a topic, apart from its records.
func (t *topic) compare() error {
	switch {
	case t.state == Refused:
		return t.refusal
	case t.state == Absent:
		return fmt.Errorf("topic %s is missing at the target: run the import", t.name)
	case len(t.to.leaders) < len(t.from.leaders):
		return fmt.Errorf("topic %s has %d partitions at the source, and %d at the target", t.name, len(t.from.leaders), len(t.to.leaders))
	}
	var differences []error
	for _, key := range t.missingConfigs() {
		if from, to := t.sourceConfigs[key], t.targetConfigs[key]; !from.equals(to) {
			differences = append(differences, fmt.Errorf("topic %s has %s=%s at the source, and %s at the target", t.name, key, from.value, to.value))
		}
	}
	return errors.Join(differences...)
}

func (p *partition) compareBounds() error {
	spans := fmt.Sprintf("spans offsets %d to %d at the source, and %d to %d at the target", p.from.start, p.from.end, p.to.start, p.to.end)
	switch {
	case p.topic.state == Done && p.from.end <= p.to.end: // the target has its own records and retention
		return nil
	case p.topic.state == Done || p.to.end > p.from.end || p.to.start > p.from.start:
		return p.differs("%s", spans)
	case p.behind():
		return fmt.Errorf("%s %s: run the import to catch up", &p.from, spans)
	case p.to.stable < p.from.stable:
		return p.differs("has a transaction at offset %d that is open only at the target", p.to.stable)
	}
	return nil
}

// differs returns a difference that no further import mends, with what to do.
func (p *partition) differs(format string, args ...any) error {
	advice := importAgain
	if p.topic.state == Done {
		advice = "look for a producer that has written to the source since the cut-over"
	}
	return fmt.Errorf("%s %s: %s", &p.from, fmt.Sprintf(format, args...), advice)
}

// compareAll compares the records of each partition from an offset on.
func (im *Importer) compareAll(ctx context.Context, partitions []*partition, from func(*partition) int64) error {
	inParallel(partitions, func(p *partition) { p.to.err = im.compareRecords(ctx, p, from(p), maxUnexplained) })
	var errs []error
	for _, p := range partitions {
		errs = append(errs, p.to.err)
	}
	return cmp.Or(ctx.Err(), errors.Join(errs...))
}
