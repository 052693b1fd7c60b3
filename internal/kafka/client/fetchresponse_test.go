package client

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/fetchpace"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/wait"
)

// endless answers each fetch with one record after a round trip. ahead is how many more the partition has.
func endless(roundTrip time.Duration, ahead int64, asked *atomic.Int32) *scripted {
	return &scripted{fetch: func(ctx context.Context, p kmsg.FetchRequestTopicPartition) kmsg.FetchResponseTopicPartition {
		asked.Store(p.PartitionMaxBytes)
		_ = wait.For(ctx, roundTrip)
		a := kmsg.NewFetchResponseTopicPartition()
		a.HighWatermark = p.FetchOffset + 1 + ahead
		a.LastStableOffset = a.HighWatermark
		a.RecordBatches = batchAt(p.FetchOffset, record.Plain(), "a")
		return a
	}}
}

func TestFetchesGrowOnlyDuringABacklog(t *testing.T) {
	for ahead, want := range map[int64]int32{0: 1 << 20, 1000: 8 << 20} {
		synctest.Test(t, func(t *testing.T) {
			var asked atomic.Int32
			f := newTestClient(endless(20*time.Millisecond, ahead, &asked)).NewFetcher(FetcherOptions{PartitionMaxBytes: 8 << 20})
			defer f.Close()
			cur := f.Open(TopicPartition{"t", 0}, 0)
			for range 10 {
				if _, err := cur.Next(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			if got := asked.Load(); got != want {
				t.Errorf("%d records behind, it asks for %d bytes, want %d", ahead, got, want)
			}
		})
	}
}

func TestFetchesGrowForAReaderOfAllPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var asked atomic.Int32
		f := newTestClient(endless(20*time.Millisecond, 1000, &asked)).NewFetcher(FetcherOptions{PartitionMaxBytes: 8 << 20})
		defer f.Close()
		f.Open(TopicPartition{"t", 0}, 0)
		for range 10 {
			if _, _, err := f.Next(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		if got := asked.Load(); got != 8<<20 {
			t.Errorf("it asks for %d bytes, want 8 MiB", got)
		}
	})
}

// A poll that ends without a result counts towards event_time.idle.
func TestPollOutlastsAHeldFetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pacer := fetchpace.New(100*time.Millisecond, wait.NewSignal())
		f := newTestClient(endless(5*time.Millisecond, 0, new(atomic.Int32))).NewFetcher(FetcherOptions{Pacer: pacer})
		defer f.Close()
		cur := f.Open(TopicPartition{"t", 0}, 0)
		if got, err := cur.Poll(t.Context(), time.Millisecond); got != nil || err != nil {
			t.Fatalf("before the first response: %v, %v", got, err)
		}
		for i := range 100 {
			if got, err := cur.Poll(t.Context(), 10*time.Millisecond); got == nil {
				t.Fatalf("poll %d has no result: %v", i, err)
			}
		}
		if _, ok := pacer.Holding(); !ok {
			t.Error("no fetch is held")
		}
	})
}

// Barriers restart a resting reader's poll every second. It must still notice a broker that hangs.
func TestARestingPollEndsOnceTheResponseIsOverdue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pacer := fetchpace.New(100*time.Millisecond, wait.NewSignal())
		pacer.SetResting(true)
		f := newTestClient(endless(time.Hour, 0, new(atomic.Int32))).NewFetcher(FetcherOptions{Pacer: pacer})
		defer f.Close()
		cur := f.Open(TopicPartition{"t", 0}, 0)
		if _, err := cur.Next(t.Context()); err != nil {
			t.Fatal(err)
		}
		for i, wantsEnd := range []bool{false, true, true} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			_, err := cur.Poll(ctx, 100*time.Millisecond)
			cancel()
			if ended := err == nil; ended != wantsEnd {
				t.Errorf("poll %d: %v", i, err)
			}
		}
	})
}

// The fetch loop follows headers whose checksum only the reader checks. No damage may make it skip a record.
func TestReaderFindsEveryFlippedBit(t *testing.T) {
	const atChecksum = 17
	for bit := 8 * atChecksum; bit < 8*len(batchAt(1, record.Plain(), "b")); bit++ {
		stored := [][]byte{batchAt(0, record.Plain(), "a"), batchAt(1, record.Plain(), "b"), batchAt(2, record.Plain(), "c")}
		stored[1][bit/8] ^= 1 << (bit % 8)
		s := &scripted{fetch: func(_ context.Context, p kmsg.FetchRequestTopicPartition) kmsg.FetchResponseTopicPartition {
			a := kmsg.NewFetchResponseTopicPartition()
			a.HighWatermark, a.LastStableOffset = 3, 3
			a.RecordBatches = slices.Concat(stored[min(p.FetchOffset, 3):]...)
			return a
		}}
		read, _, err := walk(t, s, 0, FetcherOptions{Isolation: ReadCommitted})
		if !slices.Equal(read, []string{"0:a"}) || !errors.Is(err, record.ErrCorrupt) || !strings.Contains(err.Error(), "t/0 at offset 1:") {
			t.Fatalf("bit %d: read %q, then %v", bit, read, err)
		}
	}
}

// A partition that a nearly full response omits need not have large batches.
func TestOnlyResponseWithRoomGrowsFetch(t *testing.T) {
	for received, want := range map[int]int32{1 << 20: 2 << 20, 6 << 20: 1 << 20} {
		c := &Cursor{f: &Fetcher{o: FetcherOptions{MaxBytes: 8 << 20, PartitionMaxBytes: 8 << 20, BufferBytes: 32 << 20}, maxShare: 1 << 20}}
		c.resize(&Fetched{}, &kmsg.FetchResponseTopicPartition{HighWatermark: 1}, received)
		if got := c.fetchBytes(); got != want {
			t.Errorf("after a response of %d bytes it asks for %d, want %d", received, got, want)
		}
	}
}
