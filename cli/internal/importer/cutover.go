package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/internal/wait"
)

// quietPeriod is how long the source must not change before its clients count as stopped.
const quietPeriod = 2 * time.Second

// Moved is what a cut-over moves.
type Moved struct {
	Topics []string `json:"topics"`
	Groups int      `json:"groups"`
	// ACLs and Quotas count those that the target lacked.
	ACLs   int `json:"acls"`
	Quotas int `json:"quotas"`
	// Users are those that the target still lacks.
	Users []string `json:"missing_users,omitempty"`
}

// snapshot is the topics that have yet to be cut over, and their groups.
type snapshot struct {
	topics     []*topic
	partitions []*partition
	groups     []*group
}

// Pending returns what CutOver would move, and the reasons why it would fail now. It changes nothing.
func (im *Importer) Pending(ctx context.Context) (moved Moved, obstacles []error, err error) {
	s, err := im.snapshot(ctx)
	if err != nil || len(s.topics) == 0 {
		return Moved{Topics: []string{}}, nil, err
	}
	err = im.retry(ctx, func() (err error) {
		moved, err = im.copySettings(ctx, s.groups, true)
		return err
	})
	moved.Topics = namesOf(s.topics)
	return moved, s.activity(s), err
}

// CutOver finishes the import, and opens its topics to producers. It does the slow work first, and then calls
// confirm, which returns once the source's clients have stopped.
func (im *Importer) CutOver(ctx context.Context, confirm func(Moved) error) (Moved, error) {
	if err := im.catchUp(ctx); err != nil {
		return Moved{}, err
	}
	moved, _, err := im.Pending(ctx)
	if err != nil || len(moved.Topics) == 0 {
		return moved, err
	}
	if err := confirm(moved); err != nil {
		return moved, err
	}
	s, err := im.copyRest(ctx)
	if err != nil {
		return moved, err
	}
	if err := im.retry(ctx, func() error { return im.awaitRelease(ctx, s.groups) }); err != nil {
		return moved, err
	}
	for _, g := range s.groups {
		if err := im.retry(ctx, func() error { return im.copyOffsets(ctx, g) }); err != nil {
			return moved, err
		}
	}
	err = im.retry(ctx, func() (err error) {
		moved, err = im.copySettings(ctx, s.groups, false)
		return err
	})
	if err != nil {
		return moved, err
	}
	if _, err := im.checkQuiet(ctx, s); err != nil {
		return moved, err
	}
	moved.Topics = namesOf(s.topics)
	return moved, im.open(ctx, moved.Topics)
}

// catchUp copies, and verifies the compacted topics: there an import that has rested can miss a tombstone or a marker.
func (im *Importer) catchUp(ctx context.Context) error {
	if err := im.Copy(ctx, false); err != nil {
		return err
	}
	s, err := im.snapshot(ctx)
	if err != nil {
		return err
	}
	compacted := slices.DeleteFunc(s.partitions, func(p *partition) bool { return !p.topic.compacted() })
	if len(compacted) == 0 {
		return nil
	}
	if err := im.compareAll(ctx, compacted, func(*partition) int64 { return 0 }); err != nil {
		return err
	}
	return im.Copy(ctx, false)
}

