package replica

import "sync"

// tally sums up the errors of many partitions in one log line. It is safe for concurrent use.
type tally struct {
	mu    sync.Mutex
	count int
	first error
}

// add counts err unless it is nil.
func (t *tally) add(err error) {
	if err == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.count++; t.count == 1 {
		t.first = err
	}
}

// log writes the line if there were errors, and starts again.
func (t *tally) log(write func(message string, args ...any), message string) {
	t.mu.Lock()
	count, first := t.count, t.first
	t.count, t.first = 0, nil
	t.mu.Unlock()
	if count > 0 {
		write(message, "count", count, "first", first)
	}
}
