package postgres

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connectors/internal/capture"
)

// lsn is a place in the server's write-ahead log. As JSON it is a number, which is what subtracting 0/0 gives in SQL.
type lsn uint64

// parseLSN returns 0 for null.
func parseLSN(text string) lsn {
	var high, low uint32
	_, _ = fmt.Sscanf(text, "%X/%X", &high, &low)
	return lsn(high)<<32 | lsn(low)
}

func (l lsn) String() string { return fmt.Sprintf("%X/%X", uint32(l>>32), uint32(l)) }

// Covers implements capture.Place.
func (l lsn) Covers(other lsn) bool { return l >= other }

const maxLSN = ^lsn(0)

// positionVersion is the only one that a source reads. The engine's package migrate raises version 1.
const positionVersion = 2

// position is where a member resumes. It is stored as JSON, and its slices and maps are never modified.
//
// A row's own LSN would not do: rows share one, and transactions arrive in the order of their commits. So
// the stream's position is the end of a transaction, and a count of the next one's changes.
//
// The members of a changefeed have the same LSN, unless one was added or rebuilt. The stream then starts at the
// lowest, and each skips the transactions before its own.
type position struct {
	Version int    `json:"version"`
	Origin  origin `json:"origin,omitzero"`
	Offset  int64  `json:"offset"`          // of the next row
	Time    int64  `json:"time,omitempty"`  // the latest stamp; see session.tick
	Owner   string `json:"owner,omitempty"` // the UID that names a changefeed's connections, whichever members it has

	LSN     lsn    `json:"lsn"`               // every transaction that committed before it has been read
	Commit  lsn    `json:"commit,omitempty"`  // of the transaction that has been read in part
	Changes int64  `json:"changes,omitempty"` // how many of its changes
	Others  int64  `json:"others,omitempty"`  // how many of those are not inserts
	Mixed   lsn    `json:"mixed,omitempty"`   // Commit, if Changes also counts the kinds of change that the member skips, and Others may be unknown
	Last    commit `json:"last,omitzero"`     // the last transaction with a change for the member; see history

	Since    lsn    `json:"since,omitempty"`    // the stream fails if it reads an earlier commit with the member's publication
	Ahead    lsn    `json:"ahead,omitempty"`    // of a snapshot or a catalog that was read, until the stream has passed it
	Accepted lsn    `json:"accepted,omitempty"` // the user has accepted that earlier changes can have other types
	Retired  string `json:"retired,omitempty"`  // the slot that it has left, until that is dropped

	Snapshot bool                `json:"snapshot,omitempty"` // it is unfinished
	Ranges   capture.Ranges[lsn] `json:"ranges,omitempty"`   // until the stream has passed them
	Unkeyed  *unkeyedSnapshot    `json:"unkeyed,omitempty"`  // in place of Ranges, while it is unfinished

	Padding padding `json:"spaces,omitempty"`

	capture.Following
	Stale *stalePartitions `json:"stale,omitempty"`
}

// decodePosition returns the zero position for nil.
func decodePosition(data []byte) (p position, err error) {
	if data == nil {
		return p, nil
	}
	if err := json.Unmarshal(data, &p); err != nil || p.Version != positionVersion {
		return p, fmt.Errorf("the position is damaged, or was written by another connector or a later version: %.100q", data)
	}
	return p, nil
}

// encode returns nil for the zero position.
func (p position) encode() []byte {
	if !p.started() {
		return nil
	}
	return p.encodeWith(p.Origin.encode())
}

func (p position) encodeWith(originJSON []byte) []byte {
	p.Origin = origin{}
	data, _ := json.Marshal(p) // it holds only strings and numbers
	return slices.Concat(data[:len(data)-1], []byte(`,"origin":`), originJSON, []byte("}"))
}

// lowestLSN returns 0 if one of the positions has not started.
func lowestLSN(all []position) lsn {
	lowest := maxLSN
	for i := range all {
		lowest = min(lowest, all[i].LSN)
	}
	return lowest
}

// moveTo puts the position at an LSN that the stream has not led it to. Its publication must exist there.
func (p *position) moveTo(at lsn) {
	p.LSN = at
	p.Commit = 0
	p.Changes = 0
	p.Others = 0
	p.Mixed = 0
	p.Last = commit{LSN: at}
	p.Ahead = 0
	p.Since = min(p.Since, at)
}

func (p position) started() bool { return p.Version != 0 }

// awaitsSnapshot reports whether some rows are still to come from one.
func (p *position) awaitsSnapshot() bool { return p.Snapshot || p.Stale != nil }

// reach returns the highest LSN whose effects have been read.
func (p position) reach() lsn {
	reach := max(p.LSN, p.Commit, p.Ahead)
	for _, r := range p.Ranges {
		reach = max(reach, r.At)
	}
	return reach
}

// extend records that the snapshot at an LSN has been read up to a key, or with nil to its end.
func (p *position) extend(at lsn, last []string) {
	p.Ranges, p.Snapshot = p.Ranges.Extend(at, last), last != nil
}

// dropPassedSnapshots forgets the snapshots that are no longer ahead of the stream.
func (p *position) dropPassedSnapshots() {
	if p.LSN >= p.Ahead {
		p.Ahead = 0
	}
	p.Ranges = p.Ranges.AheadOf(p.LSN)
}
