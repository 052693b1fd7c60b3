// Package overview describes a pipeline from what its workers leave in the log: the group, its offsets,
// the layout, each shard's last epoch and report, and the status topic. It needs no pipeline file, asks no worker, and
// changes nothing.
package overview

import (
	"slices"
	"time"

	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/engine/internal/membership"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/statuslog"
	"github.com/millrace/millrace/internal/kafka/client"
)

// usualWait is how long a shard can be ahead of another while nothing is wrong: their epochs do not end
// at the same moment.
const usualWait = 2 * time.Second

// Overview is a pipeline as the log knows it.
type Overview struct {
	// Status is StatusStarting while a shard has no worker, and otherwise the most urgent status that the shards'
	// workers report. Without workers it is StatusFailed, StatusFinished, StatusStopped, StatusLost or StatusPaused. A
	// worker that has died or frozen counts until its session expires.
	Status     monitor.Status
	Epoch      uint64      // the last epoch that every shard has committed
	LastCommit time.Time   // the last commit of the shard that has not committed for longest; zero if unknown
	Watermark  time.Time   // the least watermark of the shards; zero if none has one
	Lag        monitor.Lag // as in Shard
	Offsets    int64       // the sum of the committed offsets of all input partitions

	Shards  []Shard  // by number; empty only if the caller may not read the layout
	Workers []Worker // by name

	// Awaited lists the shards that the other shards have been waiting for, and Waited is for how long. Both are set
	// only if the wait is longer than usual.
	Awaited []int
	Waited  time.Duration

	// Totals counts the rows of all committed epochs. Without read on the splits topic it is the copy in the last report,
	// which has no causes, and which a pipeline of several shards lacks.
	Totals monitor.Totals
	// Stats adds up the shards' counters, which they report once a second. Each shard counts since it came to its
	// worker. A pipeline of one shard reports every two seconds, and keeps the counters of its last run. It is nil if
	// nothing was reported.
	Stats *monitor.Stats

	// Since is when the pipeline got its Status; for StatusLost, its last sign of life. It is zero if unknown.
	Since time.Time
	// Version, File and Dir describe the worker that has shard 0, or had it last; see engine.Options.
	Version, File, Dir string
	LastError          LastError
	// Losses are the totals of all workers and runs. A loss that has not happened for a week is left out.
	Losses []monitor.Loss
	// Suspended lists the suspended tables that the worker with shard 0 has last reported.
	Suspended []monitor.SuspendedTable
	// EmptyTopics is set once the pipeline has been running for 30 seconds.
	EmptyTopics []EmptyTopic
	// Pause is set while a pause is ordered, also before the workers have paused and after they have failed.
	Pause *PauseInfo
	// Held is set if Pause describes a hold. Workers then wait outside the group, and are not in Workers.
	Held bool
	// Warning explains what is not shown because a topic could not be read, or is "".
	Warning string
}

// Shard is one shard of an Overview.
type Shard struct {
	Worker   string   // "" if the shard has no worker
	Standbys []string // the other workers that keep some of its state warm
	// StatePartitions and InputPartitions count the partitions that the shard has. StatePartitions is 0 in a pipeline of
	// one shard.
	StatePartitions, InputPartitions int

	Epoch      uint64
	LastCommit time.Time
	Draining   bool  // the shard reads no source, so that the layout can change
	Rows       int64 // the rows that its sources have read in the committed epochs of this layout
	// Lag counts the uncommitted offsets of the shard's input partitions, whether or not its worker responds. It
	// leaves out deleted records. Lag.Time is 0 if it is unknown.
	Lag       monitor.Lag
	Watermark time.Time // the least watermark of its input partitions; zero if none has one
}

// Worker is a member of a pipeline's group.
type Worker struct {
	Name    string
	Version string // identifies the pipeline that the worker was started with
	Console string // see engine.Options.Console
	Shards  []int  // the shards that the worker runs
	Why     string // why the worker stands by, if it runs no shard

	// Status and Host are "" if the worker writes no reports. Such a worker cannot be paused either.
	Status monitor.Status
	Host   string
	// Build identifies the worker's executable, whose Go code Version does not cover. It is "" if the worker reports none.
	Build string
}

// facts is what an Observer has read from the log at one moment. An Overview is computed from it without further I/O.
type facts struct {
	now     time.Time
	workers []membership.Worker
	inputs  map[client.TopicPartition]input
	layout  *layout.Layout // nil unless the pipeline is distributed
	shards  []shardFacts   // a single entry if layout is nil
	denied  bool           // the caller may not read the layout, so the pipeline may be distributed
	board   statuslog.Board
	totals  monitor.Totals // nil if the caller may not read them
}

