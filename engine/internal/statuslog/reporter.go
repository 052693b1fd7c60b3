package statuslog

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/membership"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/internal/storage/errno"
	"github.com/millrace/millrace/internal/text/shell"
	"github.com/millrace/millrace/internal/wait"
)

const (
	// A worker reports a new status within reportGap, and new counters within countEvery. Otherwise it reports every
	// aliveEvery, which shows roughly when a lost worker was last alive.
	reportGap  = 50 * time.Millisecond
	countEvery = 2 * time.Second
	aliveEvery = time.Minute
	// recoveredAfter is how long a run without input must be running or on standby before the previous run's failure
	// counts as over.
	recoveredAfter = time.Minute
	// writeTimeout bounds a report, so that a log that is out of reach does not hold up the end of a run.
	writeTimeout = 3 * time.Second
	// throttledTimeout replaces it under a quota, where a report waits for the throttles of the results before it.
	throttledTimeout = time.Minute
	// A report names at most maxSuspended tables and explains maxExplained, so that it fits into a record.
	maxSuspended, maxExplained = 1000, 20
)

// backoff paces the attempts to use the topic.
var backoff = wait.Backoff{First: 100 * time.Millisecond, Max: time.Minute}

// ReporterOptions configures a Reporter.
type ReporterOptions struct {
	Client    *client.Client
	Pipeline  string
	Principal string // for the warning about ACLs; "" if unknown
	Logger    *slog.Logger
	Progress  *monitor.Progress
	Self      Report     // the fields that describe the process
	Graph     *dsl.Graph // the graph that Outputs describes
	Outputs   []byte     // the value for outputs.Key, or nil
	Mute      bool       // the run writes only its losses, at its end, and ignores pauses
	// Recount is set for the run of a rewind, which is Mute. It names the nodes whose losses the workers count again.
	Recount monitor.Recount
	// Standing is the losses that the epoch of a rewind records.
	Standing []monitor.Loss
}

// Reporter is one run's link to the status topic. It follows the pauses and holds in the topic, and writes reports once
// the run joins the group. If access to the topic is denied, it warns once and the run continues without the topic.
type Reporter struct {
	ReporterOptions
	*Topic
	key            string
	readable       wait.Signal // the topic has been read, so it can be followed
	warnOnce       sync.Once
	background     sync.WaitGroup
	stop           context.CancelFunc
	baseOutputs    *outputsRecord  // the topic's record from which PrepareOutputs has last derived the outputs
	rewinds        outputs.Rewinds // the rewinds with which it has derived them
	standing       *[]monitor.Loss // the standing losses in the topic; nil until UpdateStanding has read them
	history        outputs.History // the history that publishOutputs has last received
	derivedOutputs []byte          // Outputs, with the marks that follow from baseOutputs and rewinds

	mu           sync.Mutex
	began, led   int64
	tookOver     int64   // led, as of the last take-over that succeeded
	described    []byte  // derivedOutputs with the history: the value for outputs.Key
	usable       bool    // the topic has been read
	needsCleanup bool    // the topic may have reports of runs that are gone; see staleTombstones
	inherited    Failure // the previous run's failure, until this run has recovered from it

	writeLock wait.Lock // guards the fields below, and is held across requests
	producer  *client.Producer
	last      reportDigest
	losses    lossTotals
	replaced  *outputsRecord // the record that this run has last overwritten with its outputs
	lastAt    time.Time
	since     time.Time // Report.Since of the last report
	deniedAt  time.Time // a broker logs each denial, so a report is tried again only after backoff.Max
}

// reportDigest holds the values whose change is worth a new report.
type reportDigest struct {
	status                     monitor.Status
	cause, suspended           string
	began, led, obeys          int64
	in, out, written           int64
	late, errors, lag, backlog int64
	lagKnown, throttled        bool
	frontChanges, migrated     int64
}

// Start returns a reporter that works in the background, until Finish.
func Start(ctx context.Context, o ReporterOptions) *Reporter {
	r := &Reporter{ReporterOptions: o, Topic: NewTopic(o.Pipeline), key: reportKey + rand.Text(), readable: wait.NewSignal(), writeLock: wait.NewLock()}
	ctx, r.stop = context.WithCancel(ctx)
	if !o.Mute {
		r.background.Go(func() { r.follow(ctx) })
		r.background.Go(func() { r.keepReporting(ctx) })
	}
	return r
}

