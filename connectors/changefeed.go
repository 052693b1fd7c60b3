package connectors

import "context"

// ChangefeedPlan makes a source a member of a changefeed: the changes of several tables of one database, read
// as one stream in the order of their commits.
//
// A member is still a Source of its own, with one split and its own position, checks and replays. Only
// Source.Open is never called: one ChangefeedReader reads for all members, and an epoch commits their positions
// as of the same Read. So each position must hold all that the changefeed needs to resume, since any of the
// other members may be removed. Only a table may be a Replayer.
type ChangefeedPlan struct {
	// Key is equal for the sources of one connector that form a changefeed. It is neither stored nor shown.
	Key string
	// Open is called on the plan of the first member. It must not wait for the server.
	Open func(ctx context.Context, members []Member) (ChangefeedReader, error)
	// Claim, if set, names what the changefeed occupies on the server, however its address is spelled: "the
	// replication slot s of the server 7301". Two changefeeds of a pipeline with the same claim are refused.
	// It returns ErrTransient in an outage.
	Claim func(ctx context.Context, env Env) (string, error)
}

// Member is a source of a changefeed that is opened.
type Member struct {
	Source Source // from its SourcePlan.New
	// Position is nil for a new member. It is behind those of the others if the pipeline has run without the
	// member, and can be ahead of them after a rebuild.
	Position []byte
}

// ChangefeedReader is the Reader of all members, which it numbers in the order that Open was given.
// An error concerns all of them, unless it is a *MemberError.
type ChangefeedReader interface {
	// Read is like Reader.Read, but never returns io.EOF.
	Read(ctx context.Context) (*ChangefeedRead, error)
	// Committed is like Reader.Committed, with the Next of each member in one Read.
	Committed(ctx context.Context, positions [][]byte) error
	// Original returns the undecoded record of a row in the last Read, or nil.
	Original(member, row int) []byte
	Close() error
}

// ChangefeedRead is one stretch of a changefeed.
//
// Read.Timestamps and Read.TruncatedAt hold the commit clock. It stamps all changes of a transaction with its
// commit time, but at least a microsecond after the previous stamp, also across restarts.
//
//  1. A snapshot is stamped like one or more transactions. That of a table precedes all further rows of
//     streams. That of a stream follows the tables' changes up to its place in the database's log.
//  2. A result's truncations are of one transaction, and precede all its rows in the database's order.
//  3. After a Partial result, a result ends at the first place that is not Partial.
type ChangefeedRead struct {
	// Members has a result for each member, with Next, AtEnd and Loaded even if it has no Batch. Their own
	// Partial is ignored.
	Members []*Read
	// Partial is set unless the rows so far add up to a state that the database has had: within a transaction,
	// before and during a snapshot, and until the stream has passed the latest snapshot of any member, also that
	// of a replay. An outage does not change it.
	Partial bool
	// Clock promises that no later change of a table has a stamp below it. Unless the result is Partial, it
	// is above all stamps so far.
	Clock int64
}

// MemberError is an error of a ChangefeedReader that concerns one member.
type MemberError struct {
	Member int
	Err    error
}

func (e *MemberError) Error() string { return e.Err.Error() }

func (e *MemberError) Unwrap() error { return e.Err }
