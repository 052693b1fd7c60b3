package log

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// MirrorMaker ignored a refused CreateTopics. Its producer then created the topic with one partition and a week's
// retention, and the server logged nothing.
func TestRefusedTopicIsNotAutoCreated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var warnings bytes.Buffer
		n := openNode(t, vfstest.NewMem(), func(o *Options) {
			o.Logger = slog.New(slog.NewTextHandler(&warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))
		})
		defer closeNode(t, n)
		s := n.Session(SessionOptions{})
		create := func(name, tiered string, validateOnly bool) {
			req := &kmsg.CreateTopicsRequest{TimeoutMillis: 10_000, ValidateOnly: validateOnly, Topics: []kmsg.CreateTopicsRequestTopic{{
				Topic: name, NumPartitions: 3, ReplicationFactor: 1, Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "remote.storage.enable", Value: &tiered}},
			}}}
			if _, err := req.RequestWith(t.Context(), s); err != nil {
				t.Fatal(err)
			}
		}
		wantPartitions := func(name string, want int) {
			t.Helper()
			req := &kmsg.MetadataRequest{AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}}
			if resp, err := req.RequestWith(t.Context(), s); err != nil || len(resp.Topics[0].Partitions) != want {
				t.Errorf("want %d partitions of %s: %+v, %v", want, name, resp, err)
			}
		}
		create("tried", "true", true)
		create("refused", "true", false)
		create("corrected", "true", false)
		create("corrected", "false", false)
		wantPartitions("tried", 1)
		wantPartitions("refused", 0)
		wantPartitions("corrected", 3)
		time.Sleep(6 * time.Minute)
		wantPartitions("refused", 1)
		synctest.Wait()
		if said := warnings.String(); !strings.Contains(said, "has no tier") || strings.Contains(said, "tried") {
			t.Errorf("the warnings are:\n%s", said)
		}
	})
}
