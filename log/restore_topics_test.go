package log

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/log/internal/meta"
)

// One damaged object of an unimportant topic kept all others from being restored.
func TestRestoreLeavesOutADamagedTopic(t *testing.T) {
	for _, content := range [][]byte{nil, []byte("damaged")} {
		onTierNode(t, "", func(n *tierNode) {
			n.write(2)
			n.takeBackup()
			topic := n.meta.Image().TopicByName("a").ID
			n.loseDisk()
			n.store.set(n.lastKey(fmt.Sprintf("/backup/%x/", topic[:])), content)
			n.mentions(n.restore(RestoreOptions{}), "--topic '!a'")
			n.must(n.restore(RestoreOptions{Topics: []string{"!a", "!__consumer_offsets"}, Confirm: func(p RestorePlan) error {
				n.equal("warnings", p.Warnings, "[__consumer_offsets starts empty, so all groups lose their offsets topic a is left out, and is lost once the present backups expire]")
				return nil
			}}))
			report, err := verify(n.t.Context(), n.disk, "data", nil)
			n.must(err)
			n.equal("findings", report.Findings, "[]")
		})
	}
}

func TestRestoreNamesTheLastBackupOfADeletedTopic(t *testing.T) {
	onTierNode(t, "", func(n *tierNode) {
		n.takeBackup()
		last := n.takeBackup().Time()
		_, err := n.meta.DeleteTopics(n.t.Context(), meta.DeleteTopics{Topics: []meta.TopicRef{{Name: "a"}}})
		n.must(err)
		n.takeBackup()
		n.loseDisk()
		n.mentions(n.restore(RestoreOptions{Topics: []string{"["}}), "write a name")
		n.mentions(n.restore(RestoreOptions{Topics: []string{"typo"}}), "no complete backup has")
		n.mentions(n.restore(RestoreOptions{Topics: []string{"a*"}}), "--at "+last.Format("2006-01-02T15:04:05.000Z"))
		n.must(n.restore(RestoreOptions{Topics: []string{"a*"}, At: last, Confirm: func(p RestorePlan) error {
			n.equal("topics", p.TopicNames, "[a]")
			return nil
		}}))
	})
}

// A backup that was taken during an import restored a topic that no client could see, without a word.
func TestRestoreNamesAnUnfinishedImport(t *testing.T) {
	onTierNode(t, "", func(n *tierNode) {
		source := clusterapi.ImportSource{Cluster: "other", Topic: [16]byte{1}}
		topic := meta.NewTopic{Name: "b", Partitions: 1, ReplicationFactor: 1, Configs: []meta.ConfigValue{{Key: clusterapi.ImportSourceKey, Value: source.String()}}}
		n.must(n.outcome(n.meta.CreateTopics(n.t.Context(), meta.CreateTopics{Topics: []meta.NewTopic{topic}})))
		n.takeBackup()
		n.loseDisk()
		n.must(n.restore(RestoreOptions{Confirm: func(p RestorePlan) error {
			n.mentions(fmt.Errorf("%v", p.Warnings), "topic b was being imported")
			return nil
		}}))
	})
}
