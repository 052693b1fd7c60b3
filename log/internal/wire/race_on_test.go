//go:build race

package wire

// raceDetector makes the decoder allocate its arrays twice, so that its allocations
// say nothing.
const raceDetector = true