// Refresh reads the pauses and holds that were written before the call. It returns an error only if another attempt may
// succeed.
func (r *Reporter) Refresh(ctx context.Context) error {
	if r.Mute {
		return nil
	}
	err := r.CatchUp(ctx, r.Client)
	if err == nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.usable = true
		r.readable.Notify()
	}
	return r.tolerate(ctx, err)
}

// Joining creates the topic, and begins the reports. Call it before each time that the run joins the group.
func (r *Reporter) Joining(ctx context.Context) error {
	if r.Mute {
		return nil
	}
	if err := r.tolerate(ctx, r.Create(ctx, r.Client)); err != nil {
		return err
	}
	defer r.readable.Notify() // an ACL that is granted later takes effect
	return r.advanceSequence(ctx, &r.began)
}

// Leading is like Refresh, for a run that has just got shard 0. It also gives the run a new Report.Led.
func (r *Reporter) Leading(ctx context.Context) error { return r.advanceSequence(ctx, &r.led) }

func (r *Reporter) advanceSequence(ctx context.Context, stamp *int64) error {
	if err := r.Refresh(ctx); err != nil {
		return err
	}
	board := r.Board()
	if !r.writeLock.Acquire(ctx) {
		return ctx.Err()
	}
	r.losses.followRewind(board, r.Progress)
	r.writeLock.Release()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.led == 0 {
		r.inherited = board.unresolvedFailure()
	}
	*stamp, r.needsCleanup = max(board.nextSequence(), r.began+1), true
	r.Progress.Changed.Notify()
	return nil
}

// tolerate returns err if it may be temporary, and otherwise nil. It warns of missing ACLs, ignores a topic that does
// not exist yet, and logs any other error at debug level.
func (r *Reporter) tolerate(ctx context.Context, err error) error {
	switch {
	case err == nil, errors.Is(err, client.ErrUnknownTopic):
		return nil
	case ctx.Err() != nil, errors.Is(err, client.ErrRetriable), errno.IsNetwork(err):
		return err
	case errors.Is(err, client.ErrNotAuthorized):
		r.warn(fmt.Sprintf("an administrator can allow that with: millrace acl create --allow %s --operation create,read,write --topic %s",
			shell.Quote(cmp.Or(r.Principal, "User:NAME")), r.Name()))
	default:
		r.Logger.Debug("could not use the status topic", "error", err) // follow tries again, and warns if the error lasts
	}
	return nil
}

func (r *Reporter) warn(why string) {
	r.warnOnce.Do(func() { r.Logger.Warn("this worker cannot report its status or be paused; " + why) })
}

// follow keeps the board current, from when the topic has been read or should exist.
func (r *Reporter) follow(ctx context.Context) {
	select {
	case <-r.readable:
	case <-ctx.Done():
		return
	}
	for n := 0; ; n++ {
		began, err := time.Now(), r.open(ctx)
		if err == nil {
			err = r.Follow(ctx, r.Client)
		}
		if r.tolerate(ctx, err) == nil && backoff.Delay(n) == backoff.Max {
			r.warn(err.Error())
		}
		if time.Since(began) > backoff.Max {
			n = 0
		}
		select {
		case <-time.After(backoff.Delay(n)):
		case <-r.readable:
		case <-ctx.Done():
			return
		}
	}
}

// open reads the topic. It creates the topic only if the run has never read it, since a topic that has vanished may mean
// that someone is deleting the pipeline.
func (r *Reporter) open(ctx context.Context) error {
	r.mu.Lock()
	usable := r.usable
	r.mu.Unlock()
	if !usable {
		if err := r.Create(ctx, r.Client); err != nil {
			return err
		}
	}
	err := r.CatchUp(ctx, r.Client)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.usable = r.usable || err == nil
	return err
}

