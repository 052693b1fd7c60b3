package record

import (
	"errors"
	"sync"
)

// large is held while a batch is walked that decompresses to more than a Reader keeps.
var largeBatchMu sync.Mutex

// Each calls f with the records of a batch, in order, until f returns false. A record is
// lent until f returns.
//
// It is for servers, which walk batches of many clients at the same time. Any of them
// may decompress to MaxBytes, but only one such batch is in memory at a time.
func Each(batch []byte, f func(*Record) bool) error {
	r := Reader{MaxBytes: keptBytes}
	defer r.Release()
	err := r.Reset(batch)
	if errors.Is(err, ErrTooLarge) {
		largeBatchMu.Lock()
		defer largeBatchMu.Unlock()
		r.MaxBytes = MaxBytes
		err = r.Reset(batch)
	}
	if err != nil {
		return err
	}
	var rec Record // in front of the loop, which would make one for each round
	for r.Next(&rec) {
		if !f(&rec) {
			return nil
		}
	}
	return r.Err()
}
