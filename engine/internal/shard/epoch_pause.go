package shard

import (
	"github.com/millrace/millrace/engine/internal/dataflow"
	"github.com/millrace/millrace/engine/internal/monitor"
)

// A paused shard keeps its assignment, its state and its leadership, and continues to run epochs in which no split
// reads. So reads by key, lag, intakes and deliveries keep working. The pause is complete once the results of all rows
// that were read are committed. That can take several steps, and in a distributed layout an epoch for each exchange.

// pausing is an execution's progress towards a complete pause.
type pausing struct {
	on   bool // the execution's splits are suspended
	left int  // how many epochs without steps must still pass
}

// underWay reports whether a pause still waits for results to be committed, so that epochs should end at once.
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

// applyPause suspends the splits if the pipeline has been paused, and resumes them if it has been resumed. Call it
// before a barrier, which ends the reads in progress.
func (s *Shard) applyPause(ex *dataflow.Execution) {
	if wanted, _ := s.Paused(); wanted != s.pause.on {
		s.pause = pausing{on: wanted, left: s.epochsToPause()}
		ex.Suspend(wanted)
		if !wanted {
			s.Progress.Life.Attempt(monitor.StatusRunning)
		}
	}
}

// epochsToPause returns how many epochs without steps it takes to commit the results of all rows that were read.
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
