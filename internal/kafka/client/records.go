package client

import (
	"github.com/millrace/millrace/internal/kafka/record"
)

// Header is a record header.
type Header = record.KV

// Records iterates over the records of a Fetched from its position, without allocating
// per record. The zero value is ready to use. Reuse it through Reset to keep its
// decompression buffer. It is not safe for concurrent use.
//
//	var it client.Records
//	for it.Reset(f); it.Next(); {
//		use(it.Offset, it.Value)
//	}
//	if err := it.Err(); err != nil { … }
type Records struct {
	// Record is the current record. Its bytes alias the Fetched or, for a compressed
	// batch, a buffer that is valid only until the next batch. Copy them to retain them.
	record.Record

	reader  record.Reader
	batches [][]byte
	from    int64
	inBatch bool
	err     error
}

// Reset starts over with f.
func (r *Records) Reset(f *Fetched) {
	r.batches = f.Batches
	r.from = f.From
	r.inBatch = false
	r.err = nil
	r.reader.MaxBytes = int(f.decompressBytes)
}

// Next moves to the next record.
func (r *Records) Next() bool {
	for {
		for r.inBatch && r.reader.Next(&r.Record) {
			if r.Offset >= r.from {
				return true
			}
		}
		if r.inBatch && r.reader.Err() != nil {
			r.err = r.reader.Err()
		}
		r.inBatch = false
		if r.err != nil || len(r.batches) == 0 {
			return false
		}
		r.err = r.reader.Reset(r.batches[0])
		r.batches = r.batches[1:]
		r.inBatch = r.err == nil
	}
}

// Release returns the decompression buffer to a shared pool until the next Reset. It
// invalidates the current record.
func (r *Records) Release() {
	r.reader.Release()
	r.Record = record.Record{}
	r.batches = nil
	r.inBatch = false
}

// Err returns the error that stopped Next, or nil at the end.
func (r *Records) Err() error { return r.err }
