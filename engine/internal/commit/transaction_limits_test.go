package commit

import (
	"testing"
	"time"
)

func TestTransactionTimeoutFollowsTheEpoch(t *testing.T) {
	for epoch, want := range map[time.Duration]time.Duration{200 * time.Millisecond: 60_400 * time.Millisecond, time.Minute: 3 * time.Minute, time.Hour: 15 * time.Minute} {
		if got := newEpochLimits(epoch, 1<<20).timeout; got != want {
			t.Errorf("epochs of %v: a timeout of %v, want %v", epoch, got, want)
		}
	}
}

func TestEpochLimits(t *testing.T) {
	p := newEpochLimits(time.Second, 64<<20)
	p.timedOut(10<<20, time.Time{})
	if p.bytes != 5<<20 || p.timeout != 124*time.Second {
		t.Fatalf("after a timeout: %+v", p)
	}
	p.timedOut(0, time.Time{})
	if p.bytes != MinEpochBytes {
		t.Fatalf("after one in which nothing was written: %+v", p)
	}
	p.committed(epochCost{written: MinEpochBytes, commitBegan: time.Now().Add(-100 * time.Second)})
	if p.bytes != MinEpochBytes {
		t.Fatalf("after a slow commit: %+v", p)
	}
	for range 20 {
		p.committed(epochCost{written: MinEpochBytes, commitBegan: time.Now()})
	}
	if p.bytes != 64<<20 {
		t.Fatalf("after quick commits: %+v", p)
	}
}

// A backfill ran out of state memory although its open windows fitted: those that an epoch had closed
// stayed beside the new ones until the epoch's time was up.
func TestEpochTakesHalfOfTheFreeMemory(t *testing.T) {
	for name, used := range map[string][]int64{ // MiB of 100; the epoch is full at the last
		"from empty":                     {0, 30, 50, 51},
		"with open windows":              {60, 80, 81},
		"after the last epoch was freed": {90, 20, 60, 61},
		"after an overdraft":             {120, 125, 80, 91},
		"while overdrawn":                {120, 126, 127},
	} {
		var m EpochMemory
		for i, bytes := range used {
			if full := m.Full(bytes<<20, 100<<20); full != (i == len(used)-1) {
				t.Errorf("%s: full is %t at %d", name, full, bytes)
			}
		}
	}
}

func TestEpochsOfATinyBudgetAreWorthACommit(t *testing.T) {
	var m EpochMemory
	if m.Full(1000, 0) || m.Full(500_000, 0) || !m.Full(2<<20, 0) {
		t.Error("under a budget of 0 an epoch must end after a MiB, and not before")
	}
}

func TestShortestEpoch(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct{ epochMin, commit, want time.Duration }{
		{0, 0, ms}, {ms, ms / 10, ms}, {ms, 3 * ms, 3 * ms}, {50 * ms, 3 * ms, 50 * ms}, {50 * ms, 80 * ms, 80 * ms},
	} {
		var times commitTimes
		for _, took := range []time.Duration{c.commit, time.Second, c.commit} { // one slow commit changes nothing
			times.add(took)
		}
		if got := times.shortestEpoch(c.epochMin); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}
