// Package offsetmeta encodes the metadata that a pipeline commits with its group's offsets.
package offsetmeta

import (
	"fmt"
	"hash/crc32"
	"maps"
	"math"
	"slices"
	"strings"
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

// CommitID returns the metadata for an epoch that names the attempt which commits it.
func CommitID(epoch, attempt uint64) string { return fmt.Sprintf("v1 %d by %016x", epoch, attempt) }

// maxOutdated is how many topics a commit ID names. With more, it stands for all topics.
const maxOutdated = 50

// WithOutdated adds to a CommitID the topics in which rewinds have outdated records.
func WithOutdated(id string, topics []string) string {
	if len(topics) > maxOutdated {
		return id + " o*"
	}
	for _, topic := range topics {
		id += " " + outdatedField(topic)
	}
	return id
}

// Outdates reverses WithOutdated.
func Outdates(id, topic string) bool {
	fields := strings.Fields(id)
	return slices.Contains(fields, "o*") || slices.Contains(fields, outdatedField(topic))
}

func outdatedField(topic string) string { return fmt.Sprint("o", crc32.ChecksumIEEE([]byte(topic))) }

// endsMaxBytes keeps a commit ID well below the 4096 bytes that brokers allow by default. It holds 200
// partitions or more.
const endsMaxBytes = 3000

// WithEnds adds to a CommitID how far the epoch has written in partitions of the changelog, as far as they fit.
func WithEnds(id string, ends map[int]int64) string {
	text := []byte(id)
	for _, partition := range slices.Sorted(maps.Keys(ends)) {
		if len(text) < endsMaxBytes {
			text = fmt.Appendf(text, " %d:%d", partition, ends[partition])
		}
	}
	return string(text)
}

// Ends reverses WithEnds.
func Ends(id string) map[int]int64 {
	ends := map[int]int64{}
	for field := range strings.FieldsSeq(id) {
		var partition uint16
		var end int64
		if _, err := fmt.Sscanf(field, "%d:%d", &partition, &end); err == nil {
			ends[int(partition)] = end
		}
	}
	return ends
}

// Parse reverses Format, and reads the epoch of a Mark. Foreign metadata yields epoch 0 and NoWatermark.
func Parse(s string) (epoch uint64, watermark int64, err error) {
	watermark = NoWatermark
	n, err := fmt.Sscanf(s, "v1 %d %d", &epoch, &watermark)
	if n >= 1 {
		return epoch, watermark, nil
	}
	return 0, NoWatermark, fmt.Errorf("offset metadata %q was not written by this engine: %w", s, err)
}
