package database

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace/millrace/bench/internal/processes"
	"github.com/millrace/millrace/internal/wait"
)

const (
	// Each query is repeated for measuredFor. The pause makes every second one find a new commit.
	measuredFor  = 5 * time.Second
	betweenAsks  = updateEvery / 2
	queryMemory  = 512 << 20 // the default
	promptRounds = 3
)

type servedQuery struct{ title, text string }

func servedQueries(rows int) []servedQuery {
	var keys []string
	for i := range 100 {
		keys = append(keys, strconv.Itoa(i*(rows/100)+7))
	}
	return []servedQuery{
		{"one key", "SELECT * FROM accounts WHERE id = 777"},
		{"100 keys", "SELECT * FROM accounts WHERE id IN (" + strings.Join(keys, ", ") + ") ORDER BY id"},
		{"top ten", "SELECT * FROM accounts ORDER BY total DESC LIMIT 10"},
		{"50 groups", "SELECT region, count(*), sum(total) FROM accounts GROUP BY region ORDER BY 3"},
		{"a join, then groups", "SELECT region, accounts, sum(total) FROM accounts JOIN regions USING (region) GROUP BY 1, 2 ORDER BY 3"},
	}
}

// printServing measures queries of a live result over PostgreSQL's protocol, beside PostgreSQL with the same table. That must run on this machine.
func printServing(l lab, against string) error {
	fmt.Println("\n| processor time, ms | rows | Millrace | PostgreSQL | ratio | `millrace query` | ratio |\n|---|--:|--:|--:|--:|--:|--:|")
	for _, rows := range []int{l.rows / 100, l.rows} {
		small := l
		small.rows = rows
		if err := small.run(func(l *lab) { compareServing(l, cmp.Or(against, l.program)) }); err != nil {
			return err
		}
	}
	l.rows *= 10
	return l.run(printMemory)
}

// compareServing takes the times of millrace query from a program.
func compareServing(l *lab, program string) {
	s := l.serve()
	l.fillAccounts()
	peer := l.connect(l.url)
	if l.err != nil {
		return
	}
	defer peer.Close(context.Background())
	l.ask(peer, "SET search_path = millrace_bench")
	l.ask(peer, "SET max_parallel_workers_per_gather = 0") // so that one process has all the time
	queries := servedQueries(l.rows)
	for _, q := range queries {
		if got, want := l.ask(s.session, q.text), l.ask(peer, q.text); l.err == nil && got != want {
			l.err = fmt.Errorf("%s: got %.200s, and PostgreSQL has %.200s", q.title, got, want)
		}
	}
	var prompts, ours, theirs []time.Duration
	for _, q := range queries {
		prompts = append(prompts, s.atPrompt(program, q.text))
	}
	l.during(s.update, func() { ours = l.costs(s.session, queries, append(processes.Children(s.pid), s.pid)...) })
	l.during(l.updatePostgres, func() { theirs = l.costs(peer, queries, int(peer.PID())) })
	if l.err != nil {
		return
	}
	ms := func(d time.Duration) float64 { return d.Seconds() * 1000 }
	for i, q := range queries {
		fmt.Printf("| %s | %d | %.1f | %.1f | %.2f | %.0f | %.4f |\n", q.title, l.rows, ms(ours[i]), ms(theirs[i]), ms(ours[i])/ms(theirs[i]), ms(prompts[i]), ms(ours[i])/ms(prompts[i]))
	}
	time.Sleep(time.Second) // for the last commit
	idle := func(pids ...int) float64 { return 100 * load(pids...) }
	fmt.Printf("| idle, %% of a processor: the queries' process; the node with its pipeline | %d | %.3f; %.2f | | | | |\n", l.rows, idle(processes.Children(s.pid)...), idle(s.pid))
}

// atPrompt returns the median processor time of millrace query, without the broker's.
func (s *served) atPrompt(program, query string) time.Duration {
	query = strings.NewReplacer("FROM accounts", "FROM 'millrace_bench:accounts'", "JOIN regions", "JOIN 'millrace_bench:regions'").Replace(query)
	var times []time.Duration
	for range promptRounds {
		_, r := s.command(program, "query", query, "--brokers", s.brokers)
		times = append(times, r.processor)
	}
	slices.Sort(times)
	return times[len(times)/2]
}

// costs returns what each query adds to the processor time of some processes.
func (l *lab) costs(conn *pgconn.PgConn, queries []servedQuery, pids ...int) (each []time.Duration) {
	l.ask(conn, queries[0].text)
	background := load(pids...)
	for _, q := range queries {
		l.ask(conn, q.text) // it catches up with the pause
		began, before := time.Now(), processes.Time(pids...)
		count := 0
		for ; count < promptRounds || time.Since(began) < measuredFor; count++ {
			time.Sleep(betweenAsks)
			l.ask(conn, q.text)
		}
		used := processes.Time(pids...) - before - time.Duration(background*float64(time.Since(began)))
		each = append(each, used/time.Duration(count))
	}
	return each
}

// load returns the share of a processor that some processes use.
func load(pids ...int) float64 {
	before := processes.Time(pids...)
	time.Sleep(measuredFor)
	return (processes.Time(pids...) - before).Seconds() / measuredFor.Seconds()
}

// printMemory queries a table that is too large to be held.
func printMemory(l *lab) {
	s := l.serve()
	var peak int64
	watch := func(ctx context.Context) error {
		for pids := processes.Children(s.pid); wait.For(ctx, 10*time.Millisecond) == nil; {
			for _, pid := range pids {
				peak = max(peak, processes.PrivateBytes(pid))
			}
		}
		return nil
	}
	before, began := processes.Children(s.pid), time.Now()
	var count string
	l.during(watch, func() { count = l.ask(s.session, "SELECT count(*) FROM accounts WHERE total >= 0") })
	switch {
	case l.err != nil:
	case count != fmt.Sprintf("[[%d]]", l.rows):
		l.err = fmt.Errorf("counted %s of %d rows", count, l.rows)
	case peak > queryMemory || !slices.Equal(before, processes.Children(s.pid)):
		l.err = fmt.Errorf("the query's process has exceeded its memory, with %d MiB or more", peak>>20)
	default:
		fmt.Printf("\nA count of %d rows takes %.0f s, and its process at most %d of %d MiB.\n", l.rows, time.Since(began).Seconds(), peak>>20, queryMemory>>20)
	}
}
