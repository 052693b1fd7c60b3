package table

import (
	"slices"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// SortedExpiry implements `expire` for an operator that sorts its rows by event time. Unlike an Expiry, it never has to
// make a row wait.
type SortedExpiry struct {
	after    int64 // microseconds; 0 means never
	times    lastTimes
	stale    bool // `expire` is not set, but an earlier version of the pipeline has left last times in state
	all      []int32
	restarts []bool
}

// OpenSortedExpiry returns the SortedExpiry of owner. after is the value of `expire` in microseconds, or 0 if keys never
// expire.
func OpenSortedExpiry(v *statestore.View, after int64, owner ExpirableState) (k *SortedExpiry, err error) {
	k = &SortedExpiry{after: after}
	if after == 0 {
		if k.stale, err = hasLastTimes(v); !k.stale {
			return k, err
		}
	}
	return k, k.times.open(v, owner)
}

// Touch records the event times of a sorted batch that has no selection. It returns, by row, whether the key has
// expired since its previous row, so that the owner must reset the key's state. It returns nil if keys never expire.
func (k *SortedExpiry) Touch(b *columnar.Batch) ([]bool, error) {
	if k.after == 0 {
		return nil, k.dropStale()
	}
	if err := k.times.begin(); err != nil {
		return nil, err
	}
	k.all, k.restarts = statekey.Iota(k.all, b.Rows), slices.Grow(k.restarts[:0], b.Rows)[:b.Rows]
	slots, err := k.times.upsert(b.Keys, k.all[:b.Rows], b.EventTime)
	if err != nil {
		return nil, err
	}
	for i, s := range slots {
		k.restarts[i] = k.times.of(s) <= verb.Cutoff(b.EventTime[i], k.after)
		k.times.raise(s, b.EventTime[i])
	}
	return k.restarts, nil
}

// dropStale drops the last times that an earlier version has left, before a row outdates them.
func (k *SortedExpiry) dropStale() error {
	if !k.stale {
		return nil
	}
	k.stale = false
	return k.times.drop()
}

// Expire makes the owner forget the keys that have expired by t. All rows before t must have been passed to Touch. The
// end of input expires no key, since the input may grow. It can return operators.ErrUnfinished.
func (k *SortedExpiry) Expire(t int64) error {
	if k.after == 0 || t == columnar.MaxTime || t < columnar.MinTime/4 {
		return nil
	}
	if err := k.times.backfill(t); err != nil {
		return err
	}
	return k.times.expire(verb.Cutoff(t, k.after))
}

// Flush must be called at the end of an epoch.
func (k *SortedExpiry) Flush() { k.times.visited = 0 }
