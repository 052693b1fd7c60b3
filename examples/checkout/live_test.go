package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testkit/testprogram"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// Whether a payment comes before a timer depends on the machine. So the tests expect paid orders where no timer
// fires, and the outcomes of timers for keys that have a single row.
const (
	never = "24h"
	soon  = "2s"
)

func TestReadmePaidOrders(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	s := newSite(t, never)
	want, _ := s.followReadme()
	if got := s.Consume("outcomes", len(want)); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := s.Consume("checkout-errors", 1); len(got) != 1 || !strings.Contains(got[0], "an order of -5 cents") {
		t.Errorf("the errors are %q", got)
	}
}

func TestReadmeTimers(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	s := newSite(t, soon)
	_, want := s.followReadme()
	for _, line := range want {
		testwait.Until(t, line, func() bool { return slices.Contains(s.Consume("outcomes", 0), line) })
	}
}

// followReadme runs the README's commands, and returns the outcomes that it shows.
func (s *site) followReadme() (paid, ofTimers []string) {
	parts := strings.Split(s.Read("README.md"), "```\n")
	s.Follow(parts[1])
	return slices.Sorted(strings.Lines(parts[3])), slices.Sorted(strings.Lines(parts[5]))
}

// An order's three rows are many steps apart, so every fault meets open orders.
func TestPaidOrdersAreExactThroughFaults(t *testing.T) {
	const apart = 50
	exactThroughFaults(t, never, func(n int) ([]*kgo.Record, string) {
		records := []*kgo.Record{paymentOf(n+2*apart, 400), orderOf(n+apart, 1000), paymentOf(n, 600+n)}
		if n < apart {
			records = append(records, orderOf(n, 1000))
		}
		if n < 2*apart {
			records = slices.Insert(records, 0, paymentOf(n, 400))
		}
		return records, outcomeOf(n, "paid", n)
	})
}

func TestTimersAreExactThroughFaults(t *testing.T) {
	exactThroughFaults(t, soon, func(n int) ([]*kgo.Record, string) {
		if n%2 == 0 {
			return []*kgo.Record{orderOf(n, 1000)}, outcomeOf(n, "cancelled", 0)
		}
		return []*kgo.Record{paymentOf(n, n)}, outcomeOf(n, "unknown", n)
	})
}

// traffic returns the records of step n, and the one outcome that they add.
type traffic func(n int) (records []*kgo.Record, outcome string)

// exactThroughFaults kills one of two workers, then both, and then replaces one after the other, all under steady input.
func exactThroughFaults(t *testing.T, within string, step traffic) {
	testseed.Slow(t)
	t.Parallel()
	s := newSite(t, within)
	s.Start("server --data log --sync os")
	s.Run("cluster wait --nodes 1 --max-wait 3m")
	s.Run("topic create orders -p 4")
	s.Run("topic create payments -p 3")
	steps, endInput := s.feed(step)
	worker := func(data string) testprogram.Process { return s.Start("run pipeline.yaml --data " + data) }
	catchUp := func(sharing ...testprogram.Process) {
		t.Helper()
		for _, p := range sharing {
			testwait.Until(t, "a worker to get a shard", func() bool { return strings.Contains(s.Read(p.LogFile), " of 2") })
		}
		s.Consume("outcomes", int(steps.Load())+20)
	}
	a, b := worker("a"), worker("b")
	catchUp(a, b)

	s.Kill(a)
	catchUp()
	a = worker("a")
	catchUp(a)

	s.Kill(a)
	s.Kill(b)
	a, b = worker("a"), worker("b")
	catchUp(a, b)

	s.Stop(a)
	a = worker("new-a")
	catchUp(a)
	s.Stop(b)
	b = worker("new-b")
	catchUp(b)

	endInput()
	surplus := map[string]int{}
	for n := range int(steps.Load()) {
		_, line := step(n)
		surplus[line]--
	}
	s.Consume("outcomes", len(surplus))
	s.Stop(a)
	s.Stop(b)
	for _, line := range s.Consume("outcomes", 0) {
		surplus[line]++
	}
	for line, n := range surplus {
		if n != 0 {
			t.Errorf("%+d of %s", n, line)
		}
	}
	if got := s.Consume("checkout-errors", 0); len(got) > 0 {
		t.Errorf("the errors are %q", got)
	}
}

// feed writes up to 100 steps a second, and counts them, until end is called.
func (s *site) feed(step traffic) (steps *atomic.Int64, end func()) {
	producer, err := kgo.NewClient(kgo.SeedBrokers(s.Address), kgo.ProducerLinger(0))
	s.Must(err)
	steps = new(atomic.Int64)
	ctx, cancel := context.WithCancel(s.Context())
	var feeding sync.WaitGroup
	feeding.Go(func() {
		for pace := time.Tick(10 * time.Millisecond); ctx.Err() == nil; <-pace {
			records, _ := step(int(steps.Load()))
			if err := producer.ProduceSync(s.Context(), records...).FirstErr(); err != nil {
				s.Error(err)
				return
			}
			steps.Add(1)
		}
	})
	s.Cleanup(feeding.Wait)
	s.Cleanup(producer.Close) // first, since a write can wait for a server that has ended
	return steps, func() {
		cancel()
		feeding.Wait()
	}
}

func orderOf(id, cents int) *kgo.Record {
	return &kgo.Record{Topic: "orders", Key: fmt.Append(nil, id), Value: fmt.Appendf(nil, `{"id":"%d","cents":%d}`, id, cents)}
}

func paymentOf(id, cents int) *kgo.Record {
	return &kgo.Record{Topic: "payments", Key: fmt.Append(nil, id), Value: fmt.Appendf(nil, `{"order":"%d","cents":%d}`, id, cents)}
}

func outcomeOf(id int, status string, refund int) string {
	return fmt.Sprintf(`{"id":"%d","status":%q,"refund":%d}`+"\n", id, status, refund)
}
