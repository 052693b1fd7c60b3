package overview

import (
	"context"
	"time"

	"github.com/millrace/millrace/engine/internal/lag"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
)

// firstRecordsWait bounds the look at the waiting records, which may be in a slow tier.
const firstRecordsWait = 2 * time.Second

// readWaitingTimes finds since when the oldest record of each input partition waits. As in lag.Meter, that is the
// record's timestamp, unless its worker has reported a later time before which nothing waited.
func (o *Observer) readWaitingTimes(ctx context.Context, c *client.Client, f *facts) {
	reported, old := f.reportedWaits(), logrange.Offsets{}
	for tp, in := range f.inputs {
		if in.from < in.end && time.Since(reported[f.readerOf(tp)].since) > lag.Tolerance {
			old[tp] = in.from
		}
	}
	ctx, cancel := context.WithTimeout(ctx, firstRecordsWait)
	defer cancel()
	written, _ := o.waiting.Times(ctx, c, old) // an overview needs neither read on the input, nor records that can be read
	for tp, in := range f.inputs {
		r := reported[f.readerOf(tp)]
		_, isOld := old[tp]
		if at, found := written[tp]; in.from < in.end && (found || r.waits || !isOld) {
			in.waitsSince = later(at, r.since)
			f.inputs[tp] = in
		}
	}
}

// reportedWait is what a worker has last reported of its lag.
type reportedWait struct {
	waits bool      // it had rows waiting
	since time.Time // no row that waits now has come earlier
}

// reportedWaits returns the report on each shard whose worker has measured its lag.
func (f *facts) reportedWaits() map[int]reportedWait {
	waits := map[int]reportedWait{}
	for _, w := range f.workers {
		r, ok := f.board.Of(w.Name, w.Version)
		if stats, _ := countersOf(r); ok && stats.Lag.Known {
			for _, k := range w.Assigned {
				waits[k] = reportedWait{stats.Lag.Rows > 0, r.Written.Add(-stats.Lag.Time)}
			}
		}
	}
	return waits
}
