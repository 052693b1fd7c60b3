package pgwire

import "sync/atomic"

const (
	// allKeptBytes bounds the statements, portals and settings of all sessions.
	allKeptBytes = 64 << 20
	// ownBytes of that are set aside for each session, so that no other can keep it from running a query.
	ownBytes    = 64 << 10
	sharedBytes = allKeptBytes - maxSessions*ownBytes
	// entryBytes is about what a statement, a parameter, a column or a setting takes apart from its text.
	entryBytes = 128
)

// budget counts the sharedBytes that are in use.
type budget struct{ used atomic.Int64 }

// account is what one session keeps.
type account struct {
	shared *budget
	bytes  int64
}

// reserve counts more bytes, unless there is no room for them.
func (a *account) reserve(bytes int) error {
	if !a.add(int64(bytes)) {
		a.release(bytes)
		return errorf(insufficientResources, "the prepared statements and settings of all sessions take more than %d MiB; run DEALLOCATE ALL, or let the driver keep fewer", allKeptBytes>>20)
	}
	return nil
}

func (a *account) release(bytes int) { a.add(-int64(bytes)) }

// add reports whether the session is within its limits afterwards.
func (a *account) add(bytes int64) bool {
	before := max(a.bytes-ownBytes, 0)
	a.bytes += bytes
	after := max(a.bytes-ownBytes, 0)
	return a.shared.used.Add(after-before) <= sharedBytes || after == 0
}
