package shard

import (
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/monitor"
)

// A shard that is paused keeps its assignment, its state and its leadership, and goes on with epochs in which
// no split reads. So reads by key, lag, intakes and deliveries work as ever. It has paused once the results of
// all that was read are committed, which can take steps, and among other shards an epoch for each exchange.

// pausing is how far an execution has come with a pause.
type pausing struct {
	on   bool // its splits are suspended
	left int  // how many epochs without steps must still pass
}

// underWay reports whether results are under way, so that epochs should end at once.
func (p pausing) underWay() bool { return p.on && p.left > 0 }

// complete reports whether the execution has paused.
func (p pausing) complete() bool { return p.on && p.left == 0 }

// Paused reports whether the pipeline is paused, and returns a channel that is closed when that may have changed.
func (s *Shard) Paused() (bool, <-chan struct{}) {
	if s.paused == nil {
		return false, nil
	}
	return s.paused()
}

// applyPause suspends the splits, or lets them read again. Call it before a barrier, which ends the reads in progress.
func (s *Shard) applyPause(ex *dataflow.Execution) {
	if wanted, _ := s.Paused(); wanted != s.pause.on {
		s.pause = pausing{on: wanted, left: s.epochsToPause()}
		ex.Suspend(wanted)
		if !wanted {
			s.Progress.Life.Attempt(monitor.StatusRunning)
		}
	}
}

func (s *Shard) epochsToPause() int {
	if !s.peers.Active() {
		return 1
	}
	return 3 + len(s.Plan.Stages) // a shard that knows of no pause stops reading two epochs after it is throttled
}

// advancePause counts an epoch that has succeeded, and returns the shard's status.
func (s *Shard) advancePause(acks *dataflow.Acks) monitor.Status {
	if len(acks.Unfinished) > 0 || s.open.sweeping || s.peers.Stepping() {
		s.pause.left = s.epochsToPause()
	} else {
		s.pause.left = max(s.pause.left-1, 0)
	}
	if s.pause.complete() {
		return monitor.StatusPaused
	}
	return monitor.StatusRunning
}
