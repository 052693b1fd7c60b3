// Package offsetmeta encodes the metadata that a pipeline commits with its group's offsets.
package offsetmeta

import (
	"fmt"
	"math"
)

// NoWatermark is the watermark before the first row. It equals columnar.MinTime.
const NoWatermark int64 = math.MinInt64

// Format returns the metadata for an epoch and a watermark in microseconds.
func Format(epoch uint64, watermark int64) string {
	if watermark == NoWatermark {
		return fmt.Sprintf("v1 %d", epoch)
	}
	return fmt.Sprintf("v1 %d %d", epoch, watermark)
}

// Mark returns the metadata for an epoch that names the attempt which commits it.
func Mark(epoch, attempt uint64) string { return fmt.Sprintf("v1 %d by %016x", epoch, attempt) }

// Parse reverses Format, and reads the epoch of a Mark. Foreign metadata yields epoch 0 and NoWatermark.
func Parse(s string) (epoch uint64, watermark int64, err error) {
	watermark = NoWatermark
	n, err := fmt.Sscanf(s, "v1 %d %d", &epoch, &watermark)
	if n >= 1 {
		return epoch, watermark, nil
	}
	return 0, NoWatermark, fmt.Errorf("offset metadata %q was not written by this engine: %w", s, err)
}
