package statestore

import "time"

const (
	// readAheadKeys is the number of keys whose blocks are requested at once. It fills the queue of a disk.
	readAheadKeys = 128
	// slowRead is far above a read from the page cache, and below a disk's round trip.
	slowRead = 25 * time.Microsecond
	// Reads are slow if paceSlow of paceSample are. A single one may only have lost its processor.
	paceSample, paceSlow = 64, 4
	// paceMemory is the number of reads for which that verdict lasts, since reading ahead hides its cause.
	paceMemory = 4096
)

// readPace notices that blocks come from the disk, and not from the page cache. Only then is it worth a second
// system call to request them ahead.
type readPace struct {
	reads, slow int // of the current sample
	left        int // reads until the last verdict expires
}

// note counts a read of a block.
func (p *readPace) note(took time.Duration) {
	p.left = max(p.left-1, 0)
	if took >= slowRead {
		p.slow++
	}
	if p.slow == paceSlow {
		*p = readPace{left: paceMemory}
	} else if p.reads++; p.reads == paceSample {
		p.reads, p.slow = 0, 0
	}
}

func (p *readPace) isSlow() bool { return p.left > 0 }
