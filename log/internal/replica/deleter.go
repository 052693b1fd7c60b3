package replica

import (
	"log/slog"
	"sync"

	"github.com/millrace/millrace/log/internal/storage"
)

// deleter removes the files of deleted topics. That is slow with many files, so it runs
// on its own goroutine and batches the topics that arrive meanwhile.
type deleter struct {
	disk   *storage.Disk
	logger *slog.Logger
	wake   chan struct{} // capacity 1; closed at shutdown

	mu     sync.Mutex
	topics []storage.DeletedTopic // guarded by mu
}

func newDeleter(o Options) deleter {
	return deleter{disk: o.Disk, logger: o.Logger, wake: make(chan struct{}, 1)}
}

// add queues a topic whose partitions are no longer in use.
func (b *deleter) add(t storage.DeletedTopic) {
	b.mu.Lock()
	b.topics = append(b.topics, t)
	b.mu.Unlock()
	select {
	case b.wake <- struct{}{}:
	default:
	}
}

// close makes run return once the queue is empty.
func (b *deleter) close() { close(b.wake) }

// run deletes the queued topics. The next start retries any that fail.
func (b *deleter) run() {
	for range b.wake {
		b.mu.Lock()
		topics := b.topics
		b.topics = nil
		b.mu.Unlock()
		if err := b.disk.DeleteTopics(topics); err != nil {
			b.logger.Error("cannot delete the files of topics; the next start tries again", "topics", len(topics), "error", err)
		}
	}
}
