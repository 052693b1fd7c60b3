package pgwire

import (
	"maps"
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/internal/sql"
)

const (
	// allKeptBytes bounds the statements, portals, savepoints and settings of all sessions.
	allKeptBytes = 64 << 20
	// ownBytes of that are set aside for each session, so that no other can keep it from running a query.
	ownBytes    = 64 << 10
	sharedBytes = allKeptBytes - maxSessions*ownBytes
	// entryBytes is about what a parameter, a column, a savepoint or a setting takes apart from its text.
	entryBytes = 128
	// objectBytes is the same for a statement or a portal.
	objectBytes = 512
	// spareEntries is the unused room that a map or a slice can keep however small it is.
	spareEntries = 32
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
		return errorf(insufficientResources, "the prepared statements, portals and settings of all sessions take more than %d MiB; end the transaction, run DEALLOCATE ALL, or let the driver keep fewer", allKeptBytes>>20)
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

func columnsBytes(columns []sql.Column) (bytes int) {
	for _, c := range columns {
		bytes += entryBytes + len(c.Name)
	}
	return bytes
}

// truncate keeps the first elements of a slice, and frees the room that the account no longer counts.
func truncate[T any](s []T, kept int) []T {
	s = slices.Delete(s, kept, len(s))
	if cap(s) > 2*kept+spareEntries {
		return append([]T(nil), s...)
	}
	return s
}

// named has a session's statements or portals. Unlike a map, it frees the room of those that are removed.
type named[T any] struct {
	byName  map[string]*T
	removed int // since byName was made
}

func (n *named[T]) remove(name string) {
	delete(n.byName, name)
	n.removed++
	if n.removed > len(n.byName)+spareEntries {
		n.byName, n.removed = maps.Collect(maps.All(n.byName)), 0
	}
}
