package engine

import "github.com/millrace/millrace/engine/internal/monitor"

// These names are defined, with their fields and methods, in the packages that produce them.
// testdata/api.txt pins what users can see of them.

// What Pipeline.Stats reports.
type (
	// Stats holds a pipeline's counters since Open.
	Stats = monitor.Stats
	// NodeStats holds one node's counters.
	NodeStats = monitor.NodeStats
	// EdgeStats counts what a port has sent to each node that reads it.
	EdgeStats = monitor.EdgeStats
	// Lag is the input that a pipeline has not committed yet.
	Lag = monitor.Lag
	// Histogram is a distribution of durations, in the form that Prometheus uses.
	Histogram = monitor.Histogram
	// Bucket is a bucket of a Histogram.
	Bucket = monitor.Bucket
	// Status is the stage of a pipeline's life.
	Status = monitor.Status
)

// The statuses. The last three are final.
const (
	StatusStarting   = monitor.StatusStarting
	StatusStandby    = monitor.StatusStandby
	StatusRestoring  = monitor.StatusRestoring
	StatusRebuilding = monitor.StatusRebuilding
	StatusRunning    = monitor.StatusRunning
	StatusRetrying   = monitor.StatusRetrying
	StatusEnded      = monitor.StatusEnded
	StatusStopped    = monitor.StatusStopped
	StatusFailed     = monitor.StatusFailed
)

// What Pipeline.Monitor shows.
type (
	// Monitor shows the rows on an edge, recent results, and the rows that failed or were late.
	Monitor = monitor.Monitor
	// Tap is a live sample of the rows on an edge.
	Tap = monitor.Tap
	// Sample is part of the rows of an edge or a node.
	Sample = monitor.Sample
	// SampleColumn describes a column of a Sample.
	SampleColumn = monitor.SampleColumn
	// Row is a copy of a row for display.
	Row = monitor.Row
	// RejectedRow is a row that failed or was late.
	RejectedRow = monitor.RejectedRow
)
