package server

import (
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// 300 connections of one address tried a thousand passwords a second.
func TestGuessesOfAnAddressAreSlowedDown(t *testing.T) {
	var g loginLimiter
	now := time.Unix(1_000_000, 0)
	tried := 0
	for end := now.Add(time.Minute); now.Before(end); now = now.Add(10 * time.Millisecond) {
		if g.wait("guesser", now) == 0 {
			g.failed("guesser", now)
			tried++
		}
	}
	if most := loginFailureBurst + 60*loginFailuresPerSecond + 1; tried > most || tried < most/2 {
		t.Errorf("%d guesses in a minute, %d are allowed", tried, most)
	}
	if wait := g.wait("honest", now); wait != 0 {
		t.Errorf("another address waits %v", wait)
	}
	for range 1000 { // all that were under way at once
		g.failed("guesser", now)
	}
	if wait := g.wait("guesser", now); wait != maxLoginDelay {
		t.Errorf("after a flood an address waits %v", wait)
	}
	if wait := g.wait("guesser", now.Add(2*time.Minute)); wait != 0 {
		t.Errorf("it is never forgiven: %v", wait)
	}
	for i := range maxTrackedSubnets + testseed.Size(100, maxTrackedSubnets) {
		g.failed(fmt.Sprint(i), now)
	}
	if len(g.clearAt) > maxTrackedSubnets {
		t.Errorf("%d addresses are remembered", len(g.clearAt))
	}
}
