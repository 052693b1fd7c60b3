package dataflow

import (
	"time"

	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/statestore"
)

// diskSizeEvery is the least time between two readings of a store's size on disk, which take Pebble's lock: one second.
const diskSizeEvery = time.Second

// stateMeter publishes the size of one operator's state, and its work with the disk.
//
// A statestore.Task counts from its creation. It can outlive an execution, and a restore replaces it. So the meter adds only
// what was counted since its last reading, and the node's counters never fall.
type stateMeter struct {
	stats    *monitor.Node
	tasks    []*statestore.Task
	counted  statestore.Usage
	diskRead time.Time
}

func newStateMeter(stats *monitor.Node, tasks []*task) *stateMeter {
	m := &stateMeter{stats: stats}
	for _, t := range tasks {
		m.tasks = append(m.tasks, t.state)
	}
	m.counted = m.usage()
	return m
}

// measure publishes sizes and counters.
func (m *stateMeter) measure() {
	u := m.count()
	m.stats.StateBytes.Store(u.Bytes)
	m.stats.StateKeys.Store(u.Keys)
	m.stats.StateKeysOnDisk.Store(u.KeysOnDisk)
	if time.Since(m.diskRead) >= diskSizeEvery {
		m.stats.StateDiskBytes.Store(m.tasks[0].DiskBytes())
		m.diskRead = time.Now()
	}
}

// count publishes only the counters.
func (m *stateMeter) count() statestore.Usage {
	u := m.usage()
	m.stats.StateMisses.Add(u.Misses - m.counted.Misses)
	m.stats.StateEvictions.Add(u.Evicted - m.counted.Evicted)
	m.stats.StateStalled.Add(int64(u.Stalled - m.counted.Stalled))
	m.counted = u
	return u
}

func (m *stateMeter) usage() (sum statestore.Usage) {
	for _, t := range m.tasks {
		u := t.Usage()
		sum.Bytes += u.Bytes
		sum.Keys += u.Keys
		sum.KeysOnDisk += u.KeysOnDisk
		sum.Misses += u.Misses
		sum.Evicted += u.Evicted
		sum.Stalled += u.Stalled
	}
	return sum
}
