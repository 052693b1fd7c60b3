package dataflow

import (
	"context"
	"sync"
)

// sourceTask is the work of one reading goroutine: a splitTask, a sharedTask or a feedTask.
type sourceTask interface {
	// begin is called before the first step.
	begin() error
	// step reads once. readCtx also ends with a barrier.
	step(ctx, readCtx context.Context) error
	// followStreams lets a quiet table follow its streams. It is called after interruptRead.
	followStreams() error
	// finishTransaction and then endEpoch answer a barrier.
	finishTransaction(ctx context.Context) error
	endEpoch(*barrierRequest) error
}

// readLoop runs a sourceTask. It handles barriers between reads, so an epoch holds exactly the rows before
// its positions. A barrier interrupts a blocked read; the reader then resumes at the same row.
type readLoop struct {
	task   sourceTask
	splits []*splitTask // those that it reads
	ends   *endReader   // nil unless a lookup needs their ends

	mu        sync.Mutex
	barrier   *barrierRequest    // guarded by mu
	interrupt context.CancelFunc // guarded by mu; ends the read in progress
}

type barrierRequest struct {
	epoch *Epoch
	acks  *Acks
}

// injectBarrier asks the task to end the epoch e and to report to acks.
func (l *readLoop) injectBarrier(e *Epoch, acks *Acks) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.barrier = &barrierRequest{e, acks}
	if l.interrupt != nil {
		l.interrupt()
	}
}

// interruptRead ends the read in progress without a barrier.
func (l *readLoop) interruptRead() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.interrupt != nil {
		l.interrupt()
	}
}

// run reads until ctx ends.
func (l *readLoop) run(ctx context.Context) error {
	if err := l.task.begin(); err != nil {
		return err
	}
	readCtx, cut := context.WithCancel(ctx)
	defer func() { cut() }()
	for {
		l.mu.Lock()
		req := l.barrier
		l.barrier = nil
		interrupted := readCtx.Err() != nil
		if req != nil || interrupted {
			cut()
			readCtx, cut = context.WithCancel(ctx)
		}
		l.interrupt = cut
		l.mu.Unlock()
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if req != nil {
			if err := l.stopAtBarrier(ctx, req); err != nil {
				return err
			}
			if err := l.task.endEpoch(req); err != nil {
				return err
			}
			continue
		}
		if interrupted {
			if err := l.task.followStreams(); err != nil {
				return err
			}
		}
		if err := l.task.step(ctx, readCtx); err != nil {
			return err
		}
	}
}
