package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/wait"
)

const (
	trafficPartitions = 24
	// pacedRate is the bytes that the paced consumer works off in a second.
	pacedRate = 10e6
)

// countedStore counts the bytes of the ranges that a store is asked for.
type countedStore struct {
	http.Handler
	downloaded atomic.Int64
}

func (s *countedStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var first, last int64
	if _, err := fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-%d", &first, &last); err == nil {
		s.downloaded.Add(last - first + 1)
	}
	s.Handler.ServeHTTP(w, r)
}

// traffic measures the bytes that the node downloads for slow readers of a topic four times its cache. The
// share consumer stops after a tenth, so what was loaded ahead of it counts as waste.
func (b *tiered) traffic(ctx context.Context) error {
	batches := max(b.rows/4/historyBatch/trafficPartitions, 1)
	events := batches * historyBatch * trafficPartitions
	eventBytes := float64(len(batch(historyBatch))) / historyBatch
	if err := b.shareFromStart(ctx, "workers"); err != nil {
		return err
	}
	for _, reader := range []struct {
		name   string
		events int
		rate   float64
		opts   []kgo.Opt
	}{
		{"a paced consumer", events, pacedRate, nil},
		{"a share consumer", events / 10, pacedRate / 5, []kgo.Opt{kgo.ShareGroup("workers"), kgo.ShareMaxRecords(8), kgo.ShareMaxRecordsStrict()}},
	} {
		t, err := b.newWideTopic(ctx, trafficPartitions, "retention.ms=-1", "remote.storage.enable=true", "local.retention.ms=3000")
		if err != nil {
			return err
		}
		if err := errors.Join(t.wire.repeat(t.produce(upTo(trafficPartitions), historyBatch), batches, 5), b.awaitEmptyDisk(ctx, t)); err != nil {
			return err
		}
		b.store.downloaded.Store(0)
		if err := t.workOff(ctx, reader.events, time.Duration(eventBytes/reader.rate*float64(time.Second)), reader.opts); err != nil {
			return err
		}
		b.note(float64(b.store.downloaded.Load())/eventBytes/float64(reader.events), "bytes downloaded over bytes read, by %s of %d partitions", reader.name, trafficPartitions)
	}
	return nil
}

func (b *tiered) shareFromStart(ctx context.Context, group string) error {
	cl, err := b.child.client()
	if err != nil {
		return err
	}
	defer cl.Close()
	resp, err := cl.Request(ctx, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}},
	}}})
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode)
}

// workOff consumes that many events, and takes a time for each.
func (t *target) workOff(ctx context.Context, events int, each time.Duration, opts []kgo.Opt) error {
	cl, err := t.client(append(opts, kgo.ConsumeTopics(t.topic))...)
	if err != nil {
		return err
	}
	defer cl.Close()
	for events > 0 && err == nil {
		fetches := cl.PollFetches(ctx)
		events -= fetches.NumRecords()
		err = errors.Join(fetches.Err(), wait.For(ctx, time.Duration(fetches.NumRecords())*each))
	}
	return err
}
