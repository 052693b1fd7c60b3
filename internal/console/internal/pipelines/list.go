package pipelines

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/console/internal/api"
)

// reportsWait is how long a local pipeline's page waits for its reports in the log. It has its own figures.
const reportsWait = 3 * time.Second

// List is the JSON of all pipelines.
type List struct {
	Pipelines []Pipeline `json:"pipelines"`
	Warning   string     `json:"warning,omitempty"`
}

// Whole returns the pipelines that the caller can describe, each with the state of the whole pipeline
// where the list has that of the local worker.
func (s *Resource) Whole(ctx context.Context, r *api.Request) List {
	return s.collect(ctx, r, func(own, logged Pipeline) Pipeline {
		inTrouble := own.State == engine.StatusFailed || own.State == engine.StatusRetrying
		if inTrouble || logged.State == StatusUnknown || logged.State == own.State && own.State == engine.StatusRunning {
			return withReports(own, logged)
		}
		return logged
	})
}

// list returns the pipelines that the caller can describe, without their details.
func (s *Resource) list(ctx context.Context, r *api.Request) List {
	list := s.collect(ctx, r, withReports)
	for i := range list.Pipelines {
		p := &list.Pipelines[i]
		p.History = last(p.History, listPoints)
		p.Nodes = nil
		p.Edges = nil
		p.Shards = nil
	}
	return list
}

// collect returns the local pipelines, and then the others. Trouble with the log is only a warning.
func (s *Resource) collect(ctx context.Context, r *api.Request, merge func(own, logged Pipeline) Pipeline) List {
	runs := s.locals.all()
	own, errs := make([]Pipeline, len(runs)), make([]error, len(runs))
	var describing sync.WaitGroup
	for i, run := range runs {
		describing.Go(func() { own[i], errs[i] = run.describeFor(ctx, r, nil) })
	}
	logged, err := s.surveys.all(ctx, r)
	describing.Wait()

	list := List{Pipelines: []Pipeline{}}
	if errors.Is(err, context.DeadlineExceeded) {
		list.Warning = "the list may be incomplete: the brokers did not answer in time"
	} else if err != nil {
		list.Warning = "the list may be incomplete: " + err.Error()
	}
	for i, p := range own {
		if errs[i] != nil {
			if !denied(errs[i]) {
				list.Warning = cmp.Or(list.Warning, errs[i].Error())
			}
			continue
		}
		if k := slices.IndexFunc(logged, func(l Pipeline) bool { return l.Name == p.Name }); k >= 0 {
			if !p.Ended.IsZero() { // as in get
				p.SetTotals(latest(logged[k].Totals, p.Totals.WithoutCauses()))
			}
			p = merge(p, logged[k])
			logged = slices.Delete(logged, k, k+1)
		}
		list.Pipelines = append(list.Pipelines, p)
	}
	list.Pipelines = append(list.Pipelines, logged...)
	return list
}

func (s *Resource) get(ctx context.Context, r *api.Request) (Pipeline, error) {
	name := r.PathValue("name")
	if local := s.local(r); local != nil {
		own, err := local.describeFor(ctx, r, nil)
		if seen, _ := local.peers.current(); err != nil || seen.err != nil || r.Cluster == nil { // do not wait for a log that has just failed
			return own, err
		}
		reading, cancel := context.WithTimeout(ctx, reportsWait)
		defer cancel()
		logged, _ := s.surveys.some(reading, r, name)
		if len(logged) == 0 {
			return own, nil
		}
		if !own.Ended.IsZero() { // this worker no longer follows the others
			own, err = local.describeFor(ctx, r, logged[0].Totals)
		}
		return withReports(own, logged[0]), err
	}
	logged, err := s.surveys.named(ctx, r, name)
	if len(logged) > 0 {
		return logged[0], nil
	}
	return Pipeline{}, cmp.Or(err, unknownPipeline(name))
}

// withReports adds to a local pipeline what only its status topic has. logged was read with the caller's rights.
func withReports(own, logged Pipeline) Pipeline {
	own.Version = logged.Version
	own.LastError = logged.LastError
	own.Pause = logged.Pause
	own.EmptyTopics = logged.EmptyTopics
	if own.Delays == nil && own.State == engine.StatusRunning { // the caller may read the reports, but not the rows
		own.Delays = logged.Delays
	}
	if logged.State != StatusUnknown {
		own.Warning = cmp.Or(own.Warning, logged.Warning)
	}
	if logged.Losses != nil { // they include those of earlier runs and other workers
		own.Losses = logged.Losses
	}
	if own.Suspended == nil { // another worker may run the copy
		own.Suspended = logged.Suspended
	}
	if own.LastCommit.IsZero() {
		own.LastCommit = logged.LastCommit
	}
	if own.State == logged.State && !logged.Since.IsZero() { // a pause can be older than this process
		own.Since, own.Error = logged.Since, cmp.Or(own.Error, logged.Error)
	}
	return own
}

func unknownPipeline(name string) error {
	return api.Errorf(http.StatusNotFound, "unknown pipeline %.100q; see the list of pipelines", name)
}
