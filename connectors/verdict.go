package connectors

import (
	"context"

	"github.com/millrace/millrace/internal/contract/connectorenv"
)

// Verdict is what a connector finds when it compares the other side with what it has recorded of it. The zero
// value means that all is well. The engine commits any other, so that mending the cause cannot hide the loss,
// and adds the remedy. An outage is no verdict.
type Verdict struct {
	// Reason says what has happened: "the replication slot shop no longer exists".
	Reason string
	// Broken stops the pipeline. Without it the node is doubtful: the pipeline warns and continues.
	Broken bool
	// Reversible is set if nothing is lost once the cause is undone, as with the url of another server.
	// Such a verdict is not committed.
	Reversible bool
	// Undo says how, where "undo that" would mislead.
	Undo string
	// Shared names what a source has lost together with others, such as a replication slot. To rebuild one
	// table is to rebuild all whose verdicts have the same name here.
	Shared string
}

// BrokenError is how Reader.Read and OutboxSink.Deliver report a broken node; see Env.Broken. Several may be joined.
type BrokenError struct {
	Node string
	Verdict
}

func (e *BrokenError) Error() string { return e.Reason }

// Is makes the error an ErrOutOfRange.
func (e *BrokenError) Is(target error) bool { return target == ErrOutOfRange }

// Broken returns the error with which a running connector stops the pipeline for a verdict. A worker that has been
// replaced cannot commit it, and stands by.
func (e Env) Broken(v Verdict) error {
	v.Broken = true
	return &BrokenError{e.Node, v}
}

// Doubt reports that a running connector's node is doubtful. The verdict commits no later than any position
// that a Read returns afterwards. Any goroutine can call it, and repeats are ignored.
func (e Env) Doubt(reason string) {
	if doubts, ok := Service[connectorenv.Doubts](e); ok {
		doubts.Doubt(reason)
	} else if e.Logger != nil {
		e.Logger.Warn(reason)
	}
}

// Continuity is for a source whose other side can change so that a position no longer means what it did. Each
// function gets the committed position of one split, which is never nil, and an Env without Ownership.
type Continuity struct {
	// Verify compares a position with the other side, and changes nothing there. `plan` and every take-over call it,
	// also while another worker reads on. It returns ErrTransient in an outage. A start continues through that, so
	// the Reader must also verify: when it connects, and from time to time.
	Verify func(ctx context.Context, env Env, position []byte) (Verdict, error)
	// Renew returns a position that Verify accepts, and replaces on the other side what that takes. It skips no
	// changes that can still be read. A Replayer of a table is then replayed up to the result, and must yield the
	// whole table. For any other source the user has accepted the gap. A source with ReplaysAhead is renewed before
	// every replay, also without a verdict.
	//
	// The verdict is committed before the call, and the result only with the rebuilt state. So after a crash
	// Renew gets the old position again. Its Env offers the Verdict as a service. All sources are renewed before any is replayed.
	Renew func(ctx context.Context, env Env, position []byte) ([]byte, error)
	// Replayed, if set, returns where the source continues after a replay, whose final Read.Next is last. The result
	// commits with all state that holds the table's rows. It should skip the changes that the replay has included: they
	// can have values from before a migration. With ReplaysAhead the position is one from Renew.
	Replayed func(position, last []byte) ([]byte, error)
}

// Delivered is what the engine has recorded of one partition of an outbox.
type Delivered struct {
	UID       UID
	Partition int32
	// The target has confirmed the offsets [Start, To), and may have those up to Open. The outbox still holds
	// those from Held on.
	Start, Held, To, Open int64
	// Nonce is that of the delivery that ends at Open; see Delivery.
	Nonce string
	// Target is the last Finding.Target that was not empty.
	Target string
	// Resent is as in Delivery: the target may have any offsets.
	Resent bool
	// Inherits is set if the target must also have rows that the sink has delivered under an earlier UID.
	Inherits bool
}

// HasRows reports whether the target is known to have got rows.
func (d Delivered) HasRows() bool { return d.To > d.Start || d.Inherits }

// Finding is the result of OutboxPlan.Verify.
type Finding struct {
	Verdict
	// Behind is set if the target lacks rows that the outbox still holds. The sink then gets a Delivery at once,
	// if need be an empty one, through which it can read them.
	Behind bool
	// Target identifies what the sink writes to, for a sink that can record nothing there. The engine commits it.
	Target string
}
