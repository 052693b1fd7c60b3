package connectors

import (
	"context"
	"time"

	"github.com/millrace/millrace/operators/spec"
)

// IntakeFields declares the options that set IntakePlan.MaxBacklog and Keep.
var IntakeFields = []spec.Field{
	{Name: "max_backlog", Type: spec.Size, Default: "1GiB", Min: "1MiB",
		Doc: "how much may wait unread in the intake before the source stops receiving"},
	{Name: "keep", Type: spec.Duration, Default: "7d", Min: "1s",
		Doc: "how long the intake keeps records that were read, for rebuilds and rewinds"},
}

// IntakePlan is a source that cannot seek.
//
// What such a source has acknowledged is gone, so an aborted epoch would lose it. It therefore appends
// raw records to a topic, its intake, outside any epoch, and the pipeline reads that topic. Rows arrive
// at least once in the intake, and exactly once from there. topic.PlanIntake completes the SourcePlan.
type IntakePlan struct {
	// Push makes Receive run on every worker, also on one that stands by. Otherwise it runs only on the
	// active worker, and each call follows Ownership.Confirm and fences all earlier calls.
	Push bool
	// MaxBacklog is about how many unread bytes the intake may hold before Append waits; 0 means 1 GiB.
	MaxBacklog int64
	// Keep is the age at which records that were read are deleted.
	Keep time.Duration
	// Receive appends what arrives until ctx ends, and acknowledges it only after Append. After
	// ErrTransient the engine shows the outage and calls it again. Nil means that nothing more will
	// arrive, and any other error ends the run.
	//
	// It must call Health.Outage with nil once it is connected. Until then, and during an outage, the
	// source is not idle, so that windows wait for its rows.
	Receive func(ctx context.Context, env Env, to Intake) error
}

// Intake stores the records of one call of IntakePlan.Receive.
type Intake interface {
	// Append returns nil once all records are durable, and retains none of their memory. After an error
	// either all or none are stored.
	//
	// With Push it may be called concurrently, takes no cursor, and waits only a few seconds before it
	// returns ErrTransient. ErrRecordRefused means that the records are too large together.
	//
	// Otherwise one goroutine at a time calls it, and Receive must return after an error. A cursor that
	// is not nil is stored with the records, of which there may be none.
	Append(ctx context.Context, records []IntakeRecord, cursor []byte) error
	// Cursor returns the last one that any worker has stored, or nil. It tells the source where to resume.
	Cursor() []byte
}

// IntakeRecord is one message, or one row of a text.
type IntakeRecord struct {
	Value []byte // nil deletes a row of a table
	// Head is the text that codec.Framer.Head has read before the row, such as a line of column names.
	Head []byte
	// Parts holds the record's metadata by the names of Env.Record. All parts are text, except `time`,
	// which the engine supplies. The part `traceparent` continues a trace.
	Parts []IntakePart
	// Fault, if set, makes the record an error row, which shows Value.
	Fault error
}

// IntakePart is the value of a Part in one record.
type IntakePart struct{ Name, Value []byte }
