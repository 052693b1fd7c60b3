package server

import (
	"context"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

func TestMemoryServesInOrderOfArrival(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemory(100, time.Second)
		first, err := m.reserve(t.Context(), 80)
		if err != nil {
			t.Fatal(err)
		}
		var order []string
		for _, w := range []struct {
			name string
			size int64
		}{{"large", 95}, {"small", 10}} {
			go func() {
				l, err := m.reserve(t.Context(), w.size)
				if err != nil {
					t.Error(err)
				}
				order = append(order, w.name)
				l.Release()
			}()
			synctest.Wait() // the next one queues behind
		}
		if len(order) != 0 {
			t.Fatalf("%v went ahead of a full budget", order)
		}
		first.Shrink(50) // 50 free: too little for the large one, and the small one waits its turn
		synctest.Wait()
		if len(order) != 0 {
			t.Fatalf("%v overtook the large one", order)
		}
		first.Release()
		synctest.Wait()
		if len(order) != 2 || order[0] != "large" || m.free != 100 {
			t.Fatalf("served %v, %d bytes free; want both and 100", order, m.free)
		}
	})
}

func TestMemoryAbandonedWaitLetsTheNextOneThrough(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemory(100, time.Second)
		held, _ := m.reserve(t.Context(), 80)
		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			if _, err := m.reserve(ctx, 90); err == nil {
				t.Error("a cancelled wait was granted")
			}
		}()
		synctest.Wait()
		served := false
		go func() {
			l, err := m.reserve(t.Context(), 15)
			served = err == nil
			l.Release()
		}()
		synctest.Wait()
		cancel()
		synctest.Wait()
		if !served {
			t.Fatal("the small one still waits behind an abandoned one")
		}
		held.Release()
		held.Release() // twice is harmless
		if m.free != 100 {
			t.Fatalf("%d bytes free, want 100", m.free)
		}
	})
}

func TestMemoryRefusesMoreThanThereIs(t *testing.T) {
	m := newMemory(100, time.Second)
	if _, err := m.reserve(t.Context(), 101); err == nil {
		t.Fatal("a reservation beyond the budget was accepted")
	}
}

// A reader gets less when memory is short, not nothing, and waits only when there is
// hardly any.
func TestMemoryReserveUpTo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemory(8<<20, time.Second)
		whole, err := m.ReserveUpTo(t.Context(), 6<<20)
		if err != nil || whole.size != 6<<20 {
			t.Fatalf("%d bytes, %v", whole.size, err)
		}
		less, err := m.ReserveUpTo(t.Context(), 6<<20)
		if err != nil || less.size != 3<<19 {
			t.Fatalf("with 2 MiB free: %d bytes, %v", less.size, err)
		}
		rest, _ := m.TryReserve(m.free, 0)
		waited := false
		go func() {
			l, err := m.ReserveUpTo(t.Context(), 6<<20)
			waited = err == nil && l.size == smallReservation
			l.Release()
		}()
		synctest.Wait()
		if waited {
			t.Fatal("got memory that is not there")
		}
		whole.Release()
		synctest.Wait()
		if !waited {
			t.Fatal("still waits")
		}
		less.Release()
		rest.Release()
		if m.free != 8<<20 {
			t.Fatalf("%d bytes are free at the end", m.free)
		}
	})
}

// TestMemoryFinishesWhatArrives: requests that are together much larger than the memory
// take it bit by bit, and all come to an end. None of a single client's is cut for it.
func TestMemoryFinishesWhatArrives(t *testing.T) {
	rng := seeded(t)
	for range testseed.Size(8, 50) {
		synctest.Test(t, func(t *testing.T) {
			m := newMemory(1000, 24*time.Hour)
			var ended atomic.Int64
			requests, clients := 1+rng.IntN(60), 1+4*rng.IntN(2)
			for range requests {
				size, chunk, pause := 1+rng.Int64N(1000), 20+rng.Int64N(200), time.Duration(rng.IntN(1000))*time.Millisecond
				ctx, cancel := context.WithCancel(t.Context())
				tr := m.start(client{host: strconv.Itoa(rng.IntN(clients))}, size, 0, size, func() {
					if cancel(); clients == 1 {
						t.Error("an honest client was cut")
					}
				})
				go func() {
					defer cancel()
					for moved := int64(0); moved < size && tr.reserve(ctx, min(chunk, size-moved)) == nil; {
						time.Sleep(pause)
						moved += min(chunk, size-moved)
						tr.progress(moved)
					}
					r := tr.finish()
					time.Sleep(pause) // it is handled
					r.Release()
					ended.Add(1)
				}()
			}
			time.Sleep(2 * time.Hour)
			synctest.Wait()
			if int(ended.Load()) != requests || m.free != m.capacity || m.remaining != 0 || len(m.transfers)+len(m.shares) != 0 {
				t.Errorf("%d of %d requests ended, %d bytes are free, %d unpaid", ended.Load(), requests, m.free, m.remaining)
			}
		})
	}
}

