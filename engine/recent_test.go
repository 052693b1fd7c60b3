package engine

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

const (
	ordersFile = `
pipeline: p
options: {state_partitions: 3}
sources: {orders: {topic: in, schema: {id: int64, amount: int64, at: timestamp}, event_time: {field: at, idle: never, max_ahead: unlimited}}}
operators:
  %s
sinks: {out: {from: recent, topic: out}}`
	countOnly   = "count(*) AS n"
	countAndSum = "count(*) AS n, sum(amount) AS revenue"
)

func lastDays(columns, bound string) string {
	return fmt.Sprintf(ordersFile, fmt.Sprintf(`recent: {sql: "SELECT %s FROM orders WHERE %s"}`, columns, bound))
}

func since(interval string) string { return "at > now() - INTERVAL '" + interval + "'" }

// ageOrders runs a file on 60 days of orders, four a day, and then deletes all but the last week.
func (s *site) ageOrders(file, want string) { s.ageOrdersEvery(6*time.Hour, file, want) }

func (s *site) ageOrdersEvery(step time.Duration, file, want string) {
	s.t.Helper()
	p := s.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	for i := 239; i >= 0; i-- {
		s.must(p.Append("in", 0, 1, nil, []byte(orderAt(i, time.Now().Add(-5*time.Second-time.Duration(i)*step)))))
	}
	s.must(p.Flush(s.t.Context()))
	s.runUntil(file, nil, want)
	req := kmsg.NewPtrDeleteRecordsRequest()
	req.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: "in", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 212}}}}
	_, err := req.RequestWith(s.t.Context(), s.client.Cluster())
	s.must(err)
}

func orderAt(id int, at time.Time) string {
	return fmt.Sprintf(`{"id":%d,"amount":5,"at":%d}`, id, at.UnixMilli())
}

func (s *site) addOrder(id int, at time.Time) { s.addText(orderAt(id, at)) }

// runUntil runs a file until its last result is want.
func (s *site) runUntil(file string, policy *StatePolicy, want string) {
	s.t.Helper()
	w := s.start(file, Options{State: policy})
	s.await(w, StatusRunning)
	s.expectLast(want)
	s.must(w.stop())
}

func (s *site) expectLast(want string) {
	s.t.Helper()
	testwait.For(s.t, func() error {
		if all := s.results(); len(all) == 0 || all[len(all)-1] != want {
			return fmt.Errorf("the results are %v, want %s at the end", all, want)
		}
		return nil
	})
}

func (s *site) expectIncomplete(want bool) {
	s.t.Helper()
	o, err := Observe("p").Overview(s.t.Context(), s.cluster)
	s.must(err)
	if got := len(o.Losses) > 0; got != want {
		s.t.Fatalf("the losses are %+v", o.Losses)
	}
}

var (
	rebuildAll   = &StatePolicy{Rebuild: []string{AllOperators}}
	rebuildAtGap = &StatePolicy{Rebuild: []string{AllOperators}, AcceptGap: true}
)

// Any deleted input refused each edit, however far outside the bound it was.
func TestTheLastDaysNeedNoOlderInput(t *testing.T) {
	for _, c := range []struct{ from, to, before, after string }{
		{since("1 day"), since("1 day"), `{"n":4}`, `{"n":4,"revenue":20}`},
		{since("1 day"), since("2 days"), `{"n":4}`, `{"n":8,"revenue":40}`},
		{since("3 days"), since("1 day"), `{"n":12}`, `{"n":4,"revenue":20}`},
		{"at::date >= current_date - 2", "at + INTERVAL '1 day' > now() AND at <= now()", `{"n":8}`, `{"n":4,"revenue":20}`},
		{"at >= date_trunc('day', now()) - INTERVAL '1 day'", "date_trunc('day', at) >= current_date - 3", `{"n":4}`, `{"n":12,"revenue":60}`},
	} {
		t.Run(c.to, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				s.ageOrders(lastDays(countOnly, c.from), c.before)
				s.runUntil(lastDays(countAndSum, c.to), rebuildAll, c.after)
				s.expectIncomplete(false)
			})
		})
	}
}

