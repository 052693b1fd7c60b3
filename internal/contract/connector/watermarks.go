package connector

import (
	"context"

	"github.com/millrace/millrace/internal/contract/sinkwatermark"
)

// WatermarkSink is a connectors.LogSink that can give its batches a sinkwatermark.HeaderValue.
type WatermarkSink interface {
	// CarryWatermark precedes the first Write.
	CarryWatermark(NextHeader)
}

// NextHeader returns the watermark header for the rows of a Write, without its Time, or false if readers need none. apart says that
// the sink writes each partition of its input to a partition of its own.
type NextHeader func(apart bool) (sinkwatermark.HeaderValue, bool)

// WatermarkReader is a connectors.Reader that finds watermark headers.
type WatermarkReader interface {
	// WatermarkHeaders returns, in order, the batches that may have rows in the last Read.
	WatermarkHeaders() []sinkwatermark.Batch
}

// WatermarkSource is a connectors.Source whose readers find watermark headers.
type WatermarkSource interface {
	// CommitID returns the commit ID of a pipeline's last epoch, or "" if the log does not show one.
	CommitID(ctx context.Context, pipeline string) (string, error)
	// Ends returns the position after each partition's last record, committed or not. Positions sort as bytes.
	Ends(ctx context.Context) (map[int32][]byte, error)
}
