package monitor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/wait"
)

// Status is the stage of a pipeline's life.
type Status string

// The statuses of a worker. The last three are final.
const (
	StatusStarting   Status = "starting"   // creating topics and joining the group
	StatusStandby    Status = "standby"    // other workers run the pipeline
	StatusRestoring  Status = "restoring"  // loading positions and state
	StatusRebuilding Status = "rebuilding" // reading the input again for a changed operator
	StatusRunning    Status = "running"    // processing rows, or waiting for them
	StatusPaused     Status = "paused"     // reading no source until the pipeline is resumed
	StatusRetrying   Status = "retrying"   // a source or sink is unavailable, a program's code is stuck, or no epoch has succeeded since a transient failure
	StatusEnded      Status = "ended"      // all input was read and committed
	StatusStopped    Status = "stopped"    // the context of Run is done
	StatusFailed     Status = "failed"     // Run returned an error
)

// The statuses of a pipeline without workers. No worker reports them: an Overview derives them from the log.
const (
	StatusFinished Status = "finished" // its last worker has StatusEnded
	StatusLost     Status = "lost"     // its last worker has left no final report: it was killed, froze or was cut off
)

// urgency lists the statuses from least to most urgent. A worker or a pipeline has the most urgent status of any of its
// shards.
var urgency = []Status{
	StatusStandby, StatusPaused, StatusRunning, StatusStarting, StatusRestoring, StatusRebuilding, StatusRetrying, StatusEnded, StatusStopped, StatusFailed,
}

// Final reports whether a worker with this status has returned from Run.
func Final(s Status) bool { return Outranks(s, StatusRetrying) }

// Outranks reports whether a status is more urgent than another.
func Outranks(s, other Status) bool { return slices.Index(urgency, s) > slices.Index(urgency, other) }

// Lifecycle holds a shard's Status and the times of its epochs.
type Lifecycle struct {
	changed wait.Signal // may be nil

	mu                sync.Mutex
	status            Status
	cause             string
	since, lastCommit time.Time
	epochs, commits   histogram
	outages           map[outageKey]string // causes; any turns StatusRunning into StatusRetrying
}

// Set sets the status. Only StatusRetrying and StatusFailed have a cause.
func (l *Lifecycle) Set(s Status, cause string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.set(s, cause)
}

func (l *Lifecycle) set(s Status, cause string) {
	if s != l.status {
		l.since = time.Now()
		l.changed.Notify()
	}
	l.status, l.cause = s, cause
}

// Attempt sets a status that every retry passes through. It leaves StatusRetrying in place, so
// that a pipeline that keeps failing does not look healthy between its failures.
func (l *Lifecycle) Attempt(s Status) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.status != StatusRetrying {
		l.set(s, "")
	}
}

// outageKey identifies who has reported an outage of a node. The reporters are kept apart, so that a source's lag meter
// does not end an outage that the connector has reported.
type outageKey struct {
	node  *dsl.Node
	meter bool
	stuck *Watchdog // set if the report is not of an unavailable system, but of the node's code being stuck
}

// outageOf returns why a node is unavailable, or "".
func (l *Lifecycle) outageOf(n *dsl.Node) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.causeOf(n)
}

func (l *Lifecycle) causeOf(n *dsl.Node) string {
	return cmp.Or(l.outages[outageKey{node: n}], l.outages[outageKey{node: n, meter: true}])
}

// setOutage records why a node is unavailable, or with cause "" that it is available. changed reports whether an outage
// began or ended, and anyOfKind whether any node of the same kind now has an outage. sharing lists the nodes that use
// the same connection: changed is false while another of them has an outage, so they are logged as one.
func (l *Lifecycle) setOutage(of outageKey, cause string, sharing ...*dsl.Node) (changed, anyOfKind bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	hadAny, had := len(l.outages) > 0, l.causeOf(of.node) != ""
	switch {
	case cause == "":
		delete(l.outages, of)
	case hadAny:
		l.outages[of] = cause
	default:
		l.outages = map[outageKey]string{of: cause}
	}
	if hadAny != (len(l.outages) > 0) && l.status == StatusRunning {
		l.since = time.Now()
		l.changed.Notify()
	}
	for key := range l.outages {
		anyOfKind = anyOfKind || key.node.Kind == of.node.Kind && key.stuck == nil
	}
	othersHave := slices.ContainsFunc(sharing, func(n *dsl.Node) bool { return n != of.node && l.causeOf(n) != "" })
	return had != (l.causeOf(of.node) != "") && !othersHave, anyOfKind
}

// Committed records a commit that has just ended. epoch is when the epoch began, and commit is when its commit began.
func (l *Lifecycle) Committed(epoch, commit time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lastCommit = time.Now()
	l.epochs.add(l.lastCommit.Sub(epoch))
	l.commits.add(l.lastCommit.Sub(commit))
}

func (l *Lifecycle) report(s *Stats) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s.Status = l.status
	s.Cause = l.cause
	s.StatusSince = l.since
	s.LastCommit = l.lastCommit
	if l.status == StatusRunning && len(l.outages) > 0 {
		s.Status, s.Cause = StatusRetrying, slices.Min(slices.Collect(maps.Values(l.outages)))
	}
	s.EpochDurations, s.CommitDurations = l.epochs.snapshot(), l.commits.snapshot()
}

// reportOutage shows in the status and the log that a source or sink is unavailable, or with a nil error that it is
// available. A connector retries silently and an idle pipeline commits nothing, so no failed epoch would reveal the
// outage.
func (p *Progress) reportOutage(of outageKey, err error) {
	kind, cause := of.node.Kind.String(), ""
	if err != nil {
		cause = p.graph.Hide(fmt.Sprintf("%s %s: %v", kind, of.node.Name, err))
	}
	members, names := p.changefeedMembers(of.node)
	// The end of an outage is a warning too, so that every log level that shows the beginning also shows the end.
	switch changed, anyOfKind := p.Life.setOutage(of, cause, members...); {
	case !changed:
	case err != nil:
		p.logger.Warn("a "+kind+" is unavailable; retrying", "error", p.graph.Hide(fmt.Sprintf("%s %s: %v", kind, names, err)))
	case anyOfKind:
		p.logger.Warn("a "+kind+" is available again", kind, names)
	default:
		p.logger.Warn("the "+kind+"s are available again", kind, names)
	}
}

// changefeedMembers returns the sources that share a changefeed with n, including n, and their names. For any other node
// it returns nil and the node's own name.
func (p *Progress) changefeedMembers(n *dsl.Node) ([]*dsl.Node, string) {
	if n.Source == nil || n.Source.Changefeed == nil {
		return nil, n.Name
	}
	for _, feed := range p.graph.Changefeeds() {
		if slices.Contains(feed.Members, n) {
			var names []string
			for _, m := range feed.Members {
				names = append(names, m.Name)
			}
			return feed.Members, strings.Join(names, ", ")
		}
	}
	return nil, n.Name
}

// ForgetOutage stops showing the outage that a connector has reported, without logging that the outage is over.
func (p *Progress) ForgetOutage(n *dsl.Node) { p.Life.setOutage(outageKey{node: n}, "") }

// Status returns the same value as Snapshot().Status, at a fraction of the cost.
func (w *worker) Status() Status {
	status := StatusStandby
	for _, shard := range w.all() {
		var s Stats
		shard.Life.report(&s)
		if Outranks(s.Status, status) {
			status = s.Status
		}
	}
	return status
}
