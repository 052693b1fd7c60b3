package health

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/console/internal/pipelines"
	"github.com/millrace/millrace/internal/run/pipeview"
)

const (
	// maxLag is how long a record can wait for a running pipeline before that is a problem.
	maxLag = time.Minute
	// maxWait is how long shards can wait for one of them. A hand-over takes less.
	maxWait = 10 * time.Second
	// Lag rises and falls with each commit, so its trend needs readings this far apart.
	minTrend, maxTrend = 10 * time.Second, time.Minute
)

func (r *Report) checkPipeline(p pipeview.Pipeline) {
	if p.State == engine.StatusEnded {
		p.State = engine.StatusFinished
	}
	r.Pipelines[string(p.State)]++
	if p.Warning != "" && p.State != pipelines.StatusUnknown { // the list has that one's warning
		r.Unchecked = append(r.Unchecked, "pipeline "+p.Name+": "+p.Warning)
	}
	add := func(kind, title, cause string, since time.Time) {
		r.add(Problem{
			Kind: kind, Title: fmt.Sprintf(title, p.Name), Cause: cause, Since: since, Link: "#/pipelines/" + url.PathEscape(p.Name),
			Pipelines: []string{p.Name}, subject: p.Name, estimated: kind == lagging || kind == waiting || kind == stalled,
		})
	}
	if e := p.LastError; e != nil && e.Refused {
		add(refused, "A new worker or version of pipeline %s could not start", e.Text, e.At)
	}
	switch {
	case p.State == engine.StatusFailed:
		add(failed, "Pipeline %s has failed", p.Error, p.Since)
	case p.State == engine.StatusLost:
		add(lost, "Pipeline %s is lost", "its worker sends no heartbeat and left no final report: it was killed, is frozen, or cannot reach the log", p.Since)
	case p.State == engine.StatusRetrying:
		add(retrying, "Pipeline %s is retrying", p.Error, p.Since)
	case p.State != engine.StatusRunning:
	case p.Waiting != nil && p.Waiting.Seconds >= maxWait.Seconds():
		add(waiting, "Pipeline %s waits for a worker", awaited(p), before(r.Checked, p.Waiting.Seconds))
	case p.LagSeconds != nil && *p.LagSeconds >= maxLag.Seconds() && p.LagRows != nil:
		title, trend := lagTrend(p.History)
		age := time.Duration(*p.LagSeconds) * time.Second
		add(lagging, title, fmt.Sprintf("%d records wait, the oldest for %v%s%s", *p.LagRows, age, trend, causesOfLag(p)), before(r.Checked, *p.LagSeconds))
	}
	if stalls := p.Stalls(); len(stalls) > 0 {
		longest := slices.MaxFunc(stalls, func(a, b pipeview.Delay) int { return cmp.Compare(a.Seconds, b.Seconds) })
		add(stalled, "The results of pipeline %s wait, while input keeps coming", lines(stalls, func(d pipeview.Delay) string { return d.Text }), before(r.Checked, longest.Seconds))
	}
	if len(p.EmptyTopics) > 0 {
		add(emptyTopic, "Pipeline %s reads a topic that has never had a record", lines(p.EmptyTopics, func(t pipeview.EmptyTopic) string { return t.Text }), p.Since)
	}
	if len(p.Suspended) > 0 {
		add(suspended, "Pipeline %s has suspended tables", lines(p.Suspended, func(t pipeview.SuspendedTable) string { return t.Text }), time.Time{})
		r.Problems[len(r.Problems)-1].Tables = p.Suspended
	}
	r.checkLosses(p)
	switch why := p.Pause; {
	case why != nil && why.Held:
		add(held, "Pipeline %s is held by a command", cmp.Or(why.Reason, "a command")+", begun by "+cmp.Or(why.By, "someone"), why.At)
	case why != nil:
		r.Paused = append(r.Paused, Paused{p.Name, why.By, why.Reason, why.At})
	case p.State == engine.StatusPaused:
		r.Paused = append(r.Paused, Paused{Name: p.Name, Since: p.Since})
	}
}

// causesOfLag returns a further line for each source that waits behind an open transaction, and for a quota.
func causesOfLag(p pipeview.Pipeline) (lines string) {
	for _, d := range p.Delays {
		if d.Cause == "transaction" || d.Cause == "quota" {
			lines += "\n" + d.Text
		}
	}
	return lines
}

// lines returns a line for each item.
func lines[T any](items []T, text func(T) string) string {
	var all []string
	for _, item := range items {
		all = append(all, text(item))
	}
	return strings.Join(all, "\n")
}

// awaited names the shards that hold up the others, and their workers.
func awaited(p pipeview.Pipeline) string {
	var shards []string
	for _, k := range p.Waiting.Shards {
		worker := "no worker"
		if k < len(p.Shards) {
			worker = cmp.Or(p.Shards[k].Worker, worker)
		}
		shards = append(shards, fmt.Sprintf("shard %d (%s)", k, worker))
	}
	return "the other shards wait for " + strings.Join(shards, " and ")
}

// lagTrend returns the title for a pipeline that is behind, and how its lag has changed if that is known.
func lagTrend(history []pipeview.Point) (title, trend string) {
	for _, was := range history {
		now := history[len(history)-1]
		span := now.Time.Sub(was.Time).Round(time.Second)
		switch {
		case was.LagRows == nil || now.LagRows == nil || span < minTrend || span > maxTrend:
		case *now.LagRows > *was.LagRows:
			return "The lag of pipeline %s is growing", fmt.Sprintf("; %d more than %v ago", *now.LagRows-*was.LagRows, span)
		case *now.LagRows < *was.LagRows:
			return "Pipeline %s is catching up", fmt.Sprintf("; %d fewer than %v ago", *was.LagRows-*now.LagRows, span)
		}
	}
	return "Pipeline %s is behind its input", ""
}

func before(t time.Time, seconds float64) time.Time {
	return t.Add(-time.Duration(seconds * float64(time.Second)))
}
