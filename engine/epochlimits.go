package engine

import "time"

// pace is how much one epoch may write. The coordinator of transactions ends one that
// takes longer than its timeout, and the same epoch would take as long again. So after
// a timeout the next epoch is smaller and has more time, and it grows back only while
// commits are quick.
type epochLimits struct {
	maxBytes int64 // uncommitted_max_bytes
	bytes    int64 // of the next epoch
	timeout  time.Duration
}

const (
	// epochBytesMin is an epoch that any log can take within a timeout.
	epochBytesMin = 64 << 10
	// txnTimeoutMax is the most that Kafka allows by default (transaction.max.timeout.ms).
	txnTimeoutMax = 15 * time.Minute
)

// newPace leaves the timeout a minute for the end of an epoch, besides twice the time
// that one is open. A longer timeout would make readers, and the worker that takes over,
// wait longer for the transaction of a worker that is gone.
func newEpochLimits(epoch time.Duration, most int64) epochLimits {
	return epochLimits{maxBytes: most, bytes: most, timeout: min(time.Minute+2*epoch, txnTimeoutMax)}
}

// timedOut sizes the next epoch by what the log took of the one that was too slow.
func (p *epochLimits) timedOut(written int64) {
	p.shrink(written)
	p.timeout = min(2*p.timeout, txnTimeoutMax)
}

// committed follows what an epoch wrote and how long the log took for it.
func (p *epochLimits) committed(written int64, took time.Duration) {
	switch {
	case took > p.timeout/4:
		p.shrink(written)
	case took < p.timeout/16:
		p.bytes = min(2*p.bytes, p.maxBytes)
	}
}

func (p *epochLimits) shrink(written int64) { p.bytes = min(p.bytes, max(written/2, epochBytesMin)) }
