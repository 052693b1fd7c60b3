package database

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/bench/internal/processes"
)

const (
	// heldRows is a size that fits in a query's memory.
	heldRows = 1_000_000
	// leastHistory has a day before the last day, and an hour for each bound.
	leastHistory = 50 * hourlyCustomers
	// firstAnswerLimit is how long the first query of a history is repeated.
	firstAnswerLimit = 3 * time.Minute
	restarts         = 3
)

// A question is a query for PostgreSQL. Millrace gets the same query, or else a request whose rows have the same revenues.
type question struct{ sql, path string }

// A cost is the processor time of a question on both sides, or the reason why Millrace has not answered.
type cost struct {
	ours, theirs time.Duration
	failure      error
}

// printHistory measures queries of a long hourly result, beside PostgreSQL with indexes. That must run on this machine.
func printHistory(l lab, against string) error {
	if l.rows < leastHistory {
		return fmt.Errorf("give at least %d -rows", leastHistory)
	}
	fmt.Println("\n| processor time, ms | rows | Millrace | PostgreSQL | Millrace over PostgreSQL |\n|---|--:|--:|--:|--:|")
	if err := hourlyHistory(l.rows).run(l, (*history).printRanges); err != nil {
		return err
	}
	if err := totalsHistory(l.rows/2).run(l, (*history).printKey); err != nil {
		return err
	}
	held := min(l.rows, heldRows)
	err := hourlyHistory(held).run(l, func(h *history) { h.printHeld("in memory") })
	if err != nil || against == "" {
		return err
	}
	l.program = against
	return hourlyHistory(held).run(l, func(h *history) { h.printHeld("in memory, the other program") })
}

func (h *history) printRanges() {
	var warm cost
	h.during(h.update, func() {
		h.printFirstAnswer(h.idleLoad())
		idle := h.idleLoad()
		warm = h.repeat(idle, betweenAsks, h.lastDay)
		h.print("the last 24 hours", warm)
		h.print("24 hours in the past", h.repeat(idle, betweenAsks, h.pastDay))
		h.print("the same, as a chart over HTTP", h.repeat(idle, betweenAsks, h.pastChart))
		h.print("24 hours in the past, another day each time", h.repeat(idle, betweenAsks, h.anotherDay))
	})
	var firsts []time.Duration
	first := cost{theirs: warm.theirs, failure: warm.failure}
	for h.err == nil && first.failure == nil && len(firsts) < restarts {
		h.restart()
		h.during(h.update, func() {
			c := h.measure(h.idleLoad(), func() (int, error) { return 1, h.compare(h.lastDay) })
			firsts = append(firsts, c.ours)
			slices.Sort(firsts)
			first.ours, first.failure = firsts[len(firsts)/2], c.failure
		})
	}
	h.print("the last 24 hours, first after a restart; PostgreSQL stays warm", first)
}

// printFirstAnswer measures all attempts at the first query of a history, which can time out while it reads the whole topic.
func (h *history) printFirstAnswer(idle float64) {
	began, attempts := time.Now(), 0
	c := h.measure(idle, func() (int, error) {
		for {
			attempts++
			if err := h.compare(h.lastDay); err == nil || time.Since(began) > firstAnswerLimit {
				return 1, err
			}
			time.Sleep(betweenAsks)
		}
	})
	h.print(fmt.Sprintf("the last 24 hours, first ever: %.1f s until attempt %d ended", time.Since(began).Seconds(), attempts), c)
}

// printKey does not pause between reads, because the live orders of a pause cost many times as much as a read.
func (h *history) printKey() {
	h.during(h.update, func() {
		h.print("one key, over HTTP", h.repeat(h.idleLoad(), 0, func(n int) question {
			customer := n * 7919 % h.customers
			return question{
				sql:  fmt.Sprint("SELECT revenue FROM totals WHERE customer = ", customer),
				path: fmt.Sprint("pipelines/millrace_bench/tables/totals/", customer),
			}
		}))
	})
}

func (h *history) printHeld(prefix string) {
	h.during(h.update, func() {
		idle := h.idleLoad()
		line := func(title string, q func(int) question) { h.print(prefix+": "+title, h.repeat(idle, betweenAsks, q)) }
		line("the last 24 hours", h.lastDay)
		line("a customer's month", func(n int) question {
			return question{sql: fmt.Sprintf("SELECT window_start, revenue FROM hourly WHERE customer = %d AND window_start >= '%s' ORDER BY 1",
				n%h.customers, timeOf(h.hours-30*24, 0))}
		})
		line("one key", func(n int) question {
			return question{sql: fmt.Sprintf("SELECT revenue FROM hourly WHERE customer = %d AND window_start = '%s'", n%h.customers, timeOf(n%h.hours, 0))}
		})
		line("50 groups", func(int) question {
			return question{sql: "SELECT customer % 50, count(*), sum(revenue) FROM hourly GROUP BY 1 ORDER BY 1"}
		})
	})
}

