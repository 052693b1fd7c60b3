package topic

import (
	"fmt"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/kafka/client"
)

// The size at which a chunk is appended. It stays in the processor's first cache.
const (
	chunkBytes   = 8 << 10
	chunkRecords = 64
)

// chunk holds records that a sink has encoded, so that the log takes many under one lock.
type chunk struct {
	n        int
	messages [chunkRecords]client.Message
	rows     [chunkRecords]int32 // of each message
	headers  []client.Header     // of the messages that are edited, or that each carry a watermark
	text     []byte              // their keys and values; never nil, which would make an empty value a tombstone
}

func (c *chunk) full() bool { return len(c.text) >= chunkBytes || c.n == chunkRecords }

func (c *chunk) reset() {
	c.n = 0
	c.text, c.headers = c.text[:0], c.headers[:0]
}

// extend takes the text after something was appended to it, and returns the new part.
func (c *chunk) extend(text []byte) (added []byte) {
	added, c.text = text[len(c.text):], text
	return added
}

// appendAll is connector.BatchWriter.AppendAll for any writer.
func appendAll(out connectors.LogWriter, topic string, messages []client.Message) (n int, err error) {
	if w, ok := out.(connector.BatchWriter); ok {
		return w.AppendAll(topic, messages)
	}
	for i, m := range messages {
		if len(m.Headers) == 0 {
			err = out.Append(topic, m.Partition, m.TimestampMs, m.Key, m.Value)
		} else if w, ok := out.(connector.HeaderWriter); ok {
			err = w.AppendWithHeaders(topic, m.Partition, m.TimestampMs, m.Key, m.Value, m.Headers)
		} else {
			err = fmt.Errorf("write to %s: %T does not support headers", topic, out)
		}
		if err != nil {
			return i, err
		}
	}
	return len(messages), nil
}
