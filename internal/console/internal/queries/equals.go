package queries

import (
	"sync"
	"time"

	"github.com/millrace/millrace/internal/wait"
)

const (
	// maxAge is the age beyond which no answer is shared. It is the pause of a dashboard.
	maxAge = 5 * time.Second
	// maxKeptBytes bounds the answers that are kept for later requests.
	maxKeptBytes = 16 << 20
)

// equals lets equal queries take turns, and keeps their last small answer. It is safe for concurrent use.
//
// So the viewers of a dashboard wait for one slot between them. Of any number that arrive at once, two run: the second
// begins after the others have arrived, which makes its answer theirs.
type equals struct {
	mu        sync.Mutex
	lines     map[string]*line // by key
	keptBytes int64
}

// line is the requests with one key. All but turn is guarded by equals.mu.
type line struct {
	key      string
	turn     wait.Lock
	requests int
	last     *result // or nil
}

// join returns the line of a key. The caller must leave it.
func (e *equals) join(key string) *line {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.lines[key] == nil {
		e.lines[key] = &line{key: key, turn: wait.NewLock()}
	}
	e.lines[key].requests++
	return e.lines[key]
}

func (e *equals) leave(l *line) {
	e.mu.Lock()
	defer e.mu.Unlock()
	l.requests--
	e.removeIfEmpty(l)
}

func (e *equals) last(l *line) *result {
	e.mu.Lock()
	defer e.mu.Unlock()
	return l.last
}

// keep makes a result the line's last for maxAge, if there is room for it.
func (e *equals) keep(l *line, r *result) {
	e.mu.Lock()
	defer e.mu.Unlock()
	bytes := r.size + int64(len(l.key))
	if r.file != nil || e.keptBytes+bytes > maxKeptBytes {
		return
	}
	l.last = r
	e.keptBytes += bytes
	time.AfterFunc(maxAge, func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.keptBytes -= bytes
		if l.last == r {
			l.last = nil
			e.removeIfEmpty(l)
		}
	})
}

// removeIfEmpty needs mu.
func (e *equals) removeIfEmpty(l *line) {
	if l.requests == 0 && l.last == nil {
		delete(e.lines, l.key)
	}
}
