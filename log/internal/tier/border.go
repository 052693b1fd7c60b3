package tier

import "github.com/millrace/millrace/log/internal/meta"

// Place is where a replica finds an offset.
type Place uint8

// The places.
const (
	Local   Place = iota // in its log, or beyond
	Tiered               // in the chain
	Deleted              // below the log start
	Unknown              // evicted by a commit that the replica has yet to learn of
)

// Locate returns the place of an offset for a replica whose log begins at localStart.
func Locate(s *meta.TierState, localStart, offset int64) Place {
	switch {
	case offset < max(s.Start, 0):
		return Deleted
	case offset >= localStart:
		return Local
	case offset < s.End:
		return Tiered
	}
	return Unknown
}

// History is a replica's log, as far as it shows whose records it has.
type History interface {
	LogEnd() int64
	// EpochBefore returns the leader epoch of the last record below offset, or -1.
	EpochBefore(offset int64) int32
}

// MustRestart reports whether a replica must empty its log and restart it at s.End before it begins
// a leader epoch, because it would otherwise give tiered offsets to other records.
func MustRestart(s *meta.TierState, uncleanEpoch int32, log History) bool {
	end := log.LogEnd()
	switch {
	case end < s.End:
		return true
	case s.LastEpoch < 0 || log.EpochBefore(end) >= uncleanEpoch:
		return false // epochs prove no difference here: copies place them differently in a gap
	}
	if before := log.EpochBefore(s.End); before >= 0 {
		return before != s.LastEpoch
	}
	first := log.EpochBefore(s.End + 1) // a crash may have interrupted the restart
	return first >= 0 && first < s.LastEpoch
}