// TestMemoryEvictsOneAfterTheOther: while somebody waits, those that stand still are evicted,
// the one that has done so for longest first, and no more of them than needed.
func TestMemoryEvictsOneAfterTheOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemory(100, time.Second)
		var cut []int
		for i := range 4 {
			r, _ := m.TryReserve(25, 0)
			var tr *transfer
			tr = m.start(client{}, 25, 25, 0, func() {
				cut = append(cut, i)
				go func() { tr.finish(); r.Release() }()
			})
			time.Sleep(100 * time.Millisecond)
		}
		time.Sleep(time.Minute)
		if len(cut) != 0 {
			t.Errorf("%v were cut while nobody waited", cut)
		}
		r, err := m.reserve(t.Context(), 40)
		if err != nil || len(cut) != 2 || cut[0] != 0 || cut[1] != 1 {
			t.Errorf("%v were cut for somebody who wants as much as two have; %v", cut, err)
		}
		r.Release()
	})
}

// TestMemoryIsShared: fifty requests of one client arrive and take all memory. What
// the first of them return goes to another client, not to the rest.
func TestMemoryIsShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemory(1000, 24*time.Hour)
		var mu sync.Mutex
		var order []string // guarded by mu
		request := func(host string, size int64, pause time.Duration) {
			tr := m.start(client{host: host}, size, 0, size, func() { t.Error("cut") })
			for i := range int64(2) {
				if err := tr.reserve(t.Context(), size/2); err != nil {
					t.Error(err)
				}
				tr.progress(i*size/2 + 1)
				time.Sleep(pause)
			}
			mu.Lock()
			order = append(order, host)
			mu.Unlock()
			r := tr.finish()
			r.Release()
		}
		for i := range 50 {
			go request("flood", 100, time.Duration(10+i)*time.Millisecond)
		}
		time.Sleep(time.Millisecond)
		for range 3 {
			go request("other", 200, time.Microsecond)
		}
		time.Sleep(time.Hour)
		synctest.Wait()
		first := strings.Join(order[:min(15, len(order))], " ")
		if len(order) != 53 || strings.Count(first, "other") != 3 {
			t.Errorf("%d requests finished, the first ones of %s", len(order), first)
		}
		if len(m.shares) != 0 {
			t.Errorf("%v", m.shares)
		}
	})
}

// TestMemoryIsReclaimed: a client that has all memory and is slow loses as many requests as
// another one needs for its share.
func TestMemoryIsReclaimed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, cuts := newMemory(1000, time.Hour), 0
		for range 20 {
			ctx, cancel := context.WithCancel(t.Context())
			tr := m.start(client{host: "flood"}, 100, 0, 100, func() { cuts++; cancel() })
			go func() {
				for tr.reserve(ctx, 10) == nil && tr.held < 100 {
					tr.progress(tr.held - 1)
					sleep(10*time.Second, ctx.Done(), nil)
				}
				sleep(time.Minute, ctx.Done(), nil)
				r := tr.finish()
				r.Release()
			}()
		}
		time.Sleep(time.Minute) // until the flood has nearly all
		began := time.Now()
		tr := m.start(client{host: "other"}, 300, 0, 300, func() { t.Error("cut") })
		for range 3 {
			if err := tr.reserve(t.Context(), 100); err != nil {
				t.Error(err)
			}
		}
		r := tr.finish()
		r.Release()
		if took := time.Since(began); took >= gracePeriod || cuts == 0 || cuts > 10 {
			t.Errorf("it took %v and %d requests of the flood", took, cuts)
		}
		time.Sleep(time.Hour)
	})
}
