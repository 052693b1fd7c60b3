package console_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/console/internal/consoletest"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logview"
	"github.com/millrace/millrace/internal/storage/dirstore"
	"github.com/millrace/millrace/internal/vfs"
)

func TestTieredTopic(t *testing.T) {
	dir := t.TempDir()
	f := start(t, consoletest.Options{Authorize: true, Tier: dirstore.New(vfs.OS(), dir)})
	const partitions = 7
	f.Until("the tier is ready", func() bool {
		return f.client.CreateTopics(t.Context(), client.TopicSpec{Name: "clicks", Partitions: partitions,
			Configs: map[string]string{"remote.storage.enable": "true", "retention.ms": "-1", "local.retention.ms": "1"}}) == nil
	})
	for p := range int32(partitions) {
		f.must(f.producer.Append("clicks", p, 1, nil, []byte("click")))
	}
	f.must(f.producer.Flush(t.Context()))
	f.Until("all records are evicted", func() bool {
		var l lists
		f.Get("/v1/partitions", &l)
		return !slices.ContainsFunc(l.Partitions, func(p logview.Partition) bool {
			return p.Topic == "clicks" && (p.Tier == nil || p.Tier.LocalStart == 0)
		})
	})
	var l lists
	f.Get("/v1/topics", &l)
	for _, listed := range l.Topics {
		if tiered := listed.TieredBytes != nil && *listed.TieredBytes > 0; tiered != (listed.Name == "clicks") {
			t.Errorf("tiered bytes: %+v", listed)
		}
	}
	if _, body := f.Send("GET", "/v1/topics/clicks", nil); strings.Contains(string(body), "committed_records") {
		t.Errorf("the page has downloaded records to count them: %s", body)
	}

	objects, err := filepath.Glob(filepath.Join(dir, "*", "*-*", "*", "*"))
	f.must(err)
	for _, name := range objects {
		f.must(os.Remove(name))
	}
	fetcher := f.client.NewFetcher(client.FetcherOptions{})
	defer fetcher.Close()
	for p := range int32(partitions) {
		fetcher.Open(client.TopicPartition{Topic: "clicks", Partition: p}, 0)
	}
	f.Until("five losses are listed, and the others counted", func() bool {
		p := healthOf(f.Server).Problems
		return len(p) == 6 && p[0].Kind == "tier_fault" && strings.Contains(p[0].Cause, "topic trim clicks:0") && strings.HasPrefix(p[5].Cause, "2 partitions have")
	})
	f.must(f.Node.Ready())

	anna := f.As("anna")
	f.allowAnna(describe, kmsg.ACLResourceTypeCluster, "kafka-cluster")
	if p := healthOf(anna).Problems; len(p) != 1 || !strings.HasPrefix(p[0].Cause, "7 partitions have") {
		t.Errorf("without DESCRIBE on the topic: %+v", p)
	}
	f.allowAnna(describe, topic, "clicks")
	f.equal("6", len(healthOf(anna).Problems))
}
