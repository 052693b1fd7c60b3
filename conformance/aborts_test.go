package conformance

import (
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
)

var isolations = []string{"default", "read_uncommitted", "read_committed"}

// After a killed worker, kafka-go read a pipeline's results from offset 1 again, without end, and kafkajs stopped in front of the abort.
func TestClientsFollowThroughAborts(t *testing.T) {
	for name, follow := range map[string]follower{
		"franz-go": (*history).followFranz, "sarama": (*history).followSarama, "kafka-go": (*history).followKafkaGo,
		"kafkajs": (*history).followKafkajs, "platformatic": (*history).followPlatformatic, "streams": (*history).followStreams,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := &history{Node: rig.StartNode(t)}
			topic := h.WriteAborts(t, "history")
			for _, isolation := range isolations {
				before, read := len(topic.Rows), 0
				for row := range follow(h, t, isolation) {
					if row != topic.Rows[read] {
						t.Fatalf("%s: row %d is %.40q, want %q", isolation, read, row, topic.Rows[read])
					}
					if read++; read > before {
						break
					} else if read == before {
						topic.CommitEnd() // one more row shows that the client gets past the end
					}
				}
				topic.WriteEnd()
			}
		})
	}
}

// These clients stop at the end that the node names, so they must reach it. Spark failed on an end that Fetch did not serve.
func TestClientsReadToTheEndThroughAborts(t *testing.T) {
	h := &history{Node: rig.StartNode(t)}
	topic := h.WriteAborts(t, "history")
	for name, read := range map[string]func(*testing.T, string, int64) string{"java": h.java, "librdkafka": h.librdkafka, "kcat": h.kcat} {
		t.Run(name, func(t *testing.T) {
			for _, isolation := range isolations {
				if got := strings.Split(strings.TrimSpace(read(t, isolation, 1)), "\n"); !slices.Equal(got, topic.Rows) {
					t.Errorf("%s:\n got %.40q\nwant %q", isolation, got, topic.Rows)
				}
			}
		})
	}
}
