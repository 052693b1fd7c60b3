// Package offsetmeta encodes the metadata that a pipeline commits with its group's offsets. The offset of a source's
// partition carries an epoch and a watermark. The offset of the partition with the epoch records carries the commit ID.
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

// CommitID returns the metadata that identifies a commit: the epoch's number, and the take-over (attempt) that commits
// it.
func CommitID(epoch, attempt uint64) string { return fmt.Sprintf("v1 %d by %016x", epoch, attempt) }

// maxOutdated is the most topics that a commit ID names. With more, the ID has a wildcard for all topics.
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

// Outdates reports whether WithOutdated has added a topic to a commit ID. It can be true for other topics too, since the
// ID holds only checksums or a wildcard.
func Outdates(id, topic string) bool {
	fields := strings.Fields(id)
	return slices.Contains(fields, "o*") || slices.Contains(fields, outdatedField(topic))
}

func outdatedField(topic string) string { return fmt.Sprint("o", crc32.ChecksumIEEE([]byte(topic))) }

// endsMaxBytes keeps a commit ID well below the 4096 bytes that brokers allow by default. It holds 200
// partitions or more.
const endsMaxBytes = 3000

// WithEnds adds to a CommitID the offsets up to which the epoch has written in partitions of the changelog. It leaves out
// the partitions that do not fit into endsMaxBytes.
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

// Parse reverses Format, and also reads the epoch of a CommitID. For metadata that the engine has not written, it returns
// epoch 0, NoWatermark and an error.
func Parse(s string) (epoch uint64, watermark int64, err error) {
	watermark = NoWatermark
	n, err := fmt.Sscanf(s, "v1 %d %d", &epoch, &watermark)
	if n >= 1 {
		return epoch, watermark, nil
	}
	return 0, NoWatermark, fmt.Errorf("offset metadata %q was not written by this engine: %w", s, err)
}
