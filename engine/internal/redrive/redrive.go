// Package redrive decides where the record of a dead letter goes when it enters a pipeline again, and collects
// what becomes of it. The command that previews a redrive and the workers that do it both use it. It does no I/O.
package redrive

import (
	"encoding/json"
	"sync"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/connector"
)

// Request asks for a record to enter again, towards where it has failed.
type Request struct {
	// Key is the same whoever makes the request, and whenever. It begins with RecordID.
	Key      string `json:"-"`
	RecordID string `json:"record_id"` // the same for all letters of the record

	Source  string   `json:"source"`
	Towards []string `json:"towards"` // the nodes that lack it
	// Sink is set in their place for a row that a target has rejected. Record.Value is then that row, as JSON.
	Sink string `json:"sink,omitempty"`
	// Epoch and Version are those in which the record has failed; both are zero if the letter does not say.
	Epoch   uint64 `json:"epoch,omitempty"`
	Version string `json:"version,omitempty"`

	// Row is the row that has failed, as its letter shows it. It is set only for a Route.Filtered.
	Row json.RawMessage `json:"row,omitempty"`

	Record connector.FailedRecord `json:"record"`
}

// Result is what has become of a record.
type Result string

// The results. If several apply to a record, the last of them counts.
const (
	Replayed Result = "replayed"
	Late     Result = "late"
	Failed   Result = "failed"
	Refused  Result = "refused" // it has not entered
)

// Outcome ends a Request.
type Outcome struct {
	Result Result `json:"result"`
	Why    string `json:"why,omitempty"` // if it was redriven, only a warning
	Epoch  uint64 `json:"epoch"`         // that has committed it

	// Those of the request, which is deleted.
	RecordID string   `json:"record_id"`
	Towards  []string `json:"towards"`
	Split    string   `json:"split"`
	Offset   int64    `json:"offset"`
}

// Entry is a record on its way into the pipeline. It enters once for all its requests.
type Entry struct {
	Requests []*Request
	Record   *connector.FailedRecord
	Source   *dsl.Node // nil if the pipeline no longer has it
	Route    *Route    // nil if it is refused
	Sink     *dsl.Node // set in place of both for a row that goes straight to its outbox

	mu     sync.Mutex // its rows can fail in any task
	result Result
	why    string
}

// Refuse keeps the record from entering. It must not run concurrently with other methods.
func (e *Entry) Refuse(why string) {
	e.Route = nil
	e.result = Refused
	e.why = why
}

// WasLate notes that a row of the record was late at an operator. A nil entry ignores it.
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

// WasRepeated notes that a node has got all rows of the record, and not only those that had failed.
func (e *Entry) WasRepeated(at *dsl.Node) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.result == Replayed {
		e.why = "the rows that had failed were not found before " + at.Name + ", so it got all rows of the record"
	}
}

// HasFailed notes that a row of the record has failed again.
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
