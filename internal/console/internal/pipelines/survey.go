package pipelines

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/run/pipeview"
)

const (
	// maxViewers bounds the callers whose history is kept. Beyond it, all histories start over.
	maxViewers = 16
	// maxRemote bounds the pipelines of a survey, each of which costs four requests or more.
	maxRemote = 200
)

// surveys reads pipelines from the log, and gives them a rate and a history. It reads only when
// asked, so a process that nobody watches does no work. Callers see different offsets, so each has its
// own trends.
type surveys struct {
	mu      sync.Mutex
	viewers map[api.Viewer]map[string]trend // by pipeline
}

type trend struct {
	observer *engine.Observer
	asked    time.Time
	recent   []position // oldest first
	history  []pipeview.Point
}

type position struct {
	at      time.Time
	in, out int64
}

// all returns the pipelines that the caller can see. It can return some with an error.
func (s *surveys) all(ctx context.Context, r *api.Request) ([]Pipeline, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	names, err := listNames(ctx, r)
	if len(names) > maxRemote {
		names, err = names[:maxRemote], fmt.Errorf("it is limited to %d of %d pipelines; millrace pipeline list has all", maxRemote, len(names))
	}
	found, readErr := s.some(ctx, r, names...)
	return found, cmp.Or(err, readErr)
}

// named is all for one name.
func (s *surveys) named(ctx context.Context, r *api.Request, name string) ([]Pipeline, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	if names, err := listNames(ctx, r); !slices.Contains(names, name) { // any group would pass for a pipeline
		return nil, err
	}
	return s.some(ctx, r, name)
}

func listNames(ctx context.Context, r *api.Request) ([]string, error) {
	if r.Cluster == nil { // a console without a log has only local pipelines
		return nil, nil
	}
	return engine.ListPipelines(ctx, r.Cluster)
}

// some is all for names that are known to be those of pipelines.
func (s *surveys) some(ctx context.Context, r *api.Request, names ...string) ([]Pipeline, error) {
	s.mu.Lock()
	earlier := s.viewers[r.Viewer()] // follow replaces the map, and does not change it
	s.mu.Unlock()
	found, err := readRemote(ctx, r.Cluster, names, earlier)
	if len(found) == 0 {
		return nil, err
	}
	return s.follow(r.Viewer(), found, time.Now()), err
}

func (s *surveys) follow(v api.Viewer, found []*remote, now time.Time) []Pipeline {
	s.mu.Lock()
	defer s.mu.Unlock()
	before, trends := s.viewers[v], map[string]trend{}
	if s.viewers == nil || before == nil && len(s.viewers) >= maxViewers {
		s.viewers = map[api.Viewer]map[string]trend{}
	}
	maps.Copy(trends, before)
	maps.DeleteFunc(trends, func(_ string, t trend) bool { return now.Sub(t.asked) > historyPoints*statsInterval })
	s.viewers[v] = trends
	var all []Pipeline
	for _, p := range found {
		t := trends[p.Name]
		if at, ok := p.positionAt(now); ok {
			t.add(at, p.LagRows)
			if n := len(t.history); n > 0 {
				p.History, p.RateIn = slices.Clone(t.history), new(t.history[n-1].In)
				if p.RowsOut != nil {
					p.RateOut = new(t.history[n-1].Out)
				}
			}
		}
		t.observer, t.asked = p.observer, now
		trends[p.Name], all = t, append(all, p.Pipeline)
	}
	return all
}

// positionAt returns how far the pipeline has come, if the log shows that. Offsets are fresher than reported
// counters, but only topics have them.
func (p *remote) positionAt(now time.Time) (position, bool) {
	at := position{at: now, in: p.position, out: *cmp.Or(p.RowsOut, new(int64))}
	if p.LagRows == nil && p.RowsIn != nil {
		at.in = *p.RowsIn
	}
	return at, p.LagRows != nil || p.RowsIn != nil
}

func (t *trend) add(now position, lag *int64) {
	// A rate over a time in which nobody asked would show a pipeline as busy long after its last row.
	t.recent = slices.DeleteFunc(slices.Clone(t.recent), func(p position) bool { return now.at.Sub(p.at) > (rateReadings+1)*statsInterval })
	if n := len(t.recent); n == 0 {
		t.history = nil
	} else {
		if now.at.Sub(t.recent[n-1].at) < statsInterval*9/10 { // another tab has just asked
			return
		}
		was := t.recent[0]
		seconds := now.at.Sub(was.at).Seconds()
		point := pipeview.Point{Time: pipeview.Time(now.at), In: ratio(float64(now.in-was.in), seconds), Out: ratio(float64(now.out-was.out), seconds), LagRows: lag}
		t.history = last(append(t.history, point), historyPoints)
	}
	t.recent = last(append(t.recent, now), rateReadings)
}
