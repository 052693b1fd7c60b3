package eventtime

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/millrace/millrace/operators/columnar"
)

// TestOrdinaryRowsNeedNoJudgement gives the same rows to two splits. One judges each row, and the other passes runs of ordinary rows.
func TestOrdinaryRowsNeedNoJudgement(t *testing.T) {
	const now = 1e15
	steps := []int64{0, 1, 999, 1000, farAhead, farAhead + 1, doubtedJump, doubtedJump + 1, liveJump, strayJump, strayJump + 1, 100 * strayJump}
	passed, judged := 0, 0
	for seed := range uint64(2000) {
		random := rand.New(rand.NewPCG(seed, 0))
		step := func() int64 { return steps[random.IntN(len(steps))] }
		rarely := func() int64 { return step() * int64(random.IntN(8)/7) }
		settings := Settings{
			OutOfOrder: time.Duration(rarely()) * time.Microsecond, MaxAhead: time.Duration(step()*random.Int64N(2)) * time.Microsecond,
			Waits: random.IntN(2) == 0, Changes: random.IntN(8) == 0,
		}
		hasTimestamps, hasHeaders := random.IntN(3) > 0, random.IntN(4) == 0
		var times, timestamps []int64
		for at := now - step(); len(times) < 60; at += rarely() / 8 {
			times = append(times, at+rarely()-rarely())
			if hasTimestamps {
				timestamps = append(timestamps, []int64{at, now, times[len(times)-1], 0}[seed%4])
			}
		}
		judge := func(s *Split, i int) (before int64) {
			row := Row{EventTime: times[i], InStream: true, HasTimestamp: hasTimestamps, HasHeaders: hasHeaders}
			if hasTimestamps {
				row.Timestamp = timestamps[i]
			}
			following := func(int, time.Duration) (LaterRows, error) {
				return LaterRows{times[i+1:], timestamps[min(i+1, len(timestamps)):]}, nil
			}
			if cause, _ := s.CheckAhead(row, now, following); cause != nil {
				return columnar.MaxTime
			}
			reached, _ := s.Reach(row, now, following)
			rows := Rows{Reached: []int64{reached}, Before: []int64{0}}
			s.Observe(rows)
			return rows.Before[0]
		}
		slow := NewSplit(settings, Start{Watermark: columnar.MinTime}, time.UnixMicro(now))
		fast := slow.Scratch()
		before := make([]int64, len(times))
		for i := 0; i < len(times); {
			var rest []int64
			if hasTimestamps {
				rest = timestamps[i:]
			}
			end := i + fast.PassOrdinary(times[i:], rest, hasHeaders, now)
			passed += end - i
			if end > i {
				fast.Observe(Rows{Reached: times[i:end], Before: before[i:end]})
			} else {
				before[i] = judge(fast, i)
				end++
				judged++
			}
			for ; i < end; i++ {
				if want := judge(slow, i); before[i] != want {
					t.Fatalf("seed %d: the watermark before row %d is %d, want %d", seed, i, before[i], want)
				}
			}
			if fast.watermark != slow.watermark || fast.fast != slow.fast || fast.maxEvent != slow.maxEvent {
				t.Fatalf("seed %d: after %d rows the split is %+v, want %+v", seed, i, fast, slow)
			}
		}
	}
	if min(passed, judged) < (passed+judged)/4 {
		t.Errorf("%d rows were ordinary, and %d were not", passed, judged)
	}
}
