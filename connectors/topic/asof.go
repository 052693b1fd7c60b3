package topic

import (
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/operators/columnar"
)

// maxPastEnds bounds the ends that a reader remembers. Beyond it, every second one is dropped.
const maxPastEnds = 256

// pastEnds remembers where a partition has ended at earlier times, for connectors.Read.AsOf. The records' timestamps
// cannot replace that, since a producer can set any.
type pastEnds struct {
	ahead  []pastEnd // of the reader, oldest first
	passed time.Time // of the last one that it has passed
}

type pastEnd struct {
	offset int64
	at     time.Time
}

// add notes the high watermark of a fetch. The further the reader is behind, the fewer it keeps.
func (p *pastEnds) add(offset int64, at time.Time) {
	if n := len(p.ahead); n > 0 && at.Sub(p.ahead[n-1].at) < max(connectors.Linger, at.Sub(p.ahead[0].at)/(maxPastEnds/2)) {
		return
	}
	if len(p.ahead) == maxPastEnds {
		for i := range maxPastEnds / 2 {
			p.ahead[i] = p.ahead[2*i]
		}
		p.ahead = p.ahead[:maxPastEnds/2]
	}
	p.ahead = append(p.ahead, pastEnd{offset, at})
}

// asOf returns the latest time at which the partition is known to have ended by next, or MinTime.
func (p *pastEnds) asOf(next int64) int64 {
	for len(p.ahead) > 0 && p.ahead[0].offset <= next {
		p.passed = p.ahead[0].at
		p.ahead = append(p.ahead[:0], p.ahead[1:]...)
	}
	if p.passed.IsZero() {
		return columnar.MinTime
	}
	return p.passed.UnixMicro()
}
