// Package redrive decides where the record of a dead letter goes when it enters a pipeline again, and collects the
// outcome. A dead letter, or letter, is an error row in a topic; a redrive is what `replay-errors` does with it. Both
// the command that previews a redrive and the workers that perform it use this package. It does no I/O.
package redrive

import (
	"encoding/json"
	"sync"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/connector"
)

// Request asks for a source record to enter the pipeline again, and to travel towards the nodes at which it failed.
type Request struct {
	// Key identifies the request. Every command derives the same key from a letter, at any time. It begins with
	// RecordID.
	Key      string `json:"-"`
	RecordID string `json:"record_id"` // the same for all letters of the record

	Source  string   `json:"source"`
	Towards []string `json:"towards"` // the nodes that lack the record
	// Sink is set instead of Source and Towards for a row that a sink's target has rejected. Record.Value is then that
	// row, as JSON.
	Sink string `json:"sink,omitempty"`
	// Epoch and Version are the epoch and the pipeline's version in which the record failed. Both are zero if the letter
	// does not have them.
	Epoch   uint64 `json:"epoch,omitempty"`
	Version string `json:"version,omitempty"`

	// Row is the row that has failed, as its letter shows it. It is set only if the record's route has Route.Filtered.
	Row json.RawMessage `json:"row,omitempty"`

	Record connector.FailedRecord `json:"record"`
}

// Result is what has become of a record.
type Result string

// The results. If several apply to a record, the result that is listed last counts.
const (
	Replayed Result = "replayed"
	Late     Result = "late"
	Failed   Result = "failed"
	Refused  Result = "refused" // the record has not entered the pipeline
)

// Outcome ends a Request.
type Outcome struct {
	Result Result `json:"result"`
	Why    string `json:"why,omitempty"` // the reason for Result; with Replayed it is only a warning
	Epoch  uint64 `json:"epoch"`         // the epoch that has committed the outcome

	// These fields are copied from the request, which is deleted.
	RecordID string   `json:"record_id"`
	Towards  []string `json:"towards"`
	Split    string   `json:"split"`
	Offset   int64    `json:"offset"`
}

// Entry is a record on its way into the pipeline. It enters once for all its requests.
type Entry struct {
	Requests []*Request
	Record   *connector.FailedRecord
	Source   *dsl.Node // nil if the pipeline no longer has the source
	Route    *Route    // nil if the record is refused
	Sink     *dsl.Node // set instead of Source and Route for a row that goes straight to its sink's outbox

	mu     sync.Mutex // guards the fields below, since the record's rows can fail in any task
	result Result
	why    string
}

// Refuse keeps the record from entering. It must not run concurrently with other methods.
func (e *Entry) Refuse(why string) {
	e.Route = nil
	e.result = Refused
	e.why = why
}

// WasLate records that a row of the record was late at an operator. On a nil entry it does nothing.
func (e *Entry) WasLate(at *dsl.Node) {
	if e == nil {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.result == Replayed {
		e.result, e.why = Late, "its window in "+at.Name+" has closed"
	}
}

// WasRepeated records that a node has received all rows of the record, and not only the rows that had failed.
func (e *Entry) WasRepeated(at *dsl.Node) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.result == Replayed {
		e.why = "the rows that had failed were not found before " + at.Name + ", so it got all rows of the record"
	}
}

// HasFailed records that a row of the record has failed again.
func (e *Entry) HasFailed(why string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.result != Failed {
		e.result, e.why = Failed, why
	}
}

// Result returns what has become of the record so far, and why.
func (e *Entry) Result() (Result, string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.result, e.why
}
