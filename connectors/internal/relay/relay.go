// Package relay passes messages from a connection to an intake in batches.
//
// An append costs a commit of the log. So one goroutine keeps reading while another appends, and the
// next batch is whatever has arrived meanwhile.
package relay

import (
	"context"
	"sync"

	"github.com/millrace/millrace/internal/wait"
)

// Reading pauses while a batch of this size waits.
const (
	maxMessages = 1 << 14
	maxBytes    = 4 << 20
)

// Run calls read until it fails, and store for each batch of what it has returned. The batch is valid
// during the call. After an error of read, Run stores the rest and returns that error. If store fails or
// ctx ends, it calls interrupt, which must make read fail.
func Run[T any](ctx context.Context, read func() (message T, size int, err error), interrupt func(), store func([]T) error) error {
	q := &queue[T]{filled: wait.NewSignal(), emptied: wait.NewSignal()}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { q.fill(ctx, read) })
	running.Go(func() {
		<-ctx.Done()
		interrupt()
	})
	var batch []T
	for {
		<-q.filled
		var ended error
		if batch, ended = q.swap(batch); len(batch) > 0 && ctx.Err() == nil {
			if err := store(batch); err != nil {
				return err
			}
		}
		if ended != nil {
			return ended
		}
	}
}

type queue[T any] struct {
	filled, emptied wait.Signal

	mu       sync.Mutex // guards the rest
	messages []T
	bytes    int
	ended    error
}

// fill reads until an error.
func (q *queue[T]) fill(ctx context.Context, read func() (T, int, error)) {
	for {
		message, size, err := read()
		q.mu.Lock()
		q.ended = err
		if err == nil {
			q.messages, q.bytes = append(q.messages, message), q.bytes+size
		}
		q.mu.Unlock()
		q.filled.Notify()
		if err != nil {
			return
		}
		for q.full() {
			select {
			case <-q.emptied:
			case <-ctx.Done():
				q.end(context.Cause(ctx))
				return
			}
		}
	}
}

func (q *queue[T]) full() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.messages) >= maxMessages || q.bytes >= maxBytes
}

func (q *queue[T]) end(cause error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.ended = cause
	q.filled.Notify()
}

// swap returns the waiting messages, and reuses the memory of the last batch.
func (q *queue[T]) swap(last []T) (batch []T, ended error) {
	clear(last)
	q.mu.Lock()
	defer q.mu.Unlock()
	batch = q.messages
	q.messages = last[:0]
	q.bytes = 0
	q.emptied.Notify()
	return batch, q.ended
}
