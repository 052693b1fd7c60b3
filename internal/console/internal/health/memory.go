package health

import (
	"sync"
	"time"

	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/run/pipeview"
)

const (
	// maxViewers bounds the callers whose problems are remembered. Beyond it, all start over.
	maxViewers = 64
	// watched is the longest gap between two checks in which a problem cannot well have ended and begun again.
	watched = 30 * time.Second
	// forgotten is the gap after which a problem that the log cannot date counts as new.
	forgotten = 24 * time.Hour
)

// memory dates the problems that the log does not, so that reloading a page restarts no clock. Callers see
// different problems, so each has its own. It is safe for concurrent use.
type memory struct {
	mu      sync.Mutex
	viewers map[api.Viewer]map[problemID]sighting
}

type problemID struct{ kind, subject string }

type sighting struct {
	since, last time.Time
	noticed     bool
}

// date completes the Since of a report's problems, and remembers them.
func (m *memory) date(v api.Viewer, r *Report) {
	m.mu.Lock()
	defer m.mu.Unlock()
	earlier, next := m.viewers[v], map[problemID]sighting{}
	for i := range r.Problems {
		p := &r.Problems[i]
		id := problemID{p.Kind, p.subject}
		was := earlier[id]
		switch gap := r.Checked.Sub(was.last); {
		case p.Since.IsZero() && gap < forgotten:
			p.Since, p.Noticed = was.since, was.noticed
		case p.Since.IsZero():
			p.Since, p.Noticed = r.Checked, true
		case p.estimated && gap < watched && was.since.Before(p.Since.Add(2*time.Second)):
			p.Since, p.Noticed = was.since, was.noticed
		}
		p.Since = pipeview.Time(p.Since)
		next[id] = sighting{p.Since, r.Checked, p.Noticed}
	}
	for id, was := range earlier { // a check that saw only a part does not show that a problem has ended
		if _, again := next[id]; !again && len(r.Nodes) == 0 && r.Checked.Sub(was.last) < forgotten {
			next[id] = was
		}
	}
	if m.viewers == nil || earlier == nil && len(m.viewers) >= maxViewers {
		m.viewers = map[api.Viewer]map[problemID]sighting{}
	}
	m.viewers[v] = next
}
