package pipelines

import (
	"testing"

	"github.com/millrace/millrace/conformance/kafka"
	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/testkit/producertest"
)

// All tests share one cluster, since its start costs more than most of them. Offsets are forgotten after a
// minute instead of a week, so that the test of a long silence is short.
func TestOnApacheKafka(t *testing.T) {
	k := kafka.Start(t, kafka.Options{Brokers: 3, Configs: map[string]string{
		"offsets.retention.minutes":           "1",
		"offsets.retention.check.interval.ms": "1000",
	}})
	// The silence and the mishaps continue beside all other tests; they are looked at last.
	silence := beginSilence(t, k)
	mishapsOnKafka, mishapsOnOurLog := beginMishaps(t, k.Brokers()), beginMishaps(t, rig.StartNode(t, "--registry-listen", "none").Brokers)
	for _, test := range []struct {
		name string
		run  func(*testing.T, *kafka.Cluster)
	}{
		{"Examples", examples},
		{"AddedPartition", addedPartition},
		{"RecreatedTopic", recreatedTopic},
		{"RefusedRows", refusedRows},
		{"Producer", func(t *testing.T, k *kafka.Cluster) { producertest.Run(t, k.Plain) }},
		{"ReplayedLetters", replayedLetters},
		{"RightsOfAUser", rightsOfAUser},
		{"ACLsOfTheGuide", aclsOfTheGuide},
		{"Standbys", standbys},
		{"Statuses", statuses},
		{"Outbox", outbox},
		{"Queries", queries},
		{"Rewound", rewound},
		{"RewoundWithReaders", rewoundWithReaders},
		{"BehindAnotherPipeline", behindAnotherPipeline},
		{"BadDeploy", badDeploy},
		{"EditedAfterATrim", editedAfterATrim},
		{"KilledProcesses", killedProcesses},
	} {
		t.Run(test.name, func(t *testing.T) { test.run(t, k) })
	}
	t.Run("Mishaps", mishapsOnKafka)
	t.Run("MishapsOnTheBuiltInLog", mishapsOnOurLog)
	t.Run("LongSilence", silence.end)
}
