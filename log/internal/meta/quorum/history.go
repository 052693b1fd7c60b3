package quorum

import (
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/field"
)

// ErrOldCopy means that the cluster has seen a later state of a data directory.
var ErrOldCopy = errors.New("the data directory is an old copy")

// ErrForked means that two members have committed different entries. That takes an old copy
// which has formed a majority with nodes that had no evidence against it.
var ErrForked = errors.New(`this node and the leader of the metadata quorum have committed different changes, so some node has run on an old copy of its data directory. ` +
	`Nothing was deleted here. To continue with this node's data, stop all nodes and run "millrace cluster recover" on it, which loses what the others have written since the copy started. ` +
	`Continuing with the others' data loses the acknowledged records and changes that only this node has. See "An old copy has served" in docs/guide/cluster.md`)

// oldCopy explains ErrOldCopy to the operator.
func oldCopy(evidence string) error {
	return fmt.Errorf("%w (%s): start the node on its current directory, or move this one away and join again; without --seeds, that takes a new invitation and \"millrace cluster retire --dead\" for the old node id. "+
		"If the copy has served clients, first see \"An old copy has served\" in docs/guide/cluster.md",
		ErrOldCopy, evidence)
}

// maxStarts bounds a History, which is part of every hello.
const maxStarts = 256

// A Stamp names a state of a metadata log: the number of its synced saves, and the incarnation
// that made the last one.
type Stamp struct {
	Incarnation meta.ID
	Saves       uint64
}

// History lists the starts of a data directory. It tells the directory from an old copy.
//
// A restored backup has the right ids, but has forgotten votes, entries and records that it
// acknowledged. Raft panics on such a member or silently loses commits. Comparing counters is
// not enough, because a copy's counters catch up as it is restarted. So:
//
//  1. Each start syncs a Stamp with a random incarnation before the node talks to another.
//  2. Every raft message carries the sender's Stamp, and the registration its incarnation.
//  3. A node refuses another whose History lacks a Stamp or registration that it has seen.
//
// Registrations expose a copy taken before the last start, and the Stamps that a Witness stores
// also expose one taken since. A copy passes with a node that has seen neither.
type History struct {
	// Since is the log index up to which registrations may predate Starts.
	Since uint64
	// Starts holds the first Stamp of each incarnation, oldest first.
	Starts []Stamp
}

// Begin returns h with another start. registered is the directory's committed registration or
// nil, and last is the index of its last log entry.
func (h History) Begin(start Stamp, registered *meta.Broker, last uint64) History {
	h.Starts = append(slices.Clone(h.Starts), start)
	switch i := h.find(registered); {
	case len(h.Starts) == 1:
		h.Since = last
	case len(h.Starts) <= maxStarts:
	case i > 0:
		h.Since, h.Starts = uint64(registered.Epoch), h.Starts[i:]
	default:
		// None of these starts has registered. Others have most likely seen the first or last ones.
		h.Starts = slices.Delete(h.Starts, maxStarts/2, maxStarts/2+1)
	}
	return h
}

// Incarnation returns the incarnation of the latest start.
func (h History) Incarnation() meta.ID { return h.Starts[len(h.Starts)-1].Incarnation }

// Check returns ErrOldCopy if the node's registration, which may be nil, is not h's own.
func (h History) Check(b *meta.Broker) error {
	if b != nil && uint64(b.Epoch) > h.Since && h.find(b) < 0 {
		return oldCopy(fmt.Sprintf("node %d has been started since it was taken", b.NodeID))
	}
	return nil
}

// find returns the position of the start that made a registration, or -1.
func (h History) find(b *meta.Broker) int {
	return slices.IndexFunc(h.Starts, func(s Stamp) bool { return b != nil && s.Incarnation == b.Incarnation })
}

// includes reports whether the directory may have been in that state.
func (h History) includes(seen Stamp) bool {
	for _, start := range slices.Backward(h.Starts) {
		if start.Saves <= seen.Saves {
			return start.Incarnation == seen.Incarnation
		}
	}
	return true
}

// exposes reports whether other was started from an old copy of h's directory: after their last
// common start, h made more saves, or as many and then the node's registration.
func (h History) exposes(other History, registered *meta.Broker) bool {
	if len(h.Starts) >= maxStarts {
		return false // it may have gaps
	}
	for i, start := range slices.Backward(h.Starts) {
		if j := slices.Index(other.Starts, start); j >= 0 {
			if i+1 == len(h.Starts) || j+1 == len(other.Starts) {
				return false
			}
			own, copied := h.Starts[i+1].Saves, other.Starts[j+1].Saves
			return own > copied || own == copied && h.find(registered) > i
		}
	}
	return false
}

// Greeting is what a member tells another before any raft message.
type Greeting struct {
	History History
	// Recoveries and RecoveredFrom are Count and NodeID of the latest Recovery.
	Recoveries, RecoveredFrom int32
}

// NewGreeting returns the Greeting of a member with that history and image.
func NewGreeting(h History, im *meta.Image) Greeting {
	return Greeting{History: h, Recoveries: im.Roster().Recovery().Count, RecoveredFrom: im.Roster().Recovery().NodeID}
}

// stampBytes is the least size of an encoded Stamp.
const stampBytes = 17

func (s Stamp) encode(e *field.Encoder)  { e.ID(s.Incarnation); e.Uvarint(s.Saves) }
func decodeStamp(d *field.Decoder) Stamp { return Stamp{d.ID(), d.Uvarint()} }

func encodeStamps(e *field.Encoder, list []Stamp) {
	field.EncodeList(e, list, func(s Stamp) { s.encode(e) })
}

func decodeStamps(d *field.Decoder) []Stamp {
	return field.DecodeList(d, stampBytes, func() Stamp { return decodeStamp(d) })
}

// Encode returns h as a Store keeps it.
func (h History) Encode() []byte {
	var e field.Encoder
	e.Uvarint(h.Since)
	encodeStamps(&e, h.Starts)
	return e.B
}

// DecodeHistory reads what Encode has returned.
func DecodeHistory(b []byte) (History, error) {
	d := field.Decoder{B: b}
	h := History{Since: d.Uvarint(), Starts: decodeStamps(&d)}
	return h, d.Err
}
