package database

import (
	"cmp"
	"fmt"
	"sync"
	"time"
)

const (
	// maxWait is the longest that a statement of the application may take beside a copy.
	maxWait    = time.Second
	migrations = 10
)

// printWaits measures the application's longest statements while it migrates a table whose snapshot is being read.
func printWaits(l lab, against string) error {
	fmt.Println("\n| the application's longest statement, s | ADD COLUMN | SELECT | UPDATE |\n|---|--:|--:|--:|")
	line := func(title, program string) (longest time.Duration, err error) {
		with := l
		with.program = program
		err = with.run(func(l *lab) {
			took := migrateBesideCopy(l)
			longest = max(took[0], took[1], took[2])
			fmt.Printf("| %s | %.2f | %.2f | %.2f |\n", title, took[0].Seconds(), took[1].Seconds(), took[2].Seconds())
		})
		return longest, err
	}
	if _, err := line("without a copy", ""); err != nil {
		return err
	}
	longest, err := line("beside a copy", l.program)
	if err == nil && against != "" {
		_, err = line("beside the other program's", against)
	}
	if err == nil && longest > maxWait {
		return fmt.Errorf("a statement took %v, which is over %v", longest, maxWait)
	}
	return err
}

// migrateBesideCopy returns the longest time of each kind of statement. Without a program, nothing copies.
func migrateBesideCopy(l *lab) (longest [3]time.Duration) {
	l.fill(l, 1, l.rows)
	l.sql(l, "CREATE SCHEMA millrace_bench_copy")
	if l.program != "" {
		l.write("pipeline.yaml", l.copyByPattern(nil))
		l.background("run", "pipeline.yaml", "--data", "data", "--quiet", "--listen", "none", "--admin-listen", "none")
	}
	done := make(chan struct{})
	clients := []lab{*l, *l}
	var running sync.WaitGroup
	for i, statement := range []string{"SELECT note FROM millrace_bench.t WHERE id = 1", "UPDATE millrace_bench.t SET quantity = quantity + 1 WHERE id = 2"} {
		running.Go(func() {
			for {
				_, r := l.sql(&clients[i], statement)
				longest[i+1] = max(longest[i+1], r.took)
				select {
				case <-done:
					return
				case <-time.After(50 * time.Millisecond):
				}
			}
		})
	}
	for i := range migrations {
		if l.program != "" && !l.awaitSnapshot() {
			if i == 0 {
				l.err = cmp.Or(l.err, fmt.Errorf("no snapshot was seen; %d -rows may be too few", l.rows))
			}
			break
		}
		_, r := l.sql(l, fmt.Sprintf("ALTER TABLE millrace_bench.t ADD extra%d int", i))
		longest[0] = max(longest[0], r.took)
		time.Sleep(500 * time.Millisecond)
	}
	close(done)
	running.Wait()
	l.err = cmp.Or(l.err, clients[0].err, clients[1].err)
	return longest
}

// awaitSnapshot reports whether one is soon being read. Each migration during a snapshot has it begin again.
func (l *lab) awaitSnapshot() bool {
	for began := time.Now(); l.err == nil && time.Since(began) < 20*time.Second; time.Sleep(50 * time.Millisecond) {
		if found, _ := l.sql(l, l.findQuery+" LIKE 'SELECT _id_, %ORDER BY _id_'"); found != "" {
			return true
		}
	}
	return false
}
