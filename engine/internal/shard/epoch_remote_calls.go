package shard

import (
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/connectorenv"
)

// This file supports operators that call remote services: they get small batches, and the time at which their epoch
// first began.

// firstAttempt holds the time at which the first attempt at the open epoch began. An abort does not reset it; see
// operator.CallEnv.
type firstAttempt struct {
	after uint64 // the number of the last committed epoch at that time
	began atomic.Pointer[time.Time]
}

func (f *firstAttempt) begin(after uint64) {
	f.after = after
	f.began.Store(new(time.Now()))
}

// resume is called for a new execution. It keeps the time if the execution repeats an aborted epoch, and otherwise
// starts a new attempt.
func (f *firstAttempt) resume(after uint64) {
	if f.began.Load() == nil || after != f.after {
		f.begin(after)
	}
}

func (f *firstAttempt) time() time.Time { return *f.began.Load() }

// costlyRow estimates the time that an expensive row takes, such as a row in a join of tables.
const costlyRow = 10 * time.Microsecond

// sourceEnv returns the environment of a source. It limits the rows in flight if they lead to remote calls, or must fit
// into an epoch_max that the user has set.
func (s *Shard) sourceEnv(n *dsl.Node) connectors.Env {
	rows := s.Plan.RowsInFlight(n)
	if fitting := int(s.pacedTo() / costlyRow); fitting > 0 && (rows == 0 || fitting < rows) {
		rows = fitting
	}
	return s.Env(n).WithService(connectorenv.RowsInFlight(rows))
}
