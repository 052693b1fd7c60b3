package recent

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// offer offers the numbers [from, to), each of the given size, and returns how many were built.
func offer(f *Writer[int], from, to, bytes int) (built int) {
	f.Offer(to-from, func(i int) (int, int) {
		built++
		return from + i, bytes
	})
	return built
}

func wantRead(t *testing.T, f *Writer[int], after uint64, skipped int64, items ...int) uint64 {
	t.Helper()
	got, gap, next := f.feed.Read(after)
	if !slices.Equal(got, items) || gap != skipped {
		t.Errorf("after %d: %v and %d skipped, want %v and %d", after, got, gap, items, skipped)
	}
	return next
}

func TestAFloodIsSampled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := NewFeed[int](Limit{Burst: 3, PerSecond: 2}, 2).NewWriter()
		if built := offer(f, 0, 100, 1) + offer(f, 100, 200, 1); built != 3 {
			t.Errorf("built %d items, want 3", built)
		}
		f.Commit()
		cursor := wantRead(t, f, 0, 197, 97, 98, 99)
		time.Sleep(2 * time.Second)
		offer(f, 200, 300, 1)
		f.Commit()
		cursor = wantRead(t, f, cursor, 98, 298, 299)
		wantRead(t, f, cursor, 0)
		wantRead(t, f, cursor+1000, 0)
		wantRead(t, f, 0, 297, 99, 298, 299)
	})
}

func TestAFeedIsCompleteAgainAfterAFlood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := NewFeed[int](Limit{Burst: 500, PerSecond: 100}, 10).NewWriter()
		tenSeconds := func(rate int) (built int) {
			for range 20 {
				time.Sleep(time.Second / 2)
				built += offer(f, 0, rate/2, 1)
			}
			return built
		}
		for _, c := range []struct{ offered, built int }{{100, 100}, {10_000, 10}, {50, 50}} {
			tenSeconds(c.offered) // to settle
			if got := tenSeconds(c.offered); got != 10*c.built {
				t.Errorf("at %d items a second, built %d in ten, want %d", c.offered, got, 10*c.built)
			}
		}
	})
}

func TestALargeItemCountsAsSeveral(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := NewFeed[int](Limit{Burst: 4, PerSecond: 1}, 1).NewWriter()
		for second := range 10 {
			offer(f, second, second+1, 10*unitBytes)
			time.Sleep(time.Second)
		}
		f.Commit()
		wantRead(t, f, 0, 9, 8) // the first item left a debt of seven seconds
	})
}

func TestARetryIsShownOnceAndWhole(t *testing.T) {
	f := NewFeed[int](Limit{Burst: 3}, 0).NewWriter()
	offer(f, 10, 13, 1)
	wantRead(t, f, 0, 0)
	f.Abort()
	offer(f, 0, 3, 1)
	f.Commit()
	wantRead(t, f, 0, 0, 0, 1, 2)
}

func TestWritersCommitOnTheirOwn(t *testing.T) {
	f := NewFeed[int](Limit{Burst: 10}, 0)
	first, second, third := f.NewWriter(), f.NewWriter(), f.NewWriter()
	for i, w := range []*Writer[int]{first, second, third} {
		w.Offer(2, func(j int) (int, int) { return 10*i + j, 1 })
	}
	third.Commit()
	second.Abort()
	_, _, cursor := f.Read(0)
	first.Commit()
	second.Commit()
	if items, skipped, next := f.Read(cursor); !slices.Equal(items, []int{0, 1}) || skipped != 0 || cursor != 2 || next != 4 {
		t.Errorf("after %d: %v, %d skipped, next %d", cursor, items, skipped, next)
	}
}
