package main

import (
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/bench/internal/processes"
)

const (
	// trialsAtOnce saves waiting. Their twice as many workers take about one processor.
	trialsAtOnce = 12
	// The median of so many seconds counts, which leaves out the checkpoint and the collection that follow the history.
	steadySeconds = 5
	eventsASecond = int(time.Second / eventGap)
	steadyEvents  = steadySeconds * eventsASecond
)

var committedRows = regexp.MustCompile(`(?m)^millrace_pipeline_committed_rows_total\S* (\S+)`)

// A follower is a worker that reads a history, and then steady events.
type follower struct {
	cmd        *exec.Cmd
	job, admin string
	rows       int             // of its history
	seconds    []time.Duration // its processor time in each
	err        error
}

// measureHistories runs both sides of all trials at once, so that they have the same disturbances. A worker that
// waits for a processor commits less often, which hides a part of its growth. So it returns the trials that are near
// their limit instead of reporting them, and they should run again alone.
func (l *lab) measureHistories(ctx context.Context, trials []trial, r *report) (undecided []trial) {
	if ctx.Err() != nil {
		return nil
	}
	topics := map[int]string{} // by the rows of their history
	var followers []*follower
	follow := func(t trial, with program, rows int) {
		if topics[rows] == "" {
			topics[rows] = l.newJob()
			l.produce(ctx, l.ours, topics[rows], flat, rows)
		}
		f := &follower{job: l.newJob(), admin: l.freeAddress(), rows: rows}
		f.cmd = l.start(l.worker(with, f.job, l.fromTopic(ctx, t.pipeline, topics[rows]), f.admin))
		followers = append(followers, f)
	}
	for _, t := range trials {
		rows := int(float64(l.rows) / t.divide)
		follow(t, l.ours, rows)
		if t.versus == otherBuild {
			follow(t, l.other, rows)
		} else {
			follow(t, l.ours, rows/10)
		}
		for _, f := range followers[len(followers)-2:] { // before the next trial, so that each has the few commits of a backlog
			l.catchUp(ctx, f, 0)
		}
	}
	l.feed(ctx, topics, followers)
	for _, f := range followers {
		l.catchUp(ctx, f, steadyEvents)
	}
	for _, f := range followers {
		kill(f.cmd)
	}
	shared := l.err
	for i, t := range trials {
		ours, peer := followers[2*i], followers[2*i+1]
		l.err = cmp.Or(shared, ours.err, peer.err)
		rows := peer.rows + steadyEvents
		switch {
		case l.err != nil:
		case t.versus == otherBuild:
			l.compare(t, rows, l.totalOf(ctx, ours.job), l.totalOf(ctx, peer.job))
		case t.peer != nil:
			l.compare(t, rows, l.run(ctx, l.connected(l.ours, "query", peer.job+":results")), t.peer(ctx, l, l.ours, rows))
		}
		f := figure{ours: ours.perEvent(), peer: peer.perEvent()}
		if l.err == nil && l.repeat > 1 && len(trials) > 1 && t.exceeds(f, t.limit, 0.85) && !t.exceeds(f, t.limit, 1.3) {
			undecided = append(undecided, t)
		} else {
			r.add(t, f, l.err)
		}
	}
	_ = l.finish(ctx) // the trials have reported their errors
	return undecided
}

// catchUp waits until a follower has committed its history and so many more events, or has ended.
func (l *lab) catchUp(ctx context.Context, f *follower, more int) {
	l.await(ctx, "a worker to catch up", func() bool {
		if f.err == nil && processes.PrivateBytes(f.cmd.Process.Pid) == 0 {
			kill(f.cmd)
			f.err = fmt.Errorf("the worker ended: %s", f.cmd.Stderr)
		}
		var rows float64
		if found := committedRows.FindStringSubmatch(get(ctx, f.admin, "/metrics")); found != nil {
			rows, _ = strconv.ParseFloat(found[1], 64) // else it keeps waiting
		}
		return f.err != nil || int(rows) >= f.rows+more
	})
}

// feed continues each topic's history with steady events, and notes the followers' processor times.
func (l *lab) feed(ctx context.Context, topics map[int]string, followers []*follower) {
	pace := time.NewTicker(eventGap)
	defer pace.Stop()
	before := make([]time.Duration, len(followers))
	for sent := 0; l.err == nil; sent++ {
		if sent%eventsASecond == 0 {
			for i, f := range followers {
				now := processes.Time(f.cmd.Process.Pid)
				f.seconds = append(f.seconds, now-before[i])
				before[i] = now
			}
		}
		if sent == steadyEvents {
			return
		}
		var records []*kgo.Record
		for rows, topic := range topics {
			records = append(records, &kgo.Record{Topic: topic, Value: appendJSON(nil, flat, rows+sent)})
		}
		l.fail(l.client.ProduceSync(ctx, records...).FirstErr())
		<-pace.C
	}
}

// perEvent returns the nanoseconds of an event in the median second. The first element of seconds is the history's.
func (f *follower) perEvent() float64 {
	if len(f.seconds) <= steadySeconds {
		return 0
	}
	return float64(slices.Sorted(slices.Values(f.seconds[1:]))[steadySeconds/2]) / float64(eventsASecond)
}
