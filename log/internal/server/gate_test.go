package server

import (
	"testing"
	"testing/synctest"
)

func TestGate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g gate
		if !g.enter() {
			t.Fatal("a new gate is closed")
		}
		done := false
		go func() {
			g.closeAndWait()
			done = true
		}()
		synctest.Wait()
		if done || g.enter() {
			t.Fatal("a closed gate must reject entries and wait until it is empty")
		}
		g.leave()
		synctest.Wait()
		if !done {
			t.Fatal("still waiting for an empty gate")
		}
		g.closeAndWait()
	})
}
