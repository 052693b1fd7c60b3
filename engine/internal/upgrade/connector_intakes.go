package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/shard"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
)

// An intake is the topic in which a source stores the records that senders push to it. Those records were acknowledged,
// so the senders no longer have them. A source with unread records can therefore be removed only if the user discards
// the records with --drop-state, like the state of an operator.

// errEnough ends the count of unread records.
var errEnough = errors.New("enough records were counted")

// planIntakes returns the removed sources that have unread records.
func (p *planner) planIntakes(ctx context.Context) (all []OperatorState, err error) {
	last := &p.Recorded.Epoch
	for _, as := range p.last.Names.RemovedIntakes(last) {
		name := cmp.Or(last.Names.Owners(dsl.Source)[as], as)
		s := OperatorState{Operator: name, Source: true, Fate: StateLost, Reason: "its intake has records that were acknowledged but not read", stableName: as}
		if s.Entries, err = p.countUnread(ctx, as); err != nil {
			return nil, fmt.Errorf("source %s: read its intake: %w", name, err)
		}
		if s.Entries == 0 {
			continue
		}
		if s.Refused = !p.policy.drops(s.Operator); s.Refused {
			s.Remedy = fmt.Sprintf("run the previous version and stop it cleanly; if the source has another name now, give it `was: %s`; to discard the records, run with --drop-state %[1]s", name)
		}
		all = append(all, s)
	}
	return all, nil
}

func (p *planner) countUnread(ctx context.Context, as string) (count int, err error) {
	intake := p.Recorded.Epoch.Intake(p.plan, as)
	if _, err := p.topics.Partitions(ctx, intake.Topic); errors.Is(err, client.ErrUnknownTopic) {
		return 0, nil
	}
	err = p.topics.ReadTopic(ctx, intake.Topic, []int64{intake.Read}, func(_ int32, key, _ []byte) error {
		if string(key) != connector.IntakeCursorKey {
			count++
		}
		if count == MaxEntries {
			return errEnough
		}
		return nil
	})
	if errors.Is(err, errEnough) {
		err = nil
	}
	return count, err
}

// retireIntakes deletes the unread records that --drop-state has discarded. The topics stay: until an epoch has
// committed, the previous version must be able to run again.
func (p *planner) retireIntakes(ctx context.Context, s *shard.Shard, found []OperatorState) error {
	for _, as := range p.last.Names.RemovedIntakes(&p.Recorded.Epoch) {
		tp := client.TopicPartition{Topic: p.plan.IntakeTopic(as)}
		if i := slices.IndexFunc(found, func(o OperatorState) bool { return o.Source && o.stableName == as }); i >= 0 {
			ends, err := s.Client.ListOffsets(ctx, client.HighWatermark, tp)
			if err == nil {
				err = s.Client.DeleteRecords(ctx, tp, ends[tp])
			}
			if err != nil {
				return fmt.Errorf("discard the intake of source %s: %w", found[i].Operator, err)
			}
			text := "--drop-state has discarded the records of its intake that were acknowledged but not read"
			if found[i].Entries == MaxEntries {
				text += "; there may have been more than were counted"
			}
			s.Progress.Lose(&dsl.Node{Kind: dsl.Source, Name: found[i].Operator}, monitor.LossDiscarded, int64(found[i].Entries), text)
		}
		p.logger.Warn(fmt.Sprintf("no source reads the intake %s any longer, so nothing trims it; `millrace topic delete %[1]s` removes it", tp.Topic))
	}
	return nil
}
