package engine

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// A lookup joined 994 of 1000 orders, although the broker had acknowledged each user before its order was sent: an order's
// fetch could overtake its user's. Only the rows from before the start were awaited.

// lookupFile takes the number of workers, the stream's event time, and the lookup's table. A row that finds no user has a null.
const lookupFile = `pipeline: p
options: {workers: %d, state_partitions: 4}
sources:
  orders: {topic: orders, schema: {k: int64, at: timestamp(ms)}%s}
  users: {topic: users, schema: {k: int64, v: int64}, table: k}
operators:
%s
  joined: {from: {left: orders, right: table}, join: {on: k, lookup: true, keep: left}}
  found: {from: joined, map: {found: v != nil}}
sinks: {out: {from: found, topic: out}}`

const (
	filteredUsers = "  table: {from: users, filter: v >= 0}"
	countedTwice  = "  counts: {from: users, aggregate: {by: [v], compute: {n: count()}}}\n" +
		"  table: {from: counts, aggregate: {by: {k: v + 0}, compute: {v: sum(n)}}}"
	orderTime = ", event_time: {field: at, out_of_order: 0s}"
)

func inLookupSite(t *testing.T, table, eventTime string, test func(t *testing.T, s *site, start func() (stop func()))) {
	for workers := 1; workers <= 2; workers++ {
		t.Run(fmt.Sprint(workers, " workers"), func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "orders", Partitions: 3},
					client.TopicSpec{Name: "users", Partitions: 3, Configs: map[string]string{"cleanup.policy": "compact"}}))
				test(t, s, func() func() { return s.startAll(workers, fmt.Sprintf(lookupFile, workers, eventTime, table)) })
			})
		})
	}
}

// signUpAndOrder writes users, each followed by its order in another partition.
func (s *site) signUpAndOrder(from, to int) {
	p := s.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	for k := from; k < to; k++ {
		now := time.Now().UnixMilli()
		for i, topic := range []string{"users", "orders"} {
			s.must(p.Append(topic, int32(k+i)%3, now, fmt.Append(nil, k), fmt.Appendf(nil, `{"k":%d,"v":%[1]d,"at":%d}`, k, now)))
			s.must(p.Flush(s.t.Context()))
		}
		time.Sleep(time.Duration(k%4) * 5 * time.Millisecond)
	}
}

func (s *site) expectAllFound(orders int) {
	s.t.Helper()
	testwait.Until(s.t, "the orders", func() bool { return len(s.results()) >= orders })
	if got := s.results(); len(got) != orders || strings.Contains(strings.Join(got, ""), "false") {
		s.t.Fatalf("%d of %d orders have found their users, want all of %d", strings.Count(strings.Join(got, ""), "true"), len(got), orders)
	}
}

func TestALookupSeesTheRowsThatPrecedeItsStream(t *testing.T) {
	for name, c := range map[string]struct{ table, eventTime string }{
		"changes":          {filteredUsers, ""},
		"despite versions": {filteredUsers, orderTime},
		"computed":         {countedTwice, orderTime},
	} {
		t.Run(name, func(t *testing.T) {
			inLookupSite(t, c.table, c.eventTime, func(t *testing.T, s *site, start func() func()) {
				stop := start()
				s.signUpAndOrder(0, 60)
				s.expectAllFound(60)
				stop()
				s.signUpAndOrder(60, 90)
				start()
				s.signUpAndOrder(90, 120)
				s.expectAllFound(120)
			})
		})
	}
}

// hideUsers opens a transaction, which hides the later users of one partition although they are acknowledged.
func (s *site) hideUsers() *client.TxnProducer {
	p := s.client.NewTxnProducer(client.TxnOptions{TransactionalID: "hangs", Timeout: 10 * time.Minute})
	s.t.Cleanup(func() { _ = p.Close() })
	s.must(p.Init(s.t.Context()))
	s.must(p.Append("users", 0, 1, []byte("999"), []byte(`{"k":999,"v":999}`)))
	s.must(p.Flush(s.t.Context()))
	return p
}

func TestALookupWaitsForAnOpenTransactionAndSaysSo(t *testing.T) {
	inLookupSite(t, countedTwice, "", func(t *testing.T, s *site, start func() func()) {
		stop := start()
		s.signUpAndOrder(0, 6)
		s.expectAllFound(6)
		p := s.hideUsers()
		s.signUpAndOrder(6, 12)
		o := s.awaitOverview(Observe("p"), "the cause", func(o Overview) bool {
			return o.Stats != nil && len(o.Stats.Delays) == 1 && o.Stats.Delays[0].Cause == "transaction"
		})
		if d := o.Stats.Delays[0]; d.Source != "users" || d.Operator != "joined" {
			t.Errorf("the delay is %+v", d)
		}
		s.signUpAndOrder(12, 18)
		stop() // which does not wait for the transaction
		start()
		s.signUpAndOrder(18, 24)
		s.expectAllFound(6)
		s.must(p.End(t.Context(), false))
		s.expectAllFound(24)
	})
}

func TestARebuildBehindALookupCountsItsWaitingRowsOnce(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "orders", Partitions: 3},
			client.TopicSpec{Name: "users", Partitions: 3, Configs: map[string]string{"cleanup.policy": "compact"}}))
		file := fmt.Sprintf(lookupFile, 1, "", filteredUsers)
		edited := strings.Replace(file, "sinks: {", "  total: {from: joined, aggregate: {compute: {total: count()}}}\nsinks: {total: {from: total, topic: total}, ", 1)
		stop := s.startAll(1, file)
		s.signUpAndOrder(0, 6)
		s.expectAllFound(6)
		p := s.hideUsers()
		s.signUpAndOrder(6, 9)
		time.Sleep(time.Second)
		stop()
		s.expectFailure(s.start(edited, Options{}), "rows still wait for its table (3)")

		s.must(p.End(t.Context(), false))
		stop = s.startAll(1, file)
		s.expectAllFound(9)
		stop()
		s.startAll(1, edited)
		s.signUpAndOrder(9, 10)
		s.expectAllFound(10)
		var last string
		eachRecord(t, s.cluster, "total", true, func(_, value string, _ bool) { last = strings.TrimSpace(value) })
		if last != `{"total":10}` {
			t.Errorf("the last total is %s", last)
		}
	})
}
