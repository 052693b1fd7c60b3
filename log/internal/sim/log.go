package sim

import (
	"errors"
	"time"
)

// ErrLost is the outcome of an append whose node crashed, or whose disk failed it.
var ErrLost = errors.New("append outcome unknown")

// Log is an unreplicated partition log on a simulated disk; it outlives restarts. Appends
// become durable in order, after a few milliseconds. A crash loses a random unsynced tail.
type Log struct {
	sim     *Sim
	batches []Batch
	durable int // number of batches
	end     int64
	syncing bool
	waiting []logWaiter
}

// Batch is what one append put into a Log.
type Batch struct {
	BaseOffset int64
	Records    int
	Data       []byte
}

type logWaiter struct {
	base int64
	done func(baseOffset int64, err error)
}

// NewLog returns an empty log.
func (s *Sim) NewLog() *Log { return &Log{sim: s} }

// Append adds a batch and calls done once it is durable, unless n crashes first.
func (l *Log) Append(n *Node, data []byte, records int, done func(baseOffset int64, err error)) {
	base := l.end
	l.batches = append(l.batches, Batch{base, records, data})
	l.end += int64(records)
	l.waiting = append(l.waiting, logWaiter{base, done})
	if !l.syncing {
		l.syncing = true
		n.After(l.sim.Between(0, 5*time.Millisecond), func() { l.sync() })
	}
}

func (l *Log) sync() {
	l.syncing = false
	l.durable = len(l.batches)
	waiting := l.waiting
	l.waiting = nil
	for _, w := range waiting {
		w.done(w.base, nil)
	}
}

// Crash loses a random tail of what is not durable. Call it from Node.OnCrash. What
// survives is durable: recovery syncs what it keeps.
func (l *Log) Crash() {
	kept := l.durable + l.sim.Rand.IntN(len(l.batches)-l.durable+1)
	l.batches = l.batches[:kept]
	l.durable = kept
	l.syncing = false
	l.waiting = nil
	l.end = 0
	if kept > 0 {
		last := l.batches[kept-1]
		l.end = last.BaseOffset + int64(last.Records)
	}
}

// FailAppends fails the appends in flight, like a bad disk: their outcome is unknown.
func (l *Log) FailAppends() {
	waiting := l.waiting
	l.waiting = nil
	for _, w := range waiting {
		w.done(w.base, ErrLost)
	}
}

// Batches returns all batches, durable or not. The caller must not modify them.
func (l *Log) Batches() []Batch { return l.batches }

// Durable returns the batches that survive any crash.
func (l *Log) Durable() []Batch { return l.batches[:l.durable] }

// End returns the log end offset.
func (l *Log) End() int64 { return l.end }
