package connector

import "errors"

// This file defines what the writer and the reader of a source's intake topic share.
//
// The topic has one partition. A record's value is a row, its headers are the row's metadata, and its
// timestamp is when it was received. The key marks the exceptions:
//
//	none          a row
//	head:TEXT     a row that came after TEXT, such as the column names of a CSV file
//	fault:REASON  an error row
//	cursor        no row; the value tells the source where to resume. It is the last of its transaction

// The keys of records.
const (
	IntakeHeadPrefix  = "head:"
	IntakeFaultPrefix = "fault:"
	IntakeCursorKey   = "cursor"
)

// IntakeRequestPart is a part of the last record of a pushed request that has an idempotency key. It holds a hash of the
// key, and then one of the request's content. Append stores such a request once, and returns nil for its repeats.
const (
	IntakeRequestPart   = "millrace-request"
	RequestKeyBytes     = 16
	RequestContentBytes = 8
)

// ErrKeyReused is the error of Append for a request that has the key of another, but not its content.
var ErrKeyReused = errors.New("an earlier request had the same key, but another body")

// IntakeMaxBatchBytes is the largest batch that is written to an intake topic. It is twice the largest request or
// message that a source takes, which leaves room for headers.
const IntakeMaxBatchBytes = 16 << 20

// Unwritten is the error of a pushing source's Append that has given up before it wrote anything.
type Unwritten struct{ Err error }

func (e Unwritten) Error() string { return e.Err.Error() }

func (e Unwritten) Unwrap() error { return e.Err }

// IntakeReading is the service that tells a source's reader about its intake. It is safe for concurrent use.
type IntakeReading interface {
	// Topic returns the topic's name. It can change until the worker has taken over.
	Topic() string
	// Connected reports whether rows could arrive now.
	Connected() bool
}
