package replica

import (
	"log/slog"
	"sync"

	"github.com/millrace/millrace/log/internal/storage"
)

// deleter removes the files of deleted topics. That takes as long as there are files, so it
// has a goroutine of its own, and what comes while it is at it goes together.
type deleter struct {
	disk   *storage.Disk
	logger *slog.Logger
	wake   chan struct{} // of capacity 1; closed when nothing comes any more

	mu     sync.Mutex
	topics []storage.DeletedTopic // guarded by mu
}

func newDeleter(o Options) deleter {
	return deleter{disk: o.Disk, logger: o.Logger, wake: make(chan struct{}, 1)}
}

// add takes a topic whose partitions nobody uses any more.
func (b *deleter) add(t storage.DeletedTopic) {
	b.mu.Lock()
	b.topics = append(b.topics, t)
	b.mu.Unlock()
	select {
	case b.wake <- struct{}{}:
	default:
	}
}

// close lets empty return when it is through.
func (b *deleter) close() { close(b.wake) }

// run removes what comes. What cannot be removed now is at the next start.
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
