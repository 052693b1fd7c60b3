package storage

import "sync"

// logLocks are all the locks of a Log and its parts. They are acquired in this order:
//
//	lock         held to                                       by
//	cleaning     run a compaction or a repair                  compactor, Repair
//	swapping     swap in a compacted segment, or prevent that  compactor, PinSegments
//	maintaining  change anything but the log end: caches, log  checkpointer, retention,
//	             start, the set of rolled segments             segment swap
//	writing      change the log end or the leader epochs       appender, leaderEpochs
//	syncing      sync or close the files open for appending    commit loop, flusher
//	epochFile    write the file leader-epochs                  leaderEpochs
//	mu           read or change state in memory                everything
//
// A function that expects a lock says "Requires". The rules:
//
//  1. The first six may be held across I/O. mu never is, nor across a callback.
//  2. Truncation, reset and close hold maintaining, writing and syncing (lockAll).
//  3. Lock holders wait for the commit loop and the flusher, so those two only try
//     syncing, and skip the log if it is taken. The holder requeues the log afterwards.
//  4. Code that would acquire out of order also only tries: an appender that closes
//     another log's file (holding writers.evicting), and a reader that saves a rebuilt
//     index (holding handle.loading).
//  5. The disk-wide mutexes (of Disk, committer, housekeeper, writers, handleCache,
//     spaceMonitor, Replicas and the journal) are leaves. Two exceptions: flusher.mu comes
//     before a log's mu, and Disk.mu before housekeeper.mu. reclaimingFS.opening is a leaf
//     too, held for one call of the file system.
//  6. Disk.fail takes the mu of every log. Callers of it, and so of Disk.ioError and
//     Log.wrapError, must not hold one.
//  7. Disk.closing comes before all other locks, and Replicas.writing next.
type logLocks struct {
	cleaning, swapping, maintaining, writing, syncing, epochFile ioLock

	mu sync.Mutex
}

func newLogLocks() logLocks {
	return logLocks{cleaning: newIOLock(), swapping: newIOLock(), maintaining: newIOLock(), writing: newIOLock(), syncing: newIOLock(), epochFile: newIOLock()}
}

// lockAll excludes everything that changes the log's files.
func (l *logLocks) lockAll() {
	l.maintaining.lock()
	l.writing.lock()
	l.syncing.lock()
}

func (l *logLocks) unlockAll() {
	l.syncing.unlock()
	l.writing.unlock()
	l.maintaining.unlock()
}

// ioLock is a mutex that may be held across I/O. It is a channel because, under
// testing/synctest, waiting for a sync.Mutex stops virtual time, and simulated disks
// sleep.
type ioLock chan struct{}

func newIOLock() ioLock { return make(ioLock, 1) }

func (l ioLock) lock() { l <- struct{}{} }

func (l ioLock) tryLock() bool {
	select {
	case l <- struct{}{}:
		return true
	default:
		return false
	}
}

func (l ioLock) unlock() { <-l }