func (r *Reporter) keepReporting(ctx context.Context) {
	tick := time.NewTicker(countEvery)
	defer tick.Stop()
	for paused, held := false, false; wait.For(ctx, reportGap) == nil; {
		pause, hold, changed := r.Orders()
		if paused != (pause.On || hold.On) || held != hold.On {
			paused, held = pause.On || hold.On, hold.On
			r.announce(pause, hold)
		}
		r.report(ctx, "", "")
		select {
		case <-r.Progress.Changed:
		case <-changed:
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

// announce logs a pause or its end. The end is a warning too, so that every log level that shows the beginning also
// shows the end.
func (r *Reporter) announce(pause, hold Order) {
	switch {
	case hold.On:
		r.Logger.Warn("the pipeline is held until a command is done; if that command has ended, repeat it", "by", hold.By, "reason", hold.Reason)
	case pause.On:
		r.Logger.Warn("the pipeline is paused until `millrace pipeline resume "+r.Pipeline+"`", "by", pause.By, "reason", pause.Reason)
	default:
		r.Logger.Warn("the pipeline is resumed")
	}
}

// Leaving reports the status that the run is about to have, and the cause of a failure. Call it before the run leaves
// the group, or the run would look lost until it has closed its stores.
func (r *Reporter) Leaving(status monitor.Status, cause string) {
	r.report(context.Background(), status, cause)
}

// report writes a report if anything has changed or aliveEvery has passed. Unless status is "", status and cause replace
// the run's current status and cause.
func (r *Reporter) report(ctx context.Context, status monitor.Status, cause string) {
	ctx, cancel := context.WithTimeout(ctx, r.timeout())
	defer cancel()
	if !r.writeLock.Acquire(ctx) {
		return
	}
	defer r.writeLock.Release()
	r.mu.Lock()
	began := r.began
	led := r.led
	usable := r.usable
	untidy := r.needsCleanup
	r.mu.Unlock()
	if began == 0 || !usable || time.Since(r.deniedAt) < backoff.Max {
		return
	}
	defer r.describeOutputs(ctx) // after the report, from which the previous run learns that it no longer leads
	frontChanges := r.Progress.WatermarkStatusChanges.Load()
	stats, counters := r.Progress.Summary()
	if status == "" && monitor.Final(r.last.status) && !monitor.Final(stats.Status) {
		return // the run is ending
	}
	board, report := r.Board(), r.Self
	report.Began = began
	report.Led = led
	report.Obeys = board.Pause.Offset
	report.Status, report.Since = stats.Status, stats.StatusSince
	if status != "" && status != stats.Status {
		report.Status = status
		report.Since = time.Now()
		stats.Cause = cause
	}
	r.clearInheritedFailure(stats)
	report.Since = r.statusSince(report.Status, stats.Cause, report.Since)
	report.Suspended = abridge(stats.Suspended)
	now := digestOf(report, stats)
	now.frontChanges, now.throttled = frontChanges, r.Progress.Throttle().Lasts(time.Now())
	losses, lossState := r.losses.update(board, report.Worker, r.Progress, stats)
	if _, listed := board.reports[r.key]; now == r.last && losses == nil && !untidy && (listed || time.Since(r.lastAt) < countEvery) && time.Since(r.lastAt) < aliveEvery {
		return
	}
	report.Counters = counters()
	entries := []Entry{{r.key, report}}
	if now.cause != "" && now.cause != r.last.cause {
		failure := Failure{Text: Shorten(now.cause), Worker: report.Worker, At: time.Now()}
		if report.Status == monitor.StatusFailed {
			failure.At = report.Since
		}
		entries = slices.Insert(entries, 0, Entry{FailureKey, failure})
	}
	if untidy {
		entries = append(entries, r.staleTombstones(ctx, board, report)...)
	}
	if r.send(ctx, append(entries, losses...)) {
		r.losses.written = lossState
		r.last = now
		r.lastAt = time.Now()
		r.since = report.Since
		r.mu.Lock()
		defer r.mu.Unlock()
		r.needsCleanup = r.began != began || r.led != led
	}
}

// timeout returns how long a report may take.
func (r *Reporter) timeout() time.Duration {
	if r.Progress.Throttle().Lasts(time.Now()) {
		return throttledTimeout
	}
	return writeTimeout
}

// clearInheritedFailure forgets the previous run's failure, once this run has read rows or has been healthy for
// recoveredAfter.
func (r *Reporter) clearInheritedFailure(s monitor.Stats) {
	healthy := r.last.status == monitor.StatusRunning || r.last.status == monitor.StatusStandby
	if s.RowsIn > 0 || healthy && time.Since(r.since) >= recoveredAfter {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.inherited = Failure{}
	}
}

// statusSince returns the time to report as the beginning of a status. That is since, with two exceptions. A final
// status keeps the time that Leaving has already reported, since the run sets that status a moment later. And a failure
// that only repeats the previous run's failure keeps the earlier time.
func (r *Reporter) statusSince(status monitor.Status, cause string, since time.Time) time.Time {
	switch {
	case monitor.Final(status) && status == r.last.status:
		return r.since
	case status == monitor.StatusFailed:
		r.mu.Lock()
		defer r.mu.Unlock()
		return r.inherited.firstTime(cause, since)
	}
	return since
}

// abridge shortens a list for a report, in place.
func abridge(tables []monitor.SuspendedTable) []monitor.SuspendedTable {
	tables = tables[:min(len(tables), maxSuspended)]
	for i := range tables {
		t := &tables[i]
		t.Reason, t.Fix = Shorten(t.Reason), Shorten(t.Fix)
		if i >= maxExplained {
			t.Reason, t.Fix = "see the worker's output", ""
		}
	}
	return tables
}

func digestOf(r Report, s monitor.Stats) reportDigest {
	g := reportDigest{r.Status, s.Cause, fmt.Sprint(r.Suspended), r.Began, r.Led, r.Obeys, s.RowsIn, s.RowsOut, s.RowsWritten, s.Late, s.Errors, s.Lag.Rows, 0, s.Lag.Known, false, 0, 0}
	for _, n := range s.Nodes {
		g.backlog += n.Remote.BacklogBytes
		g.migrated += n.Migration.Done + n.Migration.Visited
	}
	return g
}

// staleTombstones returns tombstones for the reports of runs that are gone, and for expired losses and output marks. A
// run that only seems gone, because it is frozen or about to join, notices that its report is missing and writes it
// again.
func (r *Reporter) staleTombstones(ctx context.Context, board Board, own Report) (entries []Entry) {
	workers, err := membership.Describe(ctx, r.Client, r.Pipeline)
	if err != nil {
		return nil // the next run cleans up
	}
	names := []string{own.Worker}
	for _, w := range workers {
		names = append(names, w.Name)
	}
	entries = board.expiredLosses(time.Now())
	for _, key := range outputs.Expired(ctx, r.Client, r.outdatedMarks()) {
		entries = append(entries, Entry{Key: key})
	}
	own.Key = r.key
	board.reports[r.key] = own
	for _, key := range board.outdated(names) {
		if key != r.key {
			entries = append(entries, Entry{Key: key})
		}
	}
	return entries
}

// send writes the entries, and reports whether that succeeded. The caller holds r.writeLock.
func (r *Reporter) send(ctx context.Context, entries []Entry) bool {
	if r.producer == nil {
		r.producer = r.Client.NewProducer(client.ProducerOptions{Logger: slog.New(slog.DiscardHandler)}) // the shards already log an outage
	}
	err := r.write(ctx, r.producer, entries)
	if err != nil {
		_, _ = r.tolerate(ctx, err), r.producer.Close()
		r.producer = nil
	}
	if errors.Is(err, client.ErrNotAuthorized) {
		r.deniedAt = time.Now()
	}
	return err == nil
}

// Finish writes how the run has ended, which its Progress must show, and ends the goroutines. If the run was
// replaced by another process of its name, it only removes its report.
func (r *Reporter) Finish(replaced bool) {
	r.stop()
	r.background.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), r.timeout())
	defer cancel()
	switch stats := r.Progress.Snapshot(); {
	case r.Mute:
		if len(stats.Losses)+len(r.Recount)+len(r.Standing) > 0 && r.CatchUp(ctx, r.Client) == nil {
			board := r.Board()
			ended := board.endLosses(r.Recount)
			if !slices.Equal(board.standingLosses, r.Standing) {
				ended = append(ended, standingEntry(r.Standing))
			}
			losses, _ := r.losses.update(board, r.Self.Worker, r.Progress, stats)
			r.send(ctx, append(ended, losses...))
		}
	case replaced:
		r.send(ctx, []Entry{{Key: r.key}})
	case stats.Status == monitor.StatusFailed:
		r.clearInheritedFailure(stats)
		failure := Failure{Text: stats.Cause, Worker: r.Self.Worker, At: r.statusSince(stats.Status, stats.Cause, stats.StatusSince)}
		if err := r.Fail(ctx, r.Client, failure, r.began > 0); err != nil {
			r.Logger.Debug("could not report the failure", "error", err)
		}
		fallthrough
	default:
		r.report(ctx, stats.Status, stats.Cause)
	}
	if r.producer != nil {
		_ = r.producer.Close() // it has nothing left to send
	}
}
