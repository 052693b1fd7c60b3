package outbox

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/engine/internal/plan"
)

// pacedRecordRows is the most rows in a record for a paced sink. A delivery has whole records, and they are written
// before the sink's speed is known.
const pacedRecordRows = 100

// pace keeps the deliveries to a program's sink short, since their completions are its commits.
type pace struct {
	rows    atomic.Int64  // of the next delivery at most; 0 if the sink is not paced
	fastest time.Duration // of the deliveries of one record; the partition's goroutine owns it
}

// observe sizes the next delivery by one that has succeeded. It may take twice the time of the fastest record, so that a
// sink with a high cost per call still gets full batches.
func (p *pace) observe(rows int64, took time.Duration) {
	if p.rows.Load() == 0 {
		return
	}
	took = max(took, 1)
	if rows <= pacedRecordRows && (p.fastest == 0 || took < p.fastest) { // a restart can begin with a larger delivery
		p.fastest = took
	}
	fitting := float64(rows) * float64(max(plan.CodeEpoch, 2*p.fastest)) / float64(took)
	records := math.Round(min(fitting, math.MaxInt32) / pacedRecordRows)
	p.rows.Store(max(int64(records), 1) * pacedRecordRows)
}

// limits returns the sink's limits at the partition's pace.
func (p *partition) limits() limits {
	l := p.box.limits
	l.pacedRows = p.pace.rows.Load()
	return l
}
