package connectors

import "github.com/millrace/millrace/operators/columnar"

// LogSink turns rows into records of the epoch's transaction.
type LogSink interface {
	// Write encodes the batch's rows and appends them to out. Rows that cannot be
	// encoded are reported through rowError and left out.
	Write(b *columnar.Batch, out LogWriter, rowError func(row int32, err error)) error
	Close() error
}

// LogWriter is the epoch's open transaction.
type LogWriter interface {
	// Partitions returns a topic's partition count, creating the topic if necessary.
	Partitions(topic string) (int32, error)
	// Append adds one record, copying key and value; a nil key means no key. ErrRecordRefused
	// affects only this record. After any other error, all further appends fail.
	Append(topic string, partition int32, timestampMs int64, key, value []byte) error
}
