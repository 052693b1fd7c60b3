package outbox

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/engine/internal/plan"
)

// pacedRecordRows is the most rows in one outbox record of a paced sink. Records must be small, since a delivery
// consists of whole records, and they are written before the sink's speed is known.
const pacedRecordRows = 100

// pace keeps each delivery to a Go program's sink short in time, since the sink's progress is committed only when a
// delivery completes.
type pace struct {
	rows    atomic.Int64  // the most rows in the next delivery; 0 if the sink is not paced
	fastest time.Duration // the shortest time that a delivery of one record has taken; the partition's goroutine owns it
}

// observe sizes the next delivery from the rows and the duration of a successful delivery. The aim is plan.CodeEpoch, or
// twice the time of the fastest single record if that is longer, so that a sink with a high cost per call still gets
// full batches.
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
