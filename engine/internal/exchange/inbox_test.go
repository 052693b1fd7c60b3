package exchange

import (
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

func rowsOf(bytes int) Message {
	return Message{Kind: RowsKind, Rows: &Rows{bytes: bytes}}
}

// TestInboxesShareABudget: a source of 400 partitions has 400 senders for every task.
// Each could once have 4 MiB wait in each inbox, which took 700 MB.
func TestInboxesShareABudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const senders, tasks, rounds, size = 400, 3, 5, 1000
		shared := &Budget{Limit: 50 * size}
		var inboxes []*Inbox
		for range tasks {
			inboxes = append(inboxes, newInbox(senders, shared))
		}
		for s := range senders {
			go func() {
				for i := range rounds * tasks {
					if err := inboxes[(s+i)%tasks].put(s, rowsOf(size)); err != nil {
						t.Error(err)
					}
				}
			}()
		}
		for turn := range senders * rounds * tasks {
			synctest.Wait()
			if used := shared.Used.Load(); used > shared.Limit+tasks*size {
				t.Fatalf("%d bytes wait, the budget is %d", used, shared.Limit)
			}
			i := turn % tasks
			for k := 0; inboxes[i].available == 0; k++ {
				if k == tasks {
					t.Fatalf("after %d messages no task has work, and the senders wait", turn)
				}
				i = (i + 1) % tasks
			}
			if _, _, _, err := inboxes[i].Take(); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// TestBlockedSendersDoNotStarveOthers: a sender whose barrier was taken continues with the next
// epoch, and its rows may use up the budget. The others must still reach their barriers.
func TestBlockedSendersDoNotStarveOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in := newInbox(2, &Budget{Limit: 10})
		put := func(sender int, messages ...Message) {
			for _, m := range messages {
				if err := in.put(sender, m); err != nil {
					t.Error(err)
				}
			}
		}
		barrier := Message{Kind: BarrierKind}
		go put(0, barrier, rowsOf(10), rowsOf(10), barrier)
		take := func(wantSender int, wantAligned bool) {
			t.Helper()
			synctest.Wait()
			sender, _, aligned, err := in.Take()
			if sender != wantSender || aligned != wantAligned || err != nil {
				t.Fatalf("took from %d, aligned %v, %v", sender, aligned, err)
			}
		}
		take(0, false)
		go put(1, rowsOf(10), rowsOf(10), barrier, barrier)
		take(1, false)
		take(1, false)
		take(1, true)
		in.Release()
		take(0, false)
		take(1, false)
		take(0, false)
		take(0, true)
	})
}

// TestExchangesNeverLock runs epochs through two stages whose tasks are all slower than
// their senders, with next to no budget. A deadlock ends the test.
func TestExchangesNeverLock(t *testing.T) {
	rng := rand.New(rand.NewPCG(7, 7))
	for range 50 {
		senders, tasks, limit, seed := 1+rng.IntN(5), 1+rng.IntN(3), 1+rng.Int64N(40), rng.Uint64()
		synctest.Test(t, func(t *testing.T) { runExchanges(t, senders, tasks, limit, seed) })
	}
}

func runExchanges(t *testing.T, senders, tasks int, limit int64, seed uint64) {
	const epochs = 5
	shared := &Budget{Limit: limit}
	stages := [2][]*Inbox{}
	for range tasks {
		stages[0] = append(stages[0], newInbox(senders, shared))
		stages[1] = append(stages[1], newInbox(tasks, shared))
	}
	var decided [epochs]sync.WaitGroup // every epoch's: all tasks have aligned it
	for e := range decided {
		decided[e].Add(2 * tasks)
	}
	var all sync.WaitGroup
	send := func(rng *rand.Rand, from int, to []*Inbox) {
		if err := to[rng.IntN(len(to))].put(from, rowsOf(1+rng.IntN(20))); err != nil {
			t.Error(err)
		}
	}
	barrier := func(from int, to []*Inbox) {
		for _, in := range to {
			if err := in.put(from, Message{Kind: BarrierKind}); err != nil {
				t.Error(err)
			}
		}
	}
	for s := range senders {
		all.Go(func() {
			rng := rand.New(rand.NewPCG(seed, uint64(s)))
			for range epochs {
				for range rng.IntN(30) {
					send(rng, s, stages[0])
				}
				barrier(s, stages[0])
			}
		})
	}
	for level, inboxes := range stages {
		for i, in := range inboxes {
			all.Go(func() {
				rng := rand.New(rand.NewPCG(seed, uint64(100+10*level+i)))
				for e := 0; e < epochs; {
					_, m, aligned, err := in.Take()
					switch {
					case err != nil:
						t.Error(err)
						return
					case m.Kind == RowsKind && level == 0:
						send(rng, i, stages[1])
					case aligned:
						if level == 0 {
							barrier(i, stages[1])
						}
						decided[e].Done()
						decided[e].Wait()
						in.Release()
						e++
					}
				}
			})
		}
	}
	all.Wait()
	if used := shared.Used.Load(); used != 0 {
		t.Errorf("%d bytes are still counted", used)
	}
}

// TestSendersTakeTurns compares the inbox's choice with a visit to each sender in turn.
func TestSendersTakeTurns(t *testing.T) {
	for seed := range testseed.Range(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		n := 1 + random.IntN(200)
		in := newInbox(n, &Budget{Limit: Unbounded})
		for range 2000 {
			switch step := random.IntN(100); {
			case step == 0:
				in.Release()
			case step < 45:
				kind := []Kind{WatermarkKind, WatermarkKind, BarrierKind}[step%3]
				if err := in.put(random.IntN(n), Message{Kind: kind}); err != nil {
					t.Fatal(err)
				}
			default:
				first, want := random.IntN(n), -1
				for k := n - 1; k >= 0; k-- {
					if q := &in.senders[(first+k)%n]; !q.blocked && q.head < len(q.queue) {
						want = (first + k) % n
					}
				}
				if got, _, _, ok := in.Poll(first); ok != (want >= 0) || ok && got != want {
					t.Fatalf("seed %d: took from %d (%v), want %d", seed, got, ok, want)
				}
			}
		}
	}
}
