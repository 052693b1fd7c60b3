package connector

import "github.com/millrace/millrace/connectors"

// SharingSource is a source that can have too many splits for a task and a reader each, such as the files of a pattern.
// It numbers their partitions from 0.
type SharingSource interface {
	SharesTasks() bool
}

// LiveSource is a SharingSource that is not being replayed, so its splits can change while they are closed.
type LiveSource interface {
	// BeginSharing announces an execution that opens only a few splits at a time. It calls stop when its readers are closed.
	BeginSharing() (stop func())
	// Version returns a number that changes with a split's data, without opening it, or 0 if there is no data.
	Version(split string) uint64
	// NewFinder is that of a FindingReader, whether or not the split is open.
	NewFinder(connectors.Split) Finder
}

// PausingReader is a reader of a SharingSource that can be closed before io.EOF.
type PausingReader interface {
	// CanPause reports whether a new reader can continue cheaply after the last Read. If that was AtEnd, no row
	// may follow before the split's version changes.
	CanPause() bool
	// Paused precedes Close. The execution keeps the position, and does not modify it.
	Paused(position []byte)
}
