package query

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/engine/internal/monitor"
)

// The kinds of TableError.
var (
	ErrUnknownTable  = errors.New("unknown table")
	ErrNotReadable   = errors.New("not readable by key")
	ErrBadKey        = errors.New("invalid key")
	ErrBadCursor     = errors.New("invalid cursor")
	ErrBusy          = errors.New("too many reads")
	ErrUnavailable   = errors.New("the pipeline is not running here")
	ErrNoMetrics     = errors.New("not expressible as metrics")
	ErrTooManySeries = errors.New("too many series")
)

// TableError explains why a table was not read.
type TableError struct {
	Kind        error  // for errors.Is
	Table       string // as it was requested
	Message     string
	Suggestions []string       // readable tables that the caller may have meant
	Status      monitor.Status // set with ErrUnavailable
	// Owner is set with ErrUnavailable if another worker owns the key, or the cursor's next key.
	Owner *Owner
}

// Owner is the shard that has a key, and the worker that the group has chosen to run it.
type Owner struct {
	Shard   int
	Worker  string // "" if the shard has no worker now
	Console string // that worker's Options.Console
}

func (e *TableError) Error() string { return e.Message }

func (e *TableError) Unwrap() error { return e.Kind }

func errorf(kind error, table, format string, args ...any) *TableError {
	return &TableError{Kind: kind, Table: table, Message: fmt.Sprintf(format, args...)}
}

// errOtherWorker returns the error for a key that another worker owns. It names the worker to ask instead.
func errOtherWorker(table string, status monitor.Status, owner *Owner) *TableError {
	var why string
	switch {
	case owner.Worker == "":
		why = fmt.Sprintf("shard %d has no worker now; try again shortly", owner.Shard)
	case owner.Console == "":
		why = fmt.Sprintf("worker %s runs shard %d, and has no console; ask that one", owner.Worker, owner.Shard)
	default:
		why = fmt.Sprintf("worker %s runs shard %d; ask it at %s", owner.Worker, owner.Shard, owner.Console)
	}
	e := errorf(ErrUnavailable, table, "cannot read %s here: %s", table, why)
	e.Status, e.Owner = status, owner
	return e
}

// unavailable explains why a worker with this status answers no reads.
func unavailable(table string, status monitor.Status) *TableError {
	var why string
	switch status {
	case monitor.StatusStandby:
		why = "another worker runs the pipeline; ask that one"
	case monitor.StatusEnded, monitor.StatusStopped:
		why = fmt.Sprintf("the pipeline has %s", status)
	case monitor.StatusFailed:
		why = "the pipeline has failed"
	case monitor.StatusPaused:
		why = "the pipeline is paused, and has not loaded its state; try again once it is resumed"
	case monitor.StatusRetrying:
		why = "the pipeline is recovering from a failure; try again shortly"
	default:
		why = fmt.Sprintf("the pipeline is %s; try again shortly", status)
	}
	e := errorf(ErrUnavailable, table, "cannot read %s: %s", table, why)
	e.Status = status
	return e
}
