package overview

import (
	"cmp"
	"slices"
	"time"

	"github.com/millrace/millrace/engine/internal/membership"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/statuslog"
)

// rejoinGrace is how long workers may take to join the group after a hold, before they count as lost.
const rejoinGrace = 30 * time.Second

// LastError is the last error that has ended a run, kept a run from starting, or made a run retry.
type LastError struct {
	Text   string // with secrets hidden; "" if there has been none
	Worker string
	At     time.Time
	// Refused is set if the error has kept a new version from starting, and the earlier workers still run.
	Refused bool
}

// PauseInfo records who has paused a pipeline, why and when.
type PauseInfo struct {
	By, Reason string
	At         time.Time
}

// addReports completes an overview of the group with what the status topic has.
func (f *facts) addReports(o *Overview) {
	b := f.board
	if order := f.order(); order.On {
		o.Pause, o.Held = &PauseInfo{order.By, order.Reason, order.At}, b.Hold.On
	}
	o.LastError = LastError{b.Failure.Text, b.Failure.Worker, b.Failure.At, b.Failure.Refused && len(f.workers) > 0 && !b.BegunSince(b.Failure.Offset)}
	o.Losses = b.Losses(f.now)
	leader, reported := f.leader()
	o.Version = leader.Version
	o.File = leader.File
	o.Dir = leader.Dir
	o.Suspended = leader.Suspended
	if len(f.workers) > 0 {
		f.addWorkers(o)
	} else {
		o.Status, o.Since = f.statusWithoutWorkers(leader, reported, o.LastCommit)
	}
	if o.LastError.Refused || o.Status == monitor.StatusFailed {
		o.LastError.Text = b.Failure.WithAdvice()
	}
	if o.Status == monitor.StatusPaused {
		o.Since = f.order().At
	}
	if f.layout == nil && reported {
		f.addCounters(o, leader)
	}
}

// order returns the hold if there is one, and else the pause.
func (f *facts) order() statuslog.Order {
	if f.board.Hold.On {
		return f.board.Hold
	}
	return f.board.Pause
}

// leader returns the report of the worker that has shard 0, or had it last. If that worker writes no reports, the result
// has only its version.
func (f *facts) leader() (_ statuslog.Report, reported bool) {
	i := slices.IndexFunc(f.workers, func(w membership.Worker) bool { return slices.Contains(w.Assigned, 0) })
	if i >= 0 {
		if r, ok := f.board.Of(f.workers[i].Name, f.workers[i].Version); ok {
			return r, true
		}
	}
	if i < 0 || f.board.Hold.On { // the worker of the command that holds the pipeline writes no report
		return f.board.Leader()
	}
	return statuslog.Report{Version: f.workers[i].Version}, false
}

// addWorkers gives the pipeline the most urgent status of the workers that have its shards.
func (f *facts) addWorkers(o *Overview) {
	vacant := o.Status == monitor.StatusStarting
	o.Status = monitor.StatusStandby
	for i := range o.Workers {
		w := &o.Workers[i]
		r, ok := f.board.Of(w.Name, w.Version)
		if !ok {
			r = statuslog.Report{}
		}
		w.Status, w.Host = r.Status, r.Host
		w.Build = r.Build
		// A group that rebalances reports no assignments, but its workers continue.
		if status := f.statusOf(r); (len(w.Shards) > 0 || vacant && r.Status == monitor.StatusRetrying) && monitor.Outranks(status, o.Status) {
			o.Status, o.Since = status, r.Since
		}
	}
	if vacant && monitor.Outranks(monitor.StatusStarting, o.Status) {
		o.Status, o.Since = monitor.StatusStarting, time.Time{}
	}
	if f.board.Hold.On && !slices.ContainsFunc(o.Workers, func(w Worker) bool { return w.Status != "" && w.Status != monitor.StatusPaused }) {
		o.Status = monitor.StatusPaused
	}
}

// statusOf returns the status of a worker that has a shard. It corrects the worker's report, which can be missing, or
// older than the group's assignment and the last pause.
func (f *facts) statusOf(r statuslog.Report) monitor.Status {
	switch pause := f.board.Pause; {
	case r.Status == monitor.StatusStandby:
		return monitor.StatusStarting
	case r.Status == monitor.StatusPaused && (!pause.On || r.Obeys != pause.Offset):
		return monitor.StatusRunning
	}
	return cmp.Or(r.Status, monitor.StatusRunning)
}

// statusWithoutWorkers returns the status of a pipeline that has no workers, and when that status began.
func (f *facts) statusWithoutWorkers(leader statuslog.Report, reported bool, lastCommit time.Time) (monitor.Status, time.Time) {
	b := f.board
	waited := leader.Status == monitor.StatusPaused || leader.Status == monitor.StatusStarting
	switch {
	case b.Hold.On:
		return monitor.StatusPaused, b.Hold.At
	case b.Failure.Fatal && (!reported || b.Failure.Offset > leader.Offset):
		return monitor.StatusFailed, b.Failure.At
	case leader.Status == monitor.StatusFailed:
		return monitor.StatusFailed, leader.Since
	case waited && leader.Led <= b.Hold.Offset && f.now.Sub(b.Hold.At).Abs() < rejoinGrace:
		return monitor.StatusStarting, b.Hold.At
	case reported && !monitor.Final(leader.Status):
		return monitor.StatusLost, later(leader.Written, lastCommit)
	case b.Pause.On:
		return monitor.StatusPaused, b.Pause.At
	case leader.Status == monitor.StatusEnded:
		return monitor.StatusFinished, leader.Since
	}
	return monitor.StatusStopped, leader.Since
}

// addCounters adds the counters of a pipeline of one shard, and the lag of sources that are not topics.
func (f *facts) addCounters(o *Overview, leader statuslog.Report) {
	stats, ok := countersOf(leader)
	if !ok {
		return
	}
	if len(f.workers) == 0 {
		stats.Lag = monitor.Lag{}
	}
	if stats.Lag.Rows > 0 { // a worker that stands still reports nothing
		stats.Lag.Time += max(0, f.now.Sub(leader.Written))
	}
	if !o.Lag.Known {
		o.Lag = stats.Lag
	}
	if o.Totals == nil {
		o.Totals = stats.Totals
	}
	stats.Epoch, stats.LastCommit = o.Epoch, o.LastCommit
	o.Stats = &stats
}

func countersOf(r statuslog.Report) (monitor.Stats, bool) {
	var reports monitor.Reports
	reports.Update([][]byte{r.Counters})
	return reports.Sum(nil)
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
