package committed

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/arrivals"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/newtopic"
)

// If a source takes its event time from a record's arrival, a replay must find the same times. So epochs store them in
// the arrivals topic, which has one partition. Each record is an arrivals.Span, under the key "TOPIC/PARTITION TOPIC-ID".
// Only replays read the topic, so its size does not slow down a take-over.

// repeatedArrivalsKey names a side record with an offset for each partition. Up to that offset, the workers reuse the
// recorded arrival times when they read records again after the last rewind.
const repeatedArrivalsKey = "arrivals"

// arrivalsSpec returns the settings of the arrivals topic. Its retention must outlast the source records whose arrival
// times it holds.
func (l *Log) arrivalsSpec(ctx context.Context) (client.TopicSpec, error) {
	spec := TrimmedSpec(l.plan.ArrivalsTopic(), 1)
	var longest time.Duration
	for _, f := range l.plan.Sources {
		if !l.plan.RecordsArrivals(f.Head) {
			continue
		}
		life, limited, err := l.recordLife(ctx, f.Head)
		if err != nil || !limited {
			return spec, err
		}
		longest = max(longest, life)
	}
	spec.Tuning["retention.ms"] = milliseconds(longest + 24*time.Hour)
	return spec, nil
}

// recordLife returns how long a source's topic can keep a record. Retention deletes only whole segments.
func (l *Log) recordLife(ctx context.Context, source *dsl.Node) (life time.Duration, limited bool, err error) {
	if plan.HasIntake(source) {
		return source.Source.Intake.Keep, true, nil
	}
	configs, err := l.client.TopicConfigs(ctx, connector.LogTopic(source.Source))
	if errors.Is(err, client.ErrNotAuthorized) || errors.Is(err, kerr.UnknownTopicOrPartition) {
		return 0, false, nil
	} else if err != nil || !client.Expires(configs) {
		return 0, false, err
	}
	const century = 100 * 365 * 24 * time.Hour
	for _, name := range []string{"retention.ms", segmentAgeConfig} {
		ms, err := strconv.ParseInt(configs[name], 10, 64)
		if err != nil || ms < 0 || ms > century.Milliseconds() {
			return 0, false, nil
		}
		life += time.Duration(ms) * time.Millisecond
	}
	return life, true, nil
}

// checkArrivalsRetention lengthens the retention of an arrivals topic whose sources now keep their records for longer.
// Without the right to do so, it logs the command.
func (l *Log) checkArrivalsRetention(ctx context.Context) {
	if !l.plan.HasArrivalsTopic() || l.readOnly {
		return
	}
	spec, err := l.arrivalsSpec(ctx)
	if err != nil {
		return
	}
	configs, err := l.client.TopicConfigs(ctx, spec.Name)
	wanted := spec.Tuning["retention.ms"]
	if err != nil || newtopic.MoreGenerous(configs["retention.ms"], wanted) == configs["retention.ms"] {
		return
	}
	if err := l.setTopicConfig(ctx, spec.Name, "retention.ms", wanted); err != nil && l.seen.add(spec.Name) {
		l.logger.Warn(fmt.Sprintf("the times of arrival expire before their records, which a rebuild then cannot repeat: run `millrace config set topic/%s retention.ms=%s`", spec.Name, wanted), "error", err)
	}
}

func arrivalsKey(tp client.TopicPartition, topicID string) string { return tp.String() + " " + topicID }

// AddArrivals records the arrival times of the records that the epoch has read from a split. It must follow AddSplit. It
// does nothing if read is nil.
func (o *Outcome) AddArrivals(source *dsl.Node, split string, read *arrivals.Span) error {
	if read == nil {
		return nil
	}
	c, k := o.last, SplitKey{source.Name, split}
	was, _ := c.Positions.splits[k].Offset()
	position, _ := o.position(k).Offset()
	tp := c.Topics.splits[k]
	for value := range read.Between(was, position, o.position(k).WatermarkOrMin()).Encode() {
		if err := o.w.Append(c.plan.ArrivalsTopic(), 0, o.began.UnixMilli(), []byte(arrivalsKey(tp, c.Topics.id(tp.Topic))), value); err != nil {
			return err
		}
	}
	return nil
}

// Arrivals holds the recorded arrival times of each partition.
type Arrivals map[client.TopicPartition]*arrivals.Journal

// ReadArrivals reads the arrivals topic, and returns a journal for each of the given partitions. A journal can be empty.
func (l *Log) ReadArrivals(ctx context.Context, last *Epoch, partitions []client.TopicPartition) (Arrivals, error) {
	all, byKey := Arrivals{}, map[string]*arrivals.Journal{}
	for _, tp := range partitions {
		all[tp] = new(arrivals.Journal)
		byKey[arrivalsKey(tp, last.Topics.id(tp.Topic))] = all[tp]
	}
	topic := l.plan.ArrivalsTopic()
	if _, err := l.Partitions(ctx, topic); errors.Is(err, client.ErrUnknownTopic) {
		return all, nil
	}
	err := l.ReadWithOffsets(ctx, topic, []int64{0}, func(_ int32, offset int64, key, value []byte) error {
		if journal := byKey[string(key)]; journal != nil {
			if err := journal.Apply(value); err != nil {
				return fmt.Errorf("offset %d: %w", offset, err)
			}
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read the times of arrival in topic %s: %w", topic, err)
	}
	return all, nil
}

// RepeatArrivals makes the next epoch record that the workers must reuse the arrival times in these journals. It replaces
// what an earlier rewind has asked for.
func (rw *Rewinds) RepeatArrivals(journals Arrivals) {
	if len(journals) == 0 {
		rw.side.set(repeatedArrivalsKey, nil)
		return
	}
	ends := map[string]int64{}
	for tp, journal := range journals {
		ends[tp.String()] = journal.Last().End
	}
	rw.side.set(repeatedArrivalsKey, ends)
}

// RepeatedArrivals returns, by split, the arrival times that a source must reuse because a rewind makes it read the
// records again.
func (l *Log) RepeatedArrivals(ctx context.Context, last *Epoch, source *dsl.Node, splits []connectors.Split) (map[string]*arrivals.Journal, error) {
	var ends map[string]int64
	if !l.plan.RecordsArrivals(source) || !last.side.read(repeatedArrivalsKey, &ends) {
		return nil, nil
	}
	var behind []client.TopicPartition
	for _, s := range splits {
		tp := last.Topics.splits[SplitKey{source.Name, s.ID}]
		if offset, known := last.Positions.At(source, s.ID).Offset(); known && offset < ends[tp.String()] {
			behind = append(behind, tp)
		}
	}
	if behind == nil {
		return nil, nil
	}
	journals, err := l.ReadArrivals(ctx, last, behind)
	if err != nil {
		return nil, err
	}
	bySplit := map[string]*arrivals.Journal{}
	for _, s := range splits {
		journal := journals[last.Topics.splits[SplitKey{source.Name, s.ID}]]
		if journal == nil {
			continue
		}
		if offset, _ := last.Positions.At(source, s.ID).Offset(); !journal.Covers(offset, offset+1) {
			l.logger.Warn("records that a rewind reads again get a new time of arrival, because their times have been deleted since",
				"source", source.Name, "partition", s.ID, "topic", l.plan.ArrivalsTopic())
			continue
		}
		bySplit[s.ID] = journal
	}
	return bySplit, nil
}
