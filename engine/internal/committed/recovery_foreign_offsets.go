package committed

import (
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/engine/internal/offsetmeta"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/kafka/client"
)

// checkGroup fails if another program uses the pipeline's name as its consumer group, since each of the two would skip
// the records that the other has read. The offsets show that: an epoch and a seek both sign theirs in the metadata.
//
// Before the first epoch every topic counts, because the workers would lock that program out of its group. Later only
// the offsets count from which the run would continue.
func (l *Log) checkGroup(s *RecoveryScan) error {
	last := &s.Recorded.Epoch
	var found []string
	for tp, o := range s.offsets {
		if !isForeign(o) {
			continue
		}
		at, recorded := last.Offsets[tp.String()]
		reads := slices.ContainsFunc(l.plan.Sources, func(f *plan.Fragment) bool { return l.plan.SourceTopics(f.Head).Has(tp.Topic) })
		if last.Epoch == 0 || reads && (!recorded || at != o.Offset) {
			found = append(found, fmt.Sprintf("%s is at %d", tp, o.Offset))
		}
	}
	if found == nil {
		return nil
	}
	slices.Sort(found)
	remedy := "give the pipeline another name. If the pipeline replaces that program, run once with --moved-offsets accept to continue at these offsets"
	if last.Epoch > 0 {
		remedy = "give that program another group, and run once with --moved-offsets undo. If you have set these offsets yourself, run once with --moved-offsets accept"
	}
	return fmt.Errorf("pipeline %s needs the consumer group of that name, but another program has committed offsets there (%s), and each would miss the records that the other reads: %s",
		l.plan.Graph.Name, firstOf(found), remedy)
}

// BelongsToOthers reports whether a group has offsets of another program, and none of a pipeline.
func BelongsToOthers(offsets map[client.TopicPartition]client.Committed) bool {
	all := slices.Collect(maps.Values(offsets))
	return slices.ContainsFunc(all, isForeign) && !slices.ContainsFunc(all, isOfEpoch)
}

func isForeign(o client.Committed) bool { return !isOfEpoch(o) && o.Metadata != client.SeekMetadata }

func isOfEpoch(o client.Committed) bool {
	_, _, err := offsetmeta.Parse(o.Metadata)
	return err == nil
}
