package connector

import (
	"context"

	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/kafka/topicname"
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

// ContentsReader is a connectors.Reader that learns from headers whether its topic holds a stream or a table.
type ContentsReader interface {
	// Contents returns what the batches up to the last Read have shown.
	Contents() sinkwatermark.Contents
}

// WriterDenied is the error of a source that may not describe the group or the internal topics of an upstream pipeline.
// It would take that pipeline for gone, and pass its rows.
type WriterDenied struct {
	Pipeline string
	// Revoked is set if the source could describe them earlier in the run.
	Revoked bool
	Cause   error
}

func (e *WriterDenied) Error() string {
	return "it may not describe pipeline " + e.Pipeline + ", whose watermark it follows, so rows would be lost whenever that pipeline stops"
}

func (e *WriterDenied) Unwrap() error { return e.Cause }

// CommitTopics returns the topics under which a pipeline's group holds its commit ID.
func CommitTopics(pipeline string) []string {
	return []string{pipeline + topicname.SplitsSuffix, pipeline + topicname.ShardsSuffix}
}

// WatermarkSource is a connectors.Source whose readers find watermark headers.
type WatermarkSource interface {
	// CheckWriter returns a *WriterDenied if ACLs would hide a pipeline's commits. It asks the log only until it has passed.
	CheckWriter(ctx context.Context, pipeline string) error
	// CommitID returns the commit ID of a pipeline's last epoch, or "" if there is none. It can return a *WriterDenied.
	CommitID(ctx context.Context, pipeline string) (string, error)
	// Ends returns the position after each partition's last record, committed or not, by Split.Partition. Positions sort as bytes.
	Ends(ctx context.Context) (map[int32][]byte, error)
}
