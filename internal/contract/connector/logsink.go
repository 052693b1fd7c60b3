package connector

import (
	"context"

	"github.com/millrace/millrace/internal/kafka/client"
)

// LogOpener is a connectors.LogSink that must reach another system, such as a schema registry, before it writes.
type LogOpener interface {
	// Open precedes the first Write. After ErrTransient the engine tries again with a new sink.
	Open(ctx context.Context) error
}

// HeaderWriter is a connectors.LogWriter that also writes headers. The engine's writer implements it.
type HeaderWriter interface {
	// AppendWithHeaders is like LogWriter.Append, with headers. It copies them.
	AppendWithHeaders(topic string, partition int32, timestampMs int64, key, value []byte, headers []client.Header) error
}

// BatchWriter is a connectors.LogWriter that takes many records at once, which is faster.
type BatchWriter interface {
	// AppendAll appends records in order, and returns how many it has appended. An error is what Append returns for the next one.
	AppendAll(topic string, messages []client.Message) (int, error)
}