// The count fell from 120 to the 28 rows that the topic had, and the answer stayed incomplete for good.
func TestAClockFilterKeepsItsRowsWithoutANewColumn(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.ageOrdersEvery(time.Minute, lastDays(countOnly, since("2 hours")), `{"n":120}`)
		edited := lastDays(countAndSum, since("2 hours"))
		_ = s.refused(edited, Options{State: rebuildAll}, "null in amount", "--accept-gap to read only the rows that it holds", "pipeline rewind p")
		s.runUntil(edited, rebuildAtGap, `{"n":120,"revenue":null}`)
		s.addOrder(1000, time.Now().Add(time.Hour))
		s.runUntil(edited, rebuildAll, `{"n":121,"revenue":5}`)
		s.expectIncomplete(true)

		time.Sleep(2 * time.Hour)
		s.runUntil(edited, nil, `{"n":1,"revenue":5}`)
		s.expectIncomplete(false)
	})
}

func TestAClockFilterBeyondItsTopic(t *testing.T) {
	for _, c := range []struct {
		from, to, before, after string
		incomplete              bool
	}{
		{"1 day", "10 days", `{"n":4}`, `{"n":28,"revenue":140}`, true},        // the topic has more than the state
		{"30 days", "2 months", `{"n":120}`, `{"n":120,"revenue":null}`, true}, // and less
		{"1 month", "1 day", `{"n":124}`, `{"n":4,"revenue":20}`, false},       // the edit discards the only copy of rows
	} {
		t.Run(c.to, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				s.ageOrders(lastDays(countOnly, since(c.from)), c.before)
				edited := lastDays(countAndSum, since(c.to))
				_ = s.refused(edited, Options{State: rebuildAll}, "--accept-gap")
				s.runUntil(edited, rebuildAtGap, c.after)
				s.expectIncomplete(c.incomplete)
			})
		})
	}
}

// A bound on another time than the event time says nothing about the deleted rows.
func TestAClockFilterOnAnotherTimeNeedsAllInput(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		const bound = "at + amount * INTERVAL '1 day' > now()"
		s.ageOrders(lastDays(countOnly, bound), `{"n":20}`)
		_ = s.refused(lastDays(countAndSum+", max(id) AS last", bound), Options{State: rebuildAll}, "--accept-gap")
	})
}

// Either edit was refused, and afterwards the count was called incomplete.
func TestDedupNeedsNoOlderInput(t *testing.T) {
	file := fmt.Sprintf(ordersFile, "once: {from: orders, dedup: {by: [id], within: 1h}}\n  recent: {from: once, aggregate: {compute: {n: count()}}}")
	inSite(t, func(t *testing.T, s *site) {
		s.ageOrders(file, `{"n":239}`) // the last order waits for the watermark
		longer := strings.Replace(file, "1h", "7h", 1)
		s.addOrder(1, time.Now())
		s.addOrder(2, time.Now().Add(time.Second))
		s.addOrder(1000, time.Now().Add(time.Minute))
		s.runUntil(longer, rebuildAll, `{"n":241}`)
		s.expectIncomplete(false)

		s.addOrder(1001, time.Now().Add(2*time.Minute))
		s.runUntil(strings.Replace(longer, "count()", "count(), revenue: sum(amount)", 1), rebuildAll, `{"n":242,"revenue":null}`)
		states, err := PlanState(t.Context(), s.options(longer, Options{}))
		s.must(err)
		if slices.ContainsFunc(states, func(o OperatorState) bool { return o.Operator == "once" && o.Reason != "" }) {
			t.Errorf("the plan is %+v", states)
		}
		_ = s.refused(strings.Replace(file, "1h", "10d", 1), Options{State: rebuildAll}, "--accept-gap")
	})
}
