package storage

import (
	"encoding/binary"
	"math"
	"math/rand/v2"

	"github.com/millrace/millrace/log/internal/storage/segment"
)

// NoHold is the argument of Replica.Hold when no follower is behind.
const NoHold = math.MaxInt64

// Horizon describes the tombstones and transaction markers that a log no longer has.
//
// A follower that holds a value and never receives its tombstone keeps a deleted key; one
// that misses a marker keeps a transaction open. So a follower that fetches from below the
// leader's horizon must restart at the log start. It is then still below the horizon, but
// safe, because the leader removed the values before their tombstones. The stamp tells the
// two cases apart: the follower inherits it at the restart, and every removal changes it.
//
//  1. A horizon is durable before its removal, and readers see both at the same moment.
//  2. A copy inherits the horizon, so it treats its own followers correctly as a leader.
//  3. Removals at feature level 1 do not count: no other copy existed.
type Horizon struct {
	// Offset is above every removed tombstone and marker.
	Offset int64
	// Stamp is random. It is 0 if nothing was removed.
	Stamp int64
}

// Horizon returns the log's horizon. A leader checks it after the read that it is about to send.
func (r *Replica) Horizon() Horizon {
	r.log.mu.Lock()
	defer r.log.mu.Unlock()
	return r.horizon
}

// Hold postpones the removals that would make a follower at this offset restart, so that a
// slow copy can finish. A segment swap that has already begun still completes.
func (r *Replica) Hold(offset int64) {
	r.log.mu.Lock()
	defer r.log.mu.Unlock()
	r.hold = offset
}

// Restart durably empties the log, restarts it at offset at, and inherits the leader's horizon.
func (r *Replica) Restart(at int64, h Horizon) error { return r.RestartWith(at, h, nil) }

// RestartWith is Restart that also inherits producers, the result of ProducersBelow(at) or nil.
func (r *Replica) RestartWith(at int64, h Horizon, producers []byte) error {
	return r.log.rewrite("reset", func() error {
		if err := r.log.resetTo(at, producers); err != nil || h.Offset <= at {
			return err
		}
		if err := r.log.dir.writeHorizon(h); err != nil {
			return err
		}
		r.log.mu.Lock()
		defer r.log.mu.Unlock()
		r.horizon = h
		return nil
	})
}

// expirable returns the offset below which tombstones and markers may be removed. While a
// follower or this log itself is being copied below the horizon, the stamp must not change.
// Requires mu.
func (r *Replica) expirable() int64 {
	if limit := min(r.hold, r.log.end); limit >= r.horizon.Offset {
		return limit
	}
	return 0
}

// prepareHorizon saves and returns the horizon for a swap that removes tombstones or markers
// below expired, which is 0 if it removes none. It returns errReplaced if a hold has come
// in between. Requires maintaining.
func (r *Replica) prepareHorizon(expired int64) (Horizon, error) {
	r.log.mu.Lock()
	h, limit := r.horizon, r.expirable()
	r.log.mu.Unlock()
	switch {
	case expired == 0 || !r.log.disk.replicas.enabled.Load():
		return h, nil
	case expired > limit:
		return h, errReplaced
	}
	h = Horizon{max(h.Offset, expired), rand.Int64() | 1}
	return h, r.log.dir.writeHorizon(h)
}

// encode returns the payload of the file horizon: offset int64, stamp int64.
func (h Horizon) encode() []byte {
	return binary.BigEndian.AppendUint64(encodeOffset(h.Offset), uint64(h.Stamp))
}

func decodeHorizon(payload []byte) (Horizon, error) {
	d := segment.Decoder{Rest: payload}
	h := Horizon{d.Int64(), d.Int64()}
	return h, d.Finish()
}

func (ld *logDir) writeHorizon(h Horizon) error {
	return onDisk("write "+horizonFile, ld.write(horizonFile, segment.KindHorizon, h.encode()))
}

// readHorizon returns the zero Horizon if the file does not exist.
func (ld *logDir) readHorizon() (Horizon, error) {
	payload, err := ld.read(horizonFile, segment.KindHorizon)
	if err != nil || payload == nil {
		return Horizon{}, err
	}
	return decodeHorizon(payload)
}

// loadHorizon reads the horizon. That of an empty log describes records from before a
// reset, and is removed.
func (r *recovery) loadHorizon() (err error) {
	l := r.l
	switch {
	case !r.hasHorizon:
		return nil
	case l.end > l.start:
		l.replica.horizon, err = l.dir.readHorizon()
		return r.corrupt(horizonFile, err)
	}
	return l.dir.remove(horizonFile)
}
