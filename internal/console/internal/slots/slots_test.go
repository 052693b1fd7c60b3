package slots

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
)

func TestUsersTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPool(1)
		var ran, refused string
		for _, user := range strings.Repeat("a", 1+MaxWaiting+1) + "bbc" {
			go func() {
				if p.Acquire(t.Context(), string(user)) == nil {
					ran += string(user)
				} else {
					refused += string(user)
				}
			}()
			synctest.Wait()
		}
		if ran != "a" || refused != "aaaa" {
			t.Errorf("ran %q, refused %q", ran, refused)
		}
		for range MaxWaiting + 1 {
			p.Release()
			synctest.Wait()
		}
		if want := "aabcab" + strings.Repeat("a", MaxWaiting-5); ran != want || p.free != 1 {
			t.Errorf("ran %q, want %q; %d slots are free", ran, want, p.free)
		}
	})
}

func TestLeavingLosesNoSlot(t *testing.T) {
	left, leave := context.WithCancel(t.Context())
	leave()
	for size := range 2 {
		p := NewPool(size)
		for range 100 { // a free slot and the end of the context compete
			if p.Acquire(left, "a") == nil {
				p.Release()
			}
		}
		if p.free != size || len(p.queues) > 0 {
			t.Errorf("%d of %d slots are free, and %d users wait", p.free, size, len(p.queues))
		}
	}
}
