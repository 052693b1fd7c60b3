package committed

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/kafka/topicname"
)

// Topics knows which topics the pipeline uses, and which of its splits are partitions.
//
// A recreated topic has the same name, but committed offsets and state do not match its records. So every epoch records
// the IDs of its topics, and the pipeline stops if an ID changes. The exceptions are in recovery_recreated_topics.go and
// recovery_restored_topics.go.
//
//  1. A partition is in splits only after its topic's ID has been checked.
//  2. A frozen topic is not checked, and no offset is committed for it.
//  3. A load forgets the topics that patterns have matched, so the sources must list them again.
type Topics struct {
	plan        *plan.Plan
	names       *Names
	loaded      *Record
	number      *atomic.Uint64
	side        *sideStore
	distributed func() bool

	splits    map[SplitKey]client.TopicPartition // the splits that are partitions
	ids       map[string]string                  // in hex, by topic name
	selected  []string                           // the sorted topics that exist and that the sources read
	written   []string                           // the topics that any version's sinks have written, which no pattern may match
	unstarted []*dsl.Node                        // the sources of several topics that no epoch has had yet
	unused    []string                           // the internal topics of removed nodes, which are deleted with the pipeline

	restored       map[string]string // by topic restored from a backup: a description of the records that it lacks, or ""
	frozen         []string          // restored or deleted topics that the shards must not read until their next cut
	beforeAdoption *Record           // the loaded record as it was committed; nil unless the recovery scan has changed its topics
}

func (ts *Topics) load(log *Recorded) {
	ts.restored = log.restored
	ts.frozen = log.frozen
	ts.beforeAdoption = log.beforeAdoption
	ts.loadUnused(&log.Epoch)
	ts.loadPatterns(log)
	ts.loadUnstarted(log)
}

// AddSplits remembers which of a source's splits are partitions of a topic. It fails if such a topic was recreated,
// or with ErrTopicsChanged.
func (ts *Topics) AddSplits(source *dsl.Node, splits []connectors.Split) error {
	if err := ts.checkMatched(source, splits); err != nil {
		return err
	}
	topics := ts.plan.SourceTopics(source)
	for _, s := range splits {
		tp := logrange.OfSplit(topics, s.ID, s.Partition)
		if tp.Topic == "" {
			continue
		}
		if err := ts.checkID(tp.Topic, s.Incarnation); err != nil {
			return err
		}
		ts.splits[SplitKey{source.Name, s.ID}] = tp
	}
	return nil
}

// checkID compares a topic's ID with the recorded ID, and stores the ID for the next epoch.
func (ts *Topics) checkID(topic string, id [16]byte) error {
	if id == [16]byte{} {
		return nil // the cluster predates topic IDs
	}
	if slices.Contains(ts.frozen, topic) {
		return nil
	}
	now := hex.EncodeToString(id[:])
	if was := ts.ids[topic]; was != "" && was != now {
		return ts.recreatedError(topic, "was deleted and created again since epoch %d of pipeline %s, which used the old topic, or was copied from another cluster without its ID, which `millrace cluster import` keeps", ts.number.Load(), ts.plan.Graph.Name)
	}
	ts.ids[topic] = now
	return nil
}

// CheckSplitsTopic fails if the splits topic lacks epoch last, which an offset or the changelog
// refers to. Every epoch writes its record there before any of its effects are visible.
func (ts *Topics) CheckSplitsTopic(last uint64) error {
	if last <= ts.number.Load() {
		return nil
	}
	return ts.recreatedError(ts.plan.SplitsTopic(), "does not hold epoch %d of pipeline %s, which is committed: it was deleted or has lost records, and positions are lost with them", last, ts.plan.Graph.Name)
}

const restoreAdvice = "if it was deleted by mistake, bring it back from a backup instead (`millrace cluster restore --help`); "

// recreatedError returns a client.ErrTopicRecreated with advice.
func (ts *Topics) recreatedError(topic, format string, args ...any) error {
	advice := startOver(ts.plan)
	for _, f := range ts.plan.Sources {
		switch {
		case !ts.plan.SourceTopics(f.Head).Has(topic) || plan.HasIntake(f.Head):
		case adoptable(ts.plan, f.Head):
			advice = "to keep all state and results, and add all records of a new topic of that name, run with --accept-gap once it exists; " + restoreAdvice + advice
		default:
			advice = fmt.Sprintf("to keep all state and results, send the new records to a topic of another name, and point source %s at it; %s", f.Head.Name, restoreAdvice+advice)
		}
	}
	return fmt.Errorf("%w: topic %s %s; %s", client.ErrTopicRecreated, topic, fmt.Sprintf(format, args...), advice)
}

// startOver returns the advice for a pipeline that cannot continue.
func startOver(p *plan.Plan) string {
	return fmt.Sprintf("to start over, stop its workers, run `millrace pipeline delete %s`, remove the files and topics that have its results, and start them again; or keep what is left, and run it under another name", p.Graph.Name)
}

func (ts *Topics) id(topic string) string {
	return cmp.Or(ts.ids[topic], ts.loaded.TopicIDs[topic])
}

// Added returns the sources' topics in which the last epoch has no offsets.
func (ts *Topics) Added() (topics []string) {
	read := map[string]bool{}
	for partition := range ts.loaded.Offsets {
		topic, _ := topicname.CutPartition(partition)
		read[topic] = true
	}
	for _, f := range ts.plan.Sources {
		topics = append(topics, among(connector.LogTopics(f.Head.Source), ts.selected)...)
	}
	return slices.DeleteFunc(topics, func(topic string) bool { return read[topic] })
}

// loadUnused finds the outboxes, intakes and changelog that the pipeline has had, and that its present version lacks.
func (ts *Topics) loadUnused(last *Record) {
	had, has := slices.Clone(last.UnusedTopics), map[string]bool{}
	for as := range last.Outboxes {
		had = append(had, ts.plan.OutboxTopic(as))
	}
	for _, as := range last.Intakes {
		had = append(had, ts.plan.IntakeTopic(as))
	}
	for _, n := range ts.plan.Outboxes() {
		has[ts.plan.OutboxTopic(ts.names.Of(n))] = true
	}
	for _, as := range ts.names.intakeNames() {
		has[ts.plan.IntakeTopic(as)] = true
	}
	if len(last.Names.Owners(dsl.Operator))+len(last.Dropped) > 0 {
		had = append(had, ts.plan.ChangelogTopic())
	}
	has[ts.plan.ChangelogTopic()] = len(ts.plan.Stages) > 0
	slices.Sort(had)
	ts.unused = slices.DeleteFunc(slices.Compact(had), func(topic string) bool { return has[topic] })
}
