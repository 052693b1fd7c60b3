// Package logpipe lets a process without credentials read the log and the schema registry through its parent.
//
// The child does one job at a time, and writes calls for it, one JSON value each. The parent sends a reply to each, in any
// order: a line of JSON, followed by the Kafka response that it announces. A request is JSON because its version is not
// chosen yet, so it must keep both the names and the ids of its topics.
//
//	parent                        child
//	  a job                ->
//	                       <-     call, call, …
//	  reply, reply, …      ->
//	  cancel, perhaps      ->
//	                       <-     the outcome
//	  the next job         ->
package logpipe

import (
	"encoding/json"
	"errors"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/kafka/client"
)

// call is a message from the child. One of Request, Schema, Subject, Advice and Outcome is set.
type call struct {
	ID int64

	Request json.RawMessage `json:",omitempty"`
	Key     int16
	Broker  *int32 // nil for any

	Schema  *codec.SchemaID
	Subject string
	Version *int // nil for all

	Advice  json.RawMessage `json:",omitempty"` // it gets no reply
	Outcome json.RawMessage `json:",omitempty"`
}

// reply is a message from the parent: a job, its cancellation, or else the answer to a call.
type reply struct {
	Job    json.RawMessage `json:",omitempty"`
	Cancel bool            `json:",omitzero"`

	ID      int64
	Failure *failure        `json:",omitempty"`
	Schemas []*codec.Schema `json:",omitempty"`
	Version int16           // of the response
	Size    int             // of the response

	response []byte
}

// sentinels are the errors that callers branch on.
var sentinels = []error{
	client.ErrRetriable, client.ErrNotAuthorized, client.ErrUnknownTopic, client.ErrUnsupported, client.ErrClosed,
	codec.ErrTransient, codec.ErrNoSchema, codec.ErrNoSubject,
}

// failure is an error that keeps its meaning on the other side of the pipe.
type failure struct {
	Text      string
	Sentinels []int // indexes
	Setup     *codec.SetupError
}

func newFailure(err error) *failure {
	f := &failure{Text: err.Error()}
	f.Setup, _ = errors.AsType[*codec.SetupError](err)
	for i, sentinel := range sentinels {
		if errors.Is(err, sentinel) {
			f.Sentinels = append(f.Sentinels, i)
		}
	}
	return f
}

func (f *failure) Error() string { return f.Text }

func (f *failure) Unwrap() (causes []error) {
	for _, i := range f.Sentinels {
		causes = append(causes, sentinels[i])
	}
	if f.Setup != nil {
		causes = append(causes, f.Setup)
	}
	return causes
}
