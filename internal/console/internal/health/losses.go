package health

import (
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/run/pipeview"
)

// lossHeals is how long a pipeline must have run after a serious loss for that to be no problem any more. Time
// alone does not heal, or the loss of a nightly run would be gone by morning.
const lossHeals = time.Hour

// Loss is a loss of rows that is small or past, and so no problem.
type Loss struct {
	Pipeline string `json:"pipeline"`
	pipeview.Loss
}

// checkLosses makes one problem of a pipeline's serious losses, and lists the others.
func (r *Report) checkLosses(p pipeview.Pipeline) {
	problem := Problem{Kind: losing, Link: "#/pipelines/" + url.PathEscape(p.Name), Pipelines: []string{p.Name}, subject: p.Name}
	var causes []string
	onlyLate := true
	ranUntil := p.LastCommit
	if p.State == engine.StatusRunning { // without input it commits nothing
		ranUntil = r.Checked
	}
	for _, l := range p.Losses {
		if l.Kind == "clock" {
			ahead := problem
			ahead.Kind, ahead.Since = clockAhead, l.First
			ahead.Title, ahead.Cause = fmt.Sprintf("The time of pipeline %s is ahead of the clock", p.Name), l.Text
			r.add(ahead)
			continue
		}
		if l.Serious.IsZero() || ranUntil.Sub(l.Serious) >= lossHeals {
			r.Losses = append(r.Losses, Loss{p.Name, l})
			continue
		}
		if problem.Since.IsZero() || l.First.Before(problem.Since) {
			problem.Since = l.First
		}
		causes, onlyLate = append(causes, l.Text), onlyLate && l.Kind == "late"
	}
	if len(causes) == 0 {
		return
	}
	problem.Title, problem.Cause = fmt.Sprintf("Pipeline %s has lost rows", p.Name), strings.Join(causes, "\n")
	if onlyLate {
		problem.Title = fmt.Sprintf("The results of pipeline %s lack late rows", p.Name)
	}
	r.add(problem)
}
