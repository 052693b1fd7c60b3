package storage

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"time"
)

// keeper does for all logs of a disk what is not urgent: it writes the index files
// of finished segments and checkpoints, closes files that nobody writes to, and
// looks up the free space. What it writes are caches: if it cannot (the disk is
// full), it tries again at the next turn.
//
// It looks only at logs that were opened or written to since it last had nothing to do
// for them: ten thousand idle ones cost it nothing.
type keeper struct {
	d    *Disk
	quit chan struct{}
	done chan struct{}

	mu     sync.Mutex
	tended map[*Log]struct{} // guarded by mu
}

const (
	keepInterval = time.Second
	// idleTime is how long a log's file stays open for appends that do not come.
	idleTime = time.Minute
)

func startKeeper(d *Disk) *keeper {
	k := &keeper{d: d, quit: make(chan struct{}), done: make(chan struct{}), tended: map[*Log]struct{}{}}
	go k.loop()
	return k
}

func (k *keeper) stop() {
	close(k.quit)
	<-k.done
}

// tend has the keeper look at a log from its next turn on.
func (k *keeper) tend(l *Log) {
	k.mu.Lock()
	k.tended[l] = struct{}{}
	k.mu.Unlock()
}

// take is what is tended; each log is forgotten before it is looked at, so that who
// writes to it meanwhile is not overlooked.
func (k *keeper) take() []*Log {
	k.mu.Lock()
	defer k.mu.Unlock()
	list := slices.Collect(maps.Keys(k.tended))
	clear(k.tended)
	return list
}

func (k *keeper) loop() {
	defer close(k.done)
	t := time.NewTicker(keepInterval)
	defer t.Stop()
	for {
		select {
		case <-k.quit:
			return
		case now := <-t.C:
			if k.d.Err() == nil {
				k.turn(now)
			}
		}
	}
}

func (k *keeper) turn(now time.Time) {
	if err := k.d.measure(); err != nil {
		k.d.o.Logger.Warn("cannot look up the free space", "dir", k.d.o.Dir, "error", err)
	}
	k.d.lookForRoom()
	logs := k.take()
	if err := k.d.saveEpochs(logs, k.quit); err != nil {
		k.d.o.Logger.Warn("cannot write the leader epochs of idle partitions; the first append to each does", "error", err)
	}
	for _, l := range logs {
		select {
		case <-k.quit:
			return
		default:
		}
		again, err := l.checkpointer.maintain(now)
		if again {
			k.tend(l)
		}
		// Of a full disk and of a shortage the disk tells, of a damaged partition who found
		// the damage.
		if err != nil && !errors.Is(err, ErrClosed) && !errors.Is(err, ErrFull) && !errors.Is(err, ErrShortage) && !errors.Is(err, ErrCorrupt) {
			k.d.o.Logger.Warn("cannot write indexes and checkpoint, will try again", "log", l.id.String(), "error", err)
		}
	}
}
