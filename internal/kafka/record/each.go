package record

import (
	"errors"
	"sync"
)

// largeBatchMu is held while Each reads a batch that decompresses to more than keptBytes.
var largeBatchMu sync.Mutex

// Each calls f for each record of a batch, in order, until f returns false. The record
// is valid only during the call.
//
// It is meant for servers, which read many clients' batches concurrently. Any batch may
// decompress to MaxBytes, but only one large batch is in memory at a time.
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
	var rec Record // outside the loop, to avoid an allocation per record
	for r.Next(&rec) {
		if !f(&rec) {
			return nil
		}
	}
	return r.Err()
}
