package lifecycle

import (
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
)

// These events take something away that the pipeline needs. The model knows nothing of them, so
// the results must be right once the user has taken the way that the message names.

const (
	unnoticed      = "a loss passes in silence"
	changelogTopic = "p" + topicname.ChangelogSuffix
)

// emptyReference truncates the reference file of a source.
type emptyReference string

func (e emptyReference) String() string { return "the file of " + string(e) + " is emptied" }

func (e emptyReference) play(w *world) {
	s := w.pipeline.source(string(e))
	w.catchUp()
	s.replaceFile(w, nil)
	w.emptied = append(w.emptied, s)
	w.catchUp()
	if logged := w.warnings(); !strings.Contains(logged, "empty") || !strings.Contains(logged, s.path(w, 0)) {
		violated(unnoticed, "no warning names the empty file")
	}
}

func (w *world) refillReferenceFiles() {
	for _, s := range w.emptied {
		s.deliver(w, nil)
		w.behind = true
	}
	w.emptied = nil
}

// retentionGap adds a record to the topic of a source, and deletes it before it is read.
type retentionGap string

func (r retentionGap) String() string { return "retention deletes an unread record of " + string(r) }

func (r retentionGap) play(w *world) {
	w.shutDown()
	w.pipeline.source(string(r)).deliver(w, []record{{values: values{"k": "lost"}}})
	w.deleteRecords(client.TopicPartition{Topic: string(r)})
	_, planned := engine.PlanState(w.ctx, w.options())
	for _, err := range []error{planned, w.tryRun(w.here)} {
		if err == nil || !strings.Contains(err.Error(), "--accept-gap") {
			violated(unnoticed, "the plan or the run returned: %v", err)
		}
	}
	w.policy.AcceptGap = true
	w.catchUp()
	w.policy.AcceptGap = false
}

// changelogLoss deletes the records of one partition of the changelog.
type changelogLoss struct {
	partition int
	wipes     bool // the state directory is lost too
}

func (c changelogLoss) String() string {
	return fmt.Sprintf("partition %d of the changelog loses its records", c.partition)
}

func (c changelogLoss) play(w *world) {
	w.shutDown()
	lost := client.TopicPartition{Topic: changelogTopic, Partition: int32(c.partition)}
	if w.offsets(changelogTopic, client.HighWatermark)[lost] == 0 {
		return
	}
	if w.deleteRecords(lost); c.wipes {
		wipe{}.play(w)
	}
	// The worker's checkpoint may hold what is lost. Then a warning is enough.
	for round := 0; ; round++ {
		err := w.tryRun(w.here)
		refusal, refused := errors.AsType[*engine.StateLossError](err)
		switch {
		case err == nil && round == 0 && !strings.Contains(w.warnings(), "changelog"):
			violated(unnoticed, "the run continues without a warning")
		case err == nil:
			w.catchUp()
			w.policy = engine.StatePolicy{}
			return
		case !refused || round == remedyRounds:
			violated("a remedy does not work", "with %+v the run returned: %v", w.policy, err)
		}
		w.followRemedies(refusal.Lost)
	}
}

// shutDown leaves all input processed, and no worker.
func (w *world) shutDown() {
	wake{}.play(w)
	w.catchUp()
	w.stop()
}

// deleteRecords empties a partition, as retention does.
func (w *world) deleteRecords(p client.TopicPartition) { w.deleteBefore(p, -1) }

// deleteBefore trims a partition, whatever its topic's policy is.
func (w *world) deleteBefore(p client.TopicPartition, offset int64) {
	const policy = "cleanup.policy"
	defer w.configure(p.Topic, policy, must(w.client.TopicConfigs(w.ctx, p.Topic))[policy])
	w.configure(p.Topic, policy, "delete")
	req := &kmsg.DeleteRecordsRequest{TimeoutMillis: 1000, Topics: []kmsg.DeleteRecordsRequestTopic{
		{Topic: p.Topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: p.Partition, Offset: offset}}},
	}}
	check(kerr.ErrorForCode(must(req.RequestWith(w.ctx, w.client.Cluster())).Topics[0].Partitions[0].ErrorCode))
}

func (w *world) configure(topic, name, value string) {
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: &value}},
	}}}
	check(kerr.ErrorForCode(must(req.RequestWith(w.ctx, w.client.Cluster())).Resources[0].ErrorCode))
}
