package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// produceVersion is the last that names topics.
const produceVersion = 12

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// A pacer is an idempotent producer that sends a flow by the clock. A client library would merge or split requests
// according to the broker's speed, so the sides would not get the same ones.
type pacer struct {
	conn     net.Conn
	flow     flow
	every    time.Duration
	prefix   string // of the topics
	topics   []string
	batches  [][]kmsg.RecordBatch // the next one, by topic and partition
	began    time.Time
	requests int // so far
}

// newPacer connects to the job's broker. The first request is due at once. The caller closes conn.
func (j *streamJob) newPacer(ctx context.Context, every time.Duration) (*pacer, error) {
	client, err := j.broker.client()
	if err != nil {
		return nil, err
	}
	defer client.Close()
	id, epoch, err := client.ProducerID(ctx)
	if err != nil {
		return nil, err
	}
	p := &pacer{flow: j.work.flow, every: every, prefix: j.id + "-", topics: j.work.inputs()}
	for range p.topics {
		first := kmsg.RecordBatch{PartitionLeaderEpoch: -1, Magic: 2, ProducerID: id, ProducerEpoch: epoch}
		p.batches = append(p.batches, slices.Repeat([]kmsg.RecordBatch{first}, j.work.inputPartitions()))
	}
	p.conn, err = new(net.Dialer).DialContext(ctx, "tcp", j.broker.addr)
	p.began = time.Now()
	return p, err
}

// send sends the requests of a span of the flow, and waits for their answers.
func (p *pacer) send(ctx context.Context, span time.Duration) (err error) {
	defer context.AfterFunc(ctx, func() { p.conn.Close() })()
	n := int(span / requestEvery)
	answered := make(chan error)
	go func() {
		err := readAnswers(bufio.NewReader(p.conn), n)
		if err != nil {
			p.conn.Close()
		}
		answered <- err
	}()
	var frame []byte
	format := kmsg.NewRequestFormatter(kmsg.FormatterClientID("pacer"))
	for end := p.requests + n; p.requests < end && err == nil; p.requests++ {
		frame = format.AppendRequest(frame[:0], p.request(), int32(p.requests))
		time.Sleep(time.Until(p.due()))
		_, err = p.conn.Write(frame)
	}
	return cmp.Or(<-answered, err)
}

// due returns the time for the next request.
func (p *pacer) due() time.Time { return p.began.Add(time.Duration(p.requests) * p.every) }

func (p *pacer) request() *kmsg.ProduceRequest {
	var r kmsg.Record
	var encoded []byte
	size := p.flow.eventsIn(requestEvery)
	for i := range between(p.requests*size, (p.requests+1)*size) {
		text, topic, key := p.flow.event(r.Value[:0], i)
		batches := p.batches[slices.Index(p.topics, topic)]
		b := &batches[key%len(batches)]
		r = kmsg.Record{OffsetDelta: b.NumRecords, Key: strconv.AppendInt(r.Key[:0], int64(key), 10), Value: text}
		encoded = r.AppendTo(encoded[:0]) // after a length of 0, in one byte
		b.Records = append(binary.AppendVarint(b.Records, int64(len(encoded)-1)), encoded[1:]...)
		b.NumRecords++
	}
	req := &kmsg.ProduceRequest{Version: produceVersion, Acks: -1, TimeoutMillis: 30_000}
	for t, batches := range p.batches {
		topic := kmsg.ProduceRequestTopic{Topic: p.prefix + p.topics[t]}
		for i := range batches {
			if b := &batches[i]; b.NumRecords > 0 {
				topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: int32(i), Records: takeBatch(b, p.due())})
			}
		}
		req.Topics = append(req.Topics, topic)
	}
	return req
}

// takeBatch encodes b, and makes it the partition's next batch.
func takeBatch(b *kmsg.RecordBatch, at time.Time) []byte {
	const afterLength, afterCRC, header = 12, 21, 61
	b.Length = int32(header - afterLength + len(b.Records))
	b.LastOffsetDelta = b.NumRecords - 1
	b.FirstTimestamp = at.UnixMilli()
	b.MaxTimestamp = b.FirstTimestamp
	raw := b.AppendTo(make([]byte, 0, header+len(b.Records)))
	binary.BigEndian.PutUint32(raw[afterCRC-4:], crc32.Checksum(raw[afterCRC:], castagnoli))
	b.FirstSequence += b.NumRecords
	b.NumRecords = 0
	b.Records = b.Records[:0]
	return raw
}

// readAnswers returns the first error in n responses.
func readAnswers(in io.Reader, n int) error {
	const header = 5 // the correlation id, and no tags
	for range n {
		var size uint32
		if err := binary.Read(in, binary.BigEndian, &size); err != nil {
			return err
		}
		if size < header || size > 1<<20 {
			return fmt.Errorf("a produce response has %d bytes", size)
		}
		frame := make([]byte, size)
		if _, err := io.ReadFull(in, frame); err != nil {
			return err
		}
		resp := kmsg.ProduceResponse{Version: produceVersion}
		if err := resp.ReadFrom(frame[header:]); err != nil {
			return err
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					return fmt.Errorf("produce to %s/%d: %w", t.Topic, p.Partition, err)
				}
			}
		}
	}
	return nil
}
