package fetchpace

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/wait"
)

const interval = 100 * time.Millisecond

// firstHeld gives an input up to 100 responses, a gap apart. It returns the round of the first fetch that is held.
func firstHeld(in *Input, gap time.Duration, caughtUp bool) *Round {
	for range 100 {
		time.Sleep(gap)
		if r := in.Next(true, caughtUp); r != nil {
			return r
		}
	}
	return nil
}

func TestOnlySteadyInputIsHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := &Input{Pacer: New(interval, wait.NewSignal())}
		if firstHeld(in, time.Millisecond, true) != nil {
			t.Error("a burst is held")
		}
		if firstHeld(in, interval, true) != nil {
			t.Error("another pipeline's commits are held")
		}
		if firstHeld(in, interval/10, false) != nil {
			t.Error("a backlog is held")
		}
		<-firstHeld(in, interval/10, true).Begun()
		if in.Next(false, true) != nil || in.Next(true, true) != nil {
			t.Error("fetches are held after a round without records")
		}
	})
}

func TestInputThatTurnsIntoBatchesIsReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := &Input{Pacer: New(interval, wait.NewSignal())}
		rounds := 0
		for r := firstHeld(in, interval/10, true); r != nil && rounds < 2*checkAfter; r = in.Next(true, true) {
			<-r.Begun()
			rounds++
		}
		if rounds < checkAfter || firstHeld(in, interval, true) != nil {
			t.Errorf("%d rounds, want about %d and then none", rounds, checkAfter)
		}
	})
}

func TestAnEpochWaitsForARound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ended := wait.NewSignal()
		p := New(interval, ended)
		r := p.join()
		if p.UnderWay() > 0 || p.FetchBy(time.Now().Add(2*interval)) {
			t.Error("the round has begun, or can be put off")
		}
		if !p.FetchBy(time.Now()) || p.UnderWay() == 0 {
			t.Error("the round is not under way on request")
		}
		<-r.Begun()
		r.Add()
		r.Done()
		if p.UnderWay() == 0 || len(ended) > 0 {
			t.Error("the round has ended before its reader")
		}
		r.Done()
		if p.UnderWay() > 0 || len(ended) == 0 {
			t.Error("the round has not ended")
		}

		<-p.join().Begun()
		time.Sleep(interval / 2)
		if p.UnderWay() > 0 {
			t.Error("a broker that hangs keeps the epoch open")
		}
	})
}

func TestRoundsArePutOffUntilAResultCanBeDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, began := New(interval, wait.NewSignal()), time.Now()
		if p.PutOff(began.Add(2500 * time.Millisecond)) {
			t.Error("a round is put off although no fetch is held")
		}
		for _, wantMs := range []int64{1000, 2000, 2400, 2500, 2600} {
			r := p.join()
			<-r.Begun()
			p.PutOff(began.Add(time.Hour)) // too early to tell
			r.Done()
			if got := time.Since(began).Milliseconds(); got != wantMs {
				t.Fatalf("a round began after %d ms, want %d", got, wantMs)
			}
		}
		p.join()
		if !p.PutOff(began.Add(time.Hour)) || p.PutOff(time.Time{}) {
			t.Error("a waiting round does not follow the time of the next result")
		}
		if !p.FetchBy(time.Now().Add(interval/2)) || p.PutOff(began.Add(time.Hour)) {
			t.Error("a round that was requested is put off")
		}
	})
}
