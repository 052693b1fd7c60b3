package replica

import (
	"github.com/millrace/millrace/log/internal/mailbox"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/storage"
)

// deleter removes the files of deleted topics, and of replicas that have moved away. That
// is slow with many or large files, so it runs on its own goroutine.
type deleter struct {
	m        *Manager
	topics   *mailbox.Mailbox[storage.DeletedTopic]
	replicas *mailbox.Mailbox[meta.PartitionRef]
	stop     chan struct{} // closed when nothing more will be queued
}

func newDeleter(m *Manager) *deleter {
	return &deleter{m, mailbox.New[storage.DeletedTopic](), mailbox.New[meta.PartitionRef](), make(chan struct{})}
}

// run deletes what is queued. The next start retries whatever fails.
func (d *deleter) run() {
	logger := d.m.o.Logger
	for stopped := false; !stopped; {
		select {
		case <-d.topics.Ready():
		case <-d.replicas.Ready():
		case <-d.stop:
			stopped = true
		}
		var failed tally
		for _, ref := range d.replicas.Take() {
			failed.add(d.m.o.Disk.DeleteLog(ref.Topic, ref.Index))
			d.m.reconciler.amend(ref, func(r *local) { r.deleting, r.onDisk = false, false })
		}
		failed.log(logger.Error, "cannot delete the files of replicas that have moved; the next start tries again")
		topics := d.topics.Take()
		if err := d.m.o.Disk.DeleteTopics(topics); err != nil {
			logger.Error("cannot delete the files of topics; the next start tries again", "topics", len(topics), "error", err)
		}
	}
}