// copyRest copies from a source that is no longer in use, and checks that both sides end alike.
func (im *Importer) copyRest(ctx context.Context) (*snapshot, error) {
	before, err := im.checkQuiet(ctx, nil)
	if err != nil {
		return nil, err
	}
	if err := wait.For(ctx, quietPeriod); err != nil {
		return nil, err
	}
	if err := im.Copy(ctx, false); err != nil {
		return nil, err
	}
	s, err := im.checkQuiet(ctx, before)
	if err != nil {
		return nil, err
	}
	var errs []error
	for _, p := range s.partitions {
		p.to.start = max(p.to.start, p.from.start) // the source's retention may just have run
		errs = append(errs, p.compareBounds())
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return s, im.compareAll(ctx, s.partitions, func(p *partition) int64 { return p.from.end - 1 })
}

func (im *Importer) snapshot(ctx context.Context) (*snapshot, error) {
	s := &snapshot{}
	err := im.retry(ctx, func() (err error) {
		if err := im.describeTopics(ctx); err != nil {
			return err
		}
		s.topics = im.inState(Absent, Importing)
		if s.groups, err = im.groups(ctx, s.topics); err != nil {
			return err
		}
		s.partitions, err = im.partitions(ctx, s.topics)
		return err
	})
	return s, cmp.Or(err, im.refusals())
}

// checkQuiet takes a snapshot. It fails if the source is in use, or has changed since before, which may be nil.
func (im *Importer) checkQuiet(ctx context.Context, before *snapshot) (*snapshot, error) {
	s, err := im.snapshot(ctx)
	if err != nil {
		return nil, err
	}
	if signs := s.activity(cmp.Or(before, s)); len(signs) > 0 {
		return nil, fmt.Errorf("the source is still in use, so no topic was cut over; stop these clients, and run the command again:\n%w", errors.Join(signs...))
	}
	return s, nil
}

// activity returns the signs of clients at the source, at most one for each topic and group.
func (s *snapshot) activity(before *snapshot) (signs []error) {
	ends, committed := map[client.TopicPartition]int64{}, map[string]offsets{}
	for _, p := range before.partitions {
		ends[p.from.TopicPartition] = p.from.end
	}
	for _, g := range before.groups {
		committed[g.name] = g.offsets
	}
	var named *topic
	for _, p := range s.partitions {
		switch end, known := ends[p.from.TopicPartition]; {
		case p.topic == named:
		case !known || end != p.from.end:
			signs, named = append(signs, fmt.Errorf("topic %s still grows", p.topic.name)), p.topic
		case p.from.stable < p.from.end:
			signs, named = append(signs, fmt.Errorf("%s has an open transaction; that of a killed producer ends at its timeout", &p.from)), p.topic
		}
	}
	for _, g := range s.groups {
		switch {
		case g.active:
			signs = append(signs, fmt.Errorf("group %s has members; a killed one leaves at its session timeout", g.name))
		case slices.Contains(slices.Collect(maps.Values(g.offsets)), offset{pending: true}):
			signs = append(signs, fmt.Errorf("group %s has offsets in an open transaction", g.name))
		case !maps.Equal(g.offsets, committed[g.name]):
			signs = append(signs, fmt.Errorf("group %s still commits offsets", g.name))
		}
	}
	return signs
}

// open ends the import of topics.
func (im *Importer) open(ctx context.Context, names []string) error {
	remove := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: clusterapi.ImportSourceKey, Op: kmsg.IncrementalAlterConfigOpDelete}
	for _, name := range names {
		if err := im.retry(ctx, func() error { return im.alterConfigs(ctx, kmsg.ConfigResourceTypeTopic, name, false, remove) }); err != nil {
			return err
		}
	}
	return nil
}

// Abandon opens the selected topics that are being imported, as they are and without the source. It aborts their
// open transactions. An error of confirm stops it before any change.
func (im *Importer) Abandon(ctx context.Context, confirm func(Moved) error) (Moved, error) {
	moved := Moved{Topics: []string{}}
	err := im.retry(ctx, func() error {
		_, origins, err := im.imports(ctx)
		moved.Topics = slices.AppendSeq(moved.Topics[:0], maps.Keys(origins))
		return err
	})
	if err != nil || len(moved.Topics) == 0 {
		return moved, err
	}
	slices.Sort(moved.Topics)
	if err := confirm(moved); err != nil {
		return moved, err
	}
	if err := im.retry(ctx, func() error { return im.abortAll(ctx, moved.Topics) }); err != nil {
		return moved, err
	}
	return moved, im.open(ctx, moved.Topics)
}

func (im *Importer) abortAll(ctx context.Context, names []string) error {
	target, err := im.target.refresh(ctx)
	if err != nil {
		return err
	}
	for _, name := range names {
		t := cmp.Or(target.topics[name], &topicLayout{})
		for i := range t.leaders {
			p := &partition{topic: &topic{name: name}, to: replica{TopicPartition: client.TopicPartition{Topic: name, Partition: int32(i)}, topicID: t.id}}
			im.target.listBounds(ctx, &p.to)
			w := write{partition: p, end: p.to.end}
			if err := cmp.Or(p.to.err, im.abortOpen(ctx, &w, math.MaxInt64)); err != nil {
				return err
			}
			if len(w.batches) > 0 {
				im.produce(ctx, w)
			}
			if p.to.err != nil {
				return p.to.err
			}
		}
	}
	return nil
}
