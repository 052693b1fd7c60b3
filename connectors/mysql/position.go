package mysql

import (
	"encoding/json"
	"fmt"
	"maps"

	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/internal/db/binlog"
	"github.com/millrace/millrace/internal/db/mysqlconn"
)

const positionVersion = 1

// position is where a member resumes. It is stored as JSON, and its sets, slices and maps are never modified.
//
// It names transactions by GTID, so it also holds on a replica, whose files and offsets differ. The members of a
// changefeed have the same Read, unless one was added or rebuilt. The stream then starts at what all have read, and
// each skips the transactions that it has.
type position struct {
	Version int    `json:"mysql"`
	Origin  origin `json:"origin,omitzero"`
	Offset  int64  `json:"offset"`           // of the next row
	Time    int64  `json:"time,omitempty"`   // the latest stamp; see session.tick
	Latest  int64  `json:"latest,omitempty"` // no transaction in reach has a later commit time; see member.wasRestored

	Read binlog.Set `json:"read"`
	// Begun counts the changes of a transaction that has been read in part. A replica can send others before its rest.
	Begun map[string]int64 `json:"begun,omitempty"`
	Ahead binlog.Set       `json:"ahead,omitzero"` // Begun, and what a snapshot or the catalog has shown, until the stream has passed them

	Accepted binlog.Set `json:"accepted,omitzero"` // the user has accepted that these may be unreadable
	Known    binlog.Set `json:"known,omitzero"`    // see database

	Snapshot bool                       `json:"snapshot,omitempty"` // it is unfinished
	Ranges   capture.Ranges[binlog.Set] `json:"ranges,omitempty"`   // until the stream has passed them
	Checksum uint64                     `json:"checksum,omitempty"` // in place of Ranges; see member.copyUnkeyed

	capture.Following
	Partitions *ranges `json:"partitions,omitempty"`
}

// origin describes the table that a position refers to.
type origin struct {
	Table      string                    `json:"table"`
	Columns    map[string]mysqlconn.Type `json:"columns"`
	Order      string                    `json:"order,omitempty"`       // the key of Ranges, with all that affects its order
	Zone       string                    `json:"zone,omitempty"`        // if a table's keys depend on it
	NoCascades bool                      `json:"no_cascades,omitempty"` // the source has relied on there being no unlogged ones
	References string                    `json:"references,omitempty"`  // a digest of the foreign keys whose parents it watches
	NoSnapshot bool                      `json:"no_snapshot,omitempty"` // it began without one
}

func (o *origin) has(column string) bool {
	_, ok := o.Columns[column]
	return ok
}

// decodePosition returns the zero position for nil.
func decodePosition(data []byte) (p position, err error) {
	if data != nil && (json.Unmarshal(data, &p) != nil || p.Version != positionVersion) {
		return p, fmt.Errorf("the position is damaged, or was written by another connector or a later version: %.100q", data)
	}
	return p, nil
}

// encode returns nil for the zero position.
func (p *position) encode() []byte {
	if !p.started() {
		return nil
	}
	data, _ := json.Marshal(p) // it holds only strings and numbers
	return data
}

func (p *position) started() bool { return p.Version != 0 }

// moveTo puts the position at a place that the stream has not led it to, and that the server had reached at a time.
func (p *position) moveTo(at binlog.Set, time int64) {
	p.Read = at
	p.Latest = max(p.Latest, time)
	p.Begun = nil
	p.Ahead = binlog.Set{}
	p.Partitions = nil
}

// reach returns all transactions whose effects have been read.
func (p *position) reach() binlog.Set {
	reach := union(p.Read, p.Ahead)
	for _, r := range p.Ranges {
		reach = reach.Union(r.At)
	}
	return reach
}

// pass records that the stream has read these transactions, and forgets what is no longer ahead of it.
// It keeps the set.
func (p *position) pass(stream binlog.Set) {
	p.Read = union(stream, p.Read)
	p.Ranges = p.Ranges.AheadOf(p.Read)
	if p.Read.Covers(p.Ahead) {
		p.Ahead, p.Begun = binlog.Set{}, nil
	}
	if p.Read.Covers(p.Accepted) {
		p.Accepted = binlog.Set{}
	}
}

// stopWithin records that the stream has read so many changes of a transaction.
func (p *position) stopWithin(g binlog.GTID, changes int64) {
	begun := map[string]int64{}
	maps.Copy(begun, p.Begun)
	begun[g.String()] = changes
	p.Begun = begun
	if !p.Ahead.Contains(g) {
		p.Ahead = p.Ahead.Clone()
		p.Ahead.Add(g)
	}
}

// finish removes a transaction from Begun.
func (p *position) finish(g binlog.GTID) {
	if len(p.Begun) > 0 {
		p.Begun = maps.Clone(p.Begun)
		delete(p.Begun, g.String())
	}
}

// union allocates nothing if a has all of b, as it has for most members.
func union(a, b binlog.Set) binlog.Set {
	if a.Covers(b) {
		return a
	}
	return a.Union(b)
}