// input is an input partition.
type input struct {
	offset, watermark int64     // as committed
	from, end         int64     // the offsets that wait
	waitsSince        time.Time // of the oldest of them; zero if unknown
}

type shardFacts struct {
	epoch           uint64
	committed       time.Time
	draining, quiet bool
	rows            int64
}

func (f *facts) overview() Overview {
	o := Overview{Status: monitor.StatusRunning, Epoch: f.shards[0].epoch, Totals: f.totals}
	for k := range f.shards {
		s := f.shard(k)
		if s.Worker == "" {
			o.Status = monitor.StatusStarting
		}
		o.Epoch = min(o.Epoch, s.Epoch)
		o.LastCommit = earlier(o.LastCommit, s.LastCommit)
		o.Watermark = earlier(o.Watermark, s.Watermark)
		o.Lag = monitor.Lag{Known: o.Lag.Known || s.Lag.Known, Rows: o.Lag.Rows + s.Lag.Rows, Time: max(o.Lag.Time, s.Lag.Time)}
		o.Shards = append(o.Shards, s)
	}
	for _, in := range f.inputs {
		o.Offsets += in.offset
	}
	for _, w := range f.workers {
		o.Workers = append(o.Workers, f.worker(w))
	}
	if f.denied {
		o.Shards = nil
	}
	if len(f.workers) == 0 {
		o.Status = monitor.StatusStopped
	} else if awaited, since := f.awaited(o.Epoch); len(awaited) > 0 && f.now.Sub(since) > usualWait {
		o.Awaited, o.Waited = awaited, f.now.Sub(since)
	}
	f.addReports(&o)
	monitor.CountLosses(o.Losses, o.Totals)
	return o
}

func (f *facts) shard(k int) Shard {
	known := f.shards[k]
	s := Shard{Epoch: known.epoch, LastCommit: known.committed, Draining: known.draining, Rows: known.rows}
	var state []int32
	if f.layout != nil {
		state = layout.Partitions(f.layout.State, k)
	}
	isOwn := func(partition int32) bool { return f.layout == nil || slices.Contains(state, partition) }
	for _, w := range f.workers {
		if slices.Contains(w.Assigned, k) {
			s.Worker = w.Name
		} else if slices.ContainsFunc(w.Follow, isOwn) {
			s.Standbys = append(s.Standbys, w.Name)
		}
	}
	s.StatePartitions, s.Lag.Known = len(state), len(f.inputs) > 0
	for tp, in := range f.inputs {
		if f.readerOf(tp) == k {
			s.InputPartitions++
			s.Lag.Rows += max(0, in.end-in.from)
			if !in.waitsSince.IsZero() {
				s.Lag.Time = max(s.Lag.Time, f.now.Sub(in.waitsSince))
			}
			s.Watermark = earlier(s.Watermark, eventtime.Time(in.watermark))
		}
	}
	return s
}

// readerOf returns the shard that reads an input partition, or -1.
func (f *facts) readerOf(tp client.TopicPartition) int {
	if f.layout == nil {
		return 0
	}
	return f.layout.Reader(tp.Topic, tp.Partition)
}

func (f *facts) worker(w membership.Worker) Worker {
	running := slices.DeleteFunc(slices.Clone(w.Assigned), func(shard int) bool { return shard >= len(f.shards) && !f.denied })
	if len(running) > 0 {
		w.Why = ""
	} else if len(w.Assigned) > 0 && w.Why == "" {
		w.Why = "it gets a shard in the next layout"
	}
	return Worker{Name: w.Name, Version: w.Version, Console: w.Console, Shards: running, Why: w.Why}
}

// awaited returns the shards that keep others from their next commit, and since when. A shard commits an epoch only
// after all shards have committed the previous epoch. At a cut, where the layout changes, all shards wait for shard 0's
// next layout.
func (f *facts) awaited(epoch uint64) (shards []int, since time.Time) {
	quiet, latest := 0, time.Time{}
	for k, s := range f.shards {
		if s.epoch > epoch {
			since = earlier(since, s.committed)
			continue
		}
		shards = append(shards, k)
		if s.quiet {
			quiet++
		}
		latest = later(latest, s.committed)
	}
	switch {
	case quiet == len(f.shards):
		return []int{0}, latest
	case since.IsZero():
		return nil, since
	}
	return shards, since
}

// earlier returns the earlier of two times. It ignores a zero time.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
