package shard

import (
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
)

// firstAttempt is when the open epoch began, before any abort; see operators.CallEnv.
type firstAttempt struct {
	after uint64 // the last committed epoch then
	began atomic.Pointer[time.Time]
}

func (f *firstAttempt) begin(after uint64) {
	f.after = after
	f.began.Store(new(time.Now()))
}

// resume keeps the time if the epoch is a repetition.
func (f *firstAttempt) resume(after uint64) {
	if f.began.Load() == nil || after != f.after {
		f.begin(after)
	}
}

func (f *firstAttempt) time() time.Time { return *f.began.Load() }

// costlyRow is about what a row takes in a join of tables.
const costlyRow = 10 * time.Microsecond

// sourceEnv returns the environment of a source. Its batches are small if they lead to calls, or must fit into a short epoch.
func (s *Shard) sourceEnv(n *dsl.Node) connectors.Env {
	rows := s.Plan.RowsInFlight(n)
	if fitting := int(s.pacedTo() / costlyRow); fitting > 0 && (rows == 0 || fitting < rows) {
		rows = fitting
	}
	return s.Env(n).WithService(connectors.RowsInFlight(rows))
}
