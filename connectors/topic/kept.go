package topic

import (
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/kafka/record"
)

// keptRecords copies the records of a read for the sinks that forward them. A fetch is released before its rows are delivered.
type keptRecords struct {
	connector.ForwardedRecords
	rows    []int32     // those that are not among Tombstones
	text    []byte      // never nil, which would make an empty value null
	headers []record.KV // of all records
}

func newKeptRecords(partition, partitions int32) *keptRecords {
	return &keptRecords{ForwardedRecords: connector.ForwardedRecords{Partition: partition, Partitions: partitions}, text: []byte{}}
}

func (k *keptRecords) reset() {
	if k == nil {
		return
	}
	k.ByRow = k.ByRow[:0]
	k.Tombstones = k.Tombstones[:0]
	k.rows = k.rows[:0]
	k.text = k.text[:0]
	k.headers = k.headers[:0]
}

// full bounds a batch whose size lies in its headers.
func (k *keptRecords) full() bool { return k != nil && len(k.text) >= targetBytes }

// add keeps the record of the next row. A writer's watermark is true only of the topic that it has written, so it stays behind.
func (k *keptRecords) add(rec *record.Record, tombstone bool) {
	row := int32(len(k.ByRow))
	if tombstone {
		k.Tombstones = append(k.Tombstones, row)
	} else {
		k.rows = append(k.rows, row)
	}
	k.ByRow = append(k.ByRow, connector.ForwardedRecord{})
	kept := &k.ByRow[row]
	kept.TimestampMs = rec.Timestamp
	kept.Key, kept.Value = k.copy(rec.Key), k.copy(rec.Value)
	if rec.HeaderCount == 0 {
		return
	}
	first := len(k.headers)
	all := rec.Headers()
	for all.Next() {
		if string(all.Key) != sinkwatermark.Header {
			k.headers = append(k.headers, record.KV{Key: k.copy(all.Key), Value: k.copy(all.Value)})
		}
	}
	kept.Headers = k.headers[first:]
}

func (k *keptRecords) copy(b []byte) []byte {
	if b == nil {
		return nil
	}
	k.text = append(k.text, b...)
	return k.text[len(k.text)-len(b):]
}

// Records implements connector.ForwardingReader.
func (r *reader) Records() *connector.ForwardedRecords {
	if r.kept == nil {
		return nil
	}
	return &r.kept.ForwardedRecords
}

// Keys implements connector.KeyReader.
func (r *reader) Keys() *connector.RecordKeys { return r.recordKeys }
