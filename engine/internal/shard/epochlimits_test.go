package shard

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
	p.timedOut(10 << 20)
	if p.bytes != 5<<20 || p.timeout != 124*time.Second {
		t.Fatalf("after a timeout: %+v", p)
	}
	p.timedOut(0)
	if p.bytes != epochBytesMin {
		t.Fatalf("after one in which nothing was written: %+v", p)
	}
	p.committed(epochBytesMin, 100*time.Second)
	if p.bytes != epochBytesMin {
		t.Fatalf("after a slow commit: %+v", p)
	}
	for range 20 {
		p.committed(epochBytesMin, time.Second)
	}
	if p.bytes != 64<<20 {
		t.Fatalf("after quick commits: %+v", p)
	}
}
