package queries

import (
	"fmt"
	"net/http"
	"time"

	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/console/internal/child"
	"github.com/millrace/millrace/internal/query/ask"
)

// noLimits ends the message of every limit.
const noLimits = "use the command millrace query, which has no limits"

// Limits are those of one query.
type Limits struct {
	child.Limits
	Timeout                    time.Duration // includes the wait for a slot
	Records, Rows, AnswerBytes int64
	// UnsentBytes bounds the answers of all queries that wait for slow readers.
	UnsentBytes int64
}

// NewLimits adds the limits that cannot be configured.
func NewLimits(timeout time.Duration, memoryBytes int64) Limits {
	return Limits{
		Limits:  child.Limits{MemoryBytes: memoryBytes, FileBytes: 1 << 30, FreeBytes: 1 << 30},
		Timeout: timeout, Records: 20_000_000, Rows: 1_000_000, AnswerBytes: 128 << 20, UnsentBytes: 512 << 20,
	}
}

// explain returns the response for a child that was killed at a limit, and any other error as it is.
func (l Limits) explain(err error, advice ask.Advice) error {
	switch err {
	case child.ErrMemory:
		return overLimit("the query needs more than %s of memory", l.MemoryBytes, advice, "compute smaller values or fewer groups", ask.RaiseMemory)
	case child.ErrFiles:
		return overLimit("the query needs more than %s of temporary files", l.FileBytes, advice, "group or join fewer rows")
	case child.ErrDisk:
		return overLimit("the query needs temporary files, but the server's disk has less than %s free", l.FreeBytes, advice, "free some of that disk")
	case errTimeout:
		return api.Codef(http.StatusGatewayTimeout, "timeout", "the query did not finish within %v, including its wait for a slot; %s",
			l.Timeout, advice.With("raise --query-timeout", noLimits))
	}
	return err
}

func overLimit(format string, bytes int64, advice ask.Advice, remedies ...string) error {
	return api.Codef(http.StatusUnprocessableEntity, "limit", "%s; %s", fmt.Sprintf(format, fmt.Sprint(bytes>>20, " MiB")), advice.With(append(remedies, noLimits)...))
}

func busy(format string, args ...any) error {
	return api.Codef(http.StatusTooManyRequests, "busy", format, args...)
}
