package pipelines

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/console/internal/api"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/pipeview"
)

// maxViewers bounds the callers whose history is kept. Beyond it, all histories start over.
const maxViewers = 16

// surveys gives remote pipelines a rate and a history. It reads the log only when asked, so a
// node that nobody watches does no work. Callers see different offsets, so each has its own trends.
type surveys struct {
	mu      sync.Mutex
	viewers map[viewer]map[string]trend // by pipeline
}

// viewer is what ACLs match.
type viewer struct{ principal, host string }

type trend struct {
	observer *engine.Observer
	recent   []position // oldest first
	history  []pipeview.Point
}

type position struct {
	at      time.Time
	offsets int64
}

// get returns the remote pipelines that the caller can see. It can return some with an error.
func (s *surveys) get(ctx context.Context, r *api.Request) ([]Pipeline, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	v := viewer{r.Principal, host}
	s.mu.Lock()
	earlier := s.viewers[v] // follow replaces the map, and does not change it
	s.mu.Unlock()
	found, err := readRemote(ctx, r.Client(), earlier)
	if len(found) == 0 {
		return nil, err
	}
	return s.follow(v, found, time.Now()), err
}

func (s *surveys) follow(v viewer, found []*remote, now time.Time) []Pipeline {
	s.mu.Lock()
	defer s.mu.Unlock()
	before, trends := s.viewers[v], map[string]trend{}
	if s.viewers == nil || before == nil && len(s.viewers) >= maxViewers {
		s.viewers = map[viewer]map[string]trend{}
	}
	s.viewers[v] = trends
	var all []Pipeline
	for _, p := range found {
		t := before[p.Name]
		if p.LagRows != nil {
			t.add(position{now, p.position}, p.LagRows)
			if n := len(t.history); n > 0 {
				p.History, p.RateIn = slices.Clone(t.history), new(t.history[n-1].In)
			}
		}
		t.observer = p.observer
		trends[p.Name], all = t, append(all, p.Pipeline)
	}
	return all
}

func (t *trend) add(now position, lag *int64) {
	if n := len(t.recent); n > 0 {
		switch gap := now.at.Sub(t.recent[n-1].at); {
		case gap < statsInterval*9/10: // another tab has just asked
			return
		case gap > historyPoints*statsInterval:
			*t = trend{}
		default:
			rate := ratio(float64(now.offsets-t.recent[0].offsets), now.at.Sub(t.recent[0].at).Seconds())
			t.history = last(append(t.history, pipeview.Point{Time: pipeview.Time(now.at), In: rate, LagRows: lag}), historyPoints)
		}
	}
	t.recent = last(append(t.recent, now), rateReadings)
}
