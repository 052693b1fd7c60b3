package client

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// While a broker waits for its store, it answers with neither records nor an error.
func TestUnreadableBetweenEmptyResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		read := func(wrap func(Cluster) Cluster, end int64) error {
			fetches := 0
			f := newTestClient(wrap(&scripted{fetch: func(context.Context, kmsg.FetchRequestTopicPartition) (a kmsg.FetchResponseTopicPartition) {
				if fetches++; fetches%10 == 0 {
					a.ErrorCode = kerr.KafkaStorageError.Code
				}
				a.HighWatermark, a.LastStableOffset = end, end
				return a
			}})).NewFetcher(FetcherOptions{})
			defer f.Close()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			for c := f.Open(TopicPartition{"clicks", 0}, 0); ; {
				if _, err := c.Next(ctx); err != nil {
					return err
				}
			}
		}
		if err := read(FailUnreadable, 1); !errors.Is(err, ErrUnreadable) {
			t.Errorf("with a record to read: %v", err)
		}
		if err := read(FailUnreadable, 0); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("at the end: %v", err)
		}
		if err := read(func(c Cluster) Cluster { return c }, 1); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("by default: %v", err)
		}
	})
}
