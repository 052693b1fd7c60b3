package replica

import (
	"context"
	"time"

	"github.com/millrace/millrace/log/internal/meta"
)

const (
	// markPause is how long a first opening waits for others, to be told to the metadata
	// together with them.
	markPause = 100 * time.Millisecond
	// openPause is between attempts to open partitions that lacked room or files.
	openPause = 5 * time.Second
)

// deferredDelay is when what following an image has left over is to be done, 0 for nothing.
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

// openWaiting tries again to open partitions that could not be opened for a reason that
// may have passed.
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

// markOpened has the metadata remember which partitions have files now. If the node dies
// before that, it takes one whose files are missing for new.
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
		m.o.Logger.Warn("the metadata does not know yet which partitions have files", "partitions", len(opened), "error", err)
	}
}
