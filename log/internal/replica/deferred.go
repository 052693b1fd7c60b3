package replica

import (
	"context"
	"time"

	"github.com/millrace/millrace/log/internal/meta"
)

const (
	// markPause is how long newly opened partitions are batched before markOpened.
	markPause = 100 * time.Millisecond
	// openPause is the retry interval for partitions that lacked disk space or descriptors.
	openPause = 5 * time.Second
)

// deferredDelay returns the time until deferred work is due, or 0 if there is none.
func (m *Manager) deferredDelay() time.Duration {
	m.mu.RLock()
	defer m.mu.RUnlock()
	switch {
	case len(m.unmarked) > 0:
		return markPause
	case len(m.waiting) > 0:
		return openPause
	}
	return 0
}

// openWaiting retries the partitions that failed to open with a transient error.
func (m *Manager) openWaiting() {
	m.mu.Lock()
	var changes []change
	for ref := range m.waiting {
		t := m.open[ref.Topic]
		if t == nil || t.failed[ref.Index] == nil {
			continue
		}
		if state := t.image.Partitions[ref.Index]; state.Leader == m.o.NodeID {
			changes = append(changes, change{t.image, state, nil})
		}
	}
	clear(m.waiting)
	m.mu.Unlock()
	m.lead(changes)
}

// markOpened records in the metadata which partitions now have files. If the node crashes
// first, it treats such a partition as new should its files be missing.
func (m *Manager) markOpened() {
	m.mu.Lock()
	opened := m.unmarked
	m.unmarked = nil
	m.mu.Unlock()
	if len(opened) == 0 || m.o.Disk.Err() != nil {
		return
	}
	err := m.o.Meta.MarkOpened(context.Background(), meta.MarkOpened{NodeID: m.o.NodeID, BrokerEpoch: m.broker.Epoch, Partitions: opened})
	if err != nil {
		m.o.Logger.Warn("cannot record newly opened partitions in the metadata", "partitions", len(opened), "error", err)
	}
}