// dayAfter returns bounds around the 24 windows that follow an hour. They differ for each n, so that no earlier answer fits.
func dayAfter(hour, n int) (from, to string) {
	seconds := 1 + n%3599
	return timeOf(hour, seconds), timeOf(hour+24, seconds)
}

const revenueByHour = "SELECT sum(revenue) FROM hourly WHERE %s GROUP BY window_start ORDER BY window_start"

func between(from, to string) question {
	return question{sql: fmt.Sprintf(revenueByHour, fmt.Sprintf("window_start >= '%s' AND window_start < '%s'", from, to))}
}

func (h *history) lastDay(n int) question {
	from, _ := dayAfter(h.hours-25, n)
	return question{sql: fmt.Sprintf(revenueByHour, "window_start >= '"+from+"'")}
}

func (h *history) pastDay(n int) question { return between(dayAfter(h.hours/2-25, n)) }

func (h *history) pastChart(n int) question {
	from, to := dayAfter(h.hours/2-25, n)
	q := between(from, to)
	q.path = "query?source=millrace_bench:hourly&by=window_start&compute=revenue:sum(revenue)&order=window_start&from=" + from + "&to=" + to
	return q
}

// anotherDay goes backwards through the days before the last day.
func (h *history) anotherDay(n int) question {
	days := (h.hours - 25) / 24
	return between(dayAfter(24*(days-1-n%days), n))
}

// repeat returns the mean cost of a question. Its first answer does not count, since it loads rows.
func (h *history) repeat(idle float64, pause time.Duration, q func(int) question) cost {
	if err := h.compare(q); err != nil {
		return cost{failure: err}
	}
	return h.measure(idle, func() (count int, err error) {
		for began := time.Now(); h.err == nil && err == nil && (count < promptRounds || time.Since(began) < measuredFor); count++ {
			time.Sleep(pause)
			err = h.compare(q)
		}
		return count, err
	})
}

// measure returns the mean cost of the questions that ask counts. Millrace's is without the idle share of a processor,
// which the live orders take. PostgreSQL applies them in another process.
func (h *history) measure(idle float64, ask func() (int, error)) cost {
	peer := int(h.peer.PID())
	ours, theirs := processes.TimeWithChildren(h.pid), processes.Time(peer)
	began := time.Now()
	count, err := ask()
	ours = processes.TimeWithChildren(h.pid) - ours - time.Duration(idle*float64(time.Since(began)))
	theirs = processes.Time(peer) - theirs
	each := time.Duration(max(count, 1))
	return cost{ours / each, theirs / each, err}
}

// compare asks both sides the next question, and returns Millrace's error. A wrong answer ends the benchmark.
func (h *history) compare(next func(n int) question) error {
	if h.err != nil {
		return nil
	}
	h.asked++
	q := next(h.asked)
	var got string
	attempt := *h.lab
	if q.path == "" {
		got = attempt.ask(h.session, q.sql)
	} else {
		got, attempt.err = h.get(q.path, "revenue")
	}
	if attempt.err != nil {
		return attempt.err
	}
	want := h.ask(h.peer, q.sql)
	switch {
	case h.err != nil:
	case want == "[]":
		h.err = errors.New("no rows for " + q.sql)
	case got != want:
		h.err = fmt.Errorf("%s: got %.300s, and PostgreSQL has %.300s", q.sql, got, want)
	}
	return nil
}

// idleLoad returns the share of a processor that the server uses between queries. It waits up to a minute for that to
// become steady, since compaction follows a backlog or a start.
func (h *history) idleLoad() (idle float64) {
	previous := math.Inf(1)
	for began := time.Now(); h.err == nil; previous = idle {
		idle = load(append(processes.Children(h.pid), h.pid)...)
		if idle < 0.25 && math.Abs(idle-previous) < 0.01 || time.Since(began) > time.Minute {
			break
		}
	}
	return idle
}

func (h *history) print(title string, c cost) {
	switch {
	case h.err != nil:
	case c.failure != nil:
		fmt.Printf("| %s | %d | fails: %.200s | | |\n", title, h.rowCount(), strings.Join(strings.Fields(c.failure.Error()), " "))
	default:
		ours, theirs := c.ours.Seconds()*1000, c.theirs.Seconds()*1000
		fmt.Printf("| %s | %d | %.2f | %.2f | %.2f |\n", title, h.rowCount(), ours, theirs, ours/theirs)
	}
}
