package client

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

var zstdTopic = TopicSpec{Name: "out", Configs: map[string]string{"compression.type": "zstd"}}

// nextCodec writes a batch to out/0, and returns the codec that it is stored with.
func nextCodec(t *testing.T, p *Producer) record.Codec {
	t.Helper()
	ctx, tp := testwait.Context(t), TopicPartition{"out", 0}
	if err := errors.Join(p.Append("out", 0, 0, nil, make([]byte, 1000)), p.Flush(ctx)); err != nil {
		t.Fatal(err)
	}
	f := p.a.c.NewFetcher(FetcherOptions{})
	defer f.Close()
	got, err := f.Open(tp, p.Written(tp)-1).Next(ctx)
	if err != nil {
		t.Fatal(err)
	}
	h, err := record.ParseHeader(got.Batches[0])
	if err != nil {
		t.Fatal(err)
	}
	return h.Codec()
}

func TestTheTopicsCodecIsTheDefault(t *testing.T) {
	t.Parallel()
	cluster := sessionWith(t, zstdTopic)
	for _, test := range []struct {
		cluster Cluster
		option  string
		want    record.Codec
	}{
		{cluster, "", record.Zstd},
		{cluster, "none", record.None},
		{cluster, "lz4", record.LZ4},
		{blind{Cluster: cluster}, "", record.None},
	} {
		p := newTestClient(test.cluster).NewProducer(ProducerOptions{Compression: test.option})
		defer p.Close()
		if got := nextCodec(t, p); got != test.want {
			t.Errorf("%T with %q: %v, want %v", test.cluster, test.option, got, test.want)
		}
	}
}

func TestAChangedCodecIsFollowed(t *testing.T) {
	t.Parallel()
	cluster := sessionWith(t, TopicSpec{Name: "out"})
	p := newTestClient(cluster).NewProducer(ProducerOptions{})
	defer p.Close()
	if got := nextCodec(t, p); got != record.None {
		t.Fatalf("the default is %v", got)
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "out",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "compression.type", Value: new("snappy")}},
	}}
	if _, err := req.RequestWith(testwait.Context(t), cluster); err != nil {
		t.Fatal(err)
	}
	testwait.Until(t, "a batch in snappy", func() bool {
		p.a.mu.Lock()
		p.a.queuesOf("out").limits.renewedAt = time.Now().Add(-metadataAge)
		p.a.mu.Unlock()
		return nextCodec(t, p) == record.Snappy
	})
}

func TestOnlyTheCallersCodecLowersUnacknowledged(t *testing.T) {
	t.Parallel()
	stalled := intercepted{sessionWith(t, zstdTopic), func(ctx context.Context, send func()) {
		<-ctx.Done()
		send()
	}}
	for compression, lowers := range map[string]bool{"": false, "zstd": true} {
		p := newTestClient(stalled).NewProducer(ProducerOptions{BatchBytes: 1000, Compression: compression})
		err := p.Append("out", 0, 0, nil, make([]byte, 50_000))
		if n := p.Unacknowledged(); err != nil || n == 0 || (n < 50_000) != lowers {
			t.Errorf("with compression %q, %d bytes are counted: %v", compression, n, err)
		}
		p.Close()
	}
}
