// Package health is the console's first page, /v1/health: what is broken, since when, and what to do.
// It reads the log with the caller's rights, and only when asked.
package health

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/console/internal/pipelines"
	"github.com/millrace/millrace/internal/run/pipeview"
)

// Report is the JSON of one check.
type Report struct {
	Checked  time.Time `json:"checked"`
	Problems []Problem `json:"problems"` // worst first
	Paused   []Paused  `json:"paused"`
	Losses   []Loss    `json:"losses"` // those that are no problem
	// Unchecked says what the check could not see. Only without it does an empty Problems mean that all is well.
	Unchecked []string       `json:"unchecked"`
	Nodes     map[string]int `json:"nodes"`     // how many are in each state
	Pipelines map[string]int `json:"pipelines"` // likewise
}

// Problem is one thing that is broken.
type Problem struct {
	Kind     string    `json:"kind"`
	Severity string    `json:"severity"`
	Title    string    `json:"title"`
	Cause    string    `json:"cause,omitempty"`
	Advice   string    `json:"advice"`
	Link     string    `json:"link"`
	Since    time.Time `json:"since"`
	// Noticed means that the log does not know when it began, and Since is when this console first saw it.
	Noticed bool `json:"since_noticed,omitempty"`
	// Pipelines are those that have the problem, with the same cause.
	Pipelines []string `json:"pipelines,omitempty"`
	// Tables has the suspended tables that Cause lists, each with its remedy.
	Tables []pipeview.SuspendedTable `json:"tables,omitempty"`

	subject   string // tells it from others of its kind, from one check to the next
	estimated bool   // Since is derived from a duration, and so wavers
}

// Paused is a pipeline that somebody has paused.
type Paused struct {
	Name   string    `json:"name"`
	By     string    `json:"by,omitempty"`
	Reason string    `json:"reason,omitempty"`
	Since  time.Time `json:"since,omitzero"`
}

// Routes returns the operation.
func Routes(all *pipelines.Resource) []api.Route {
	seen := &memory{}
	return []api.Route{{Pattern: "GET /v1/health", Handle: func(r *api.Request) (any, error) {
		return check(r.Context(), r, all, seen), nil
	}}}
}

func check(ctx context.Context, r *api.Request, all *pipelines.Resource, seen *memory) *Report {
	report := &Report{Problems: []Problem{}, Paused: []Paused{}, Losses: []Loss{}, Unchecked: []string{}, Nodes: map[string]int{}, Pipelines: map[string]int{}}
	var list pipelines.List
	var asking sync.WaitGroup
	listing, stopListing := context.WithCancel(ctx)
	defer stopListing()
	asking.Go(func() { list = all.Whole(listing, r) })
	noMajority := report.checkCluster(ctx, r.Cluster)
	if noMajority {
		stopListing() // it would wait for coordinators that nobody can elect
	}
	asking.Wait()
	if noMajority {
		list = pipelines.List{}
		report.Unchecked = append(report.Unchecked, "partitions and pipelines: their state is unknown without a majority")
	}

	report.Checked = pipeview.Time(time.Now())
	for _, p := range list.Pipelines {
		report.checkPipeline(p)
	}
	if list.Warning != "" {
		report.Unchecked = append(report.Unchecked, "pipelines: "+list.Warning)
	}
	seen.date(r.Viewer(), report)
	report.Problems = rank(group(report.Problems))
	return report
}

// add adds a problem of one of the kinds. It keeps advice that p has.
func (r *Report) add(p Problem) {
	k := kinds[rankOf(p.Kind)]
	p.Severity = k.severity
	p.Advice = cmp.Or(p.Advice, k.advice)
	p.Link = cmp.Or(p.Link, k.link)
	r.Problems = append(r.Problems, p)
}

// group merges the problems of pipelines that have the same cause, such as the death of their one process.
func group(problems []Problem) []Problem {
	groups := []Problem{}
	for _, p := range problems {
		i := slices.IndexFunc(groups, func(g Problem) bool { return len(p.Pipelines) > 0 && g.Kind == p.Kind && g.Cause == p.Cause })
		if i < 0 {
			groups = append(groups, p)
			continue
		}
		g := &groups[i]
		g.Pipelines, g.Link = append(g.Pipelines, p.Pipelines...), "#/pipelines"
		g.Title = fmt.Sprintf(kinds[rankOf(p.Kind)].many, len(g.Pipelines))
		if p.Since.Before(g.Since) != (p.Kind == lost) { // of the lost, the last sign of life is nearest to the loss
			g.Since, g.Noticed = p.Since, p.Noticed
		}
	}
	return groups
}

// rank puts the worst kind first, and within a kind the oldest problem.
func rank(problems []Problem) []Problem {
	slices.SortStableFunc(problems, func(a, b Problem) int { return cmp.Or(rankOf(a.Kind)-rankOf(b.Kind), a.Since.Compare(b.Since)) })
	return problems
}
