package storage

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"strconv"

	"github.com/millrace/millrace/log/internal/storage/segment"
)

// Files of a partition other than its segments.
const (
	epochsFile     = "leader-epochs" // truth
	startFile      = "log-start"     // truth; missing means the first segment's base
	durableFile    = "durable-end"   // truth; of a damaged log, what its journal knew
	checkpointFile = "checkpoint"    // cache
)

// logDir reads, writes and removes the files in a partition's directory. It keeps no
// state, so it also works on a partition that is not open.
type logDir struct {
	disk *Disk
	id   TopicPartition
	path string
}

func (d *Disk) dirOf(id TopicPartition) logDir {
	return logDir{d, id, d.topicDir(id.TopicID) + "/" + strconv.Itoa(int(id.Partition))}
}

func (ld *logDir) file(name string) string { return ld.path + "/" + name }

// segmentPath returns the path of a segment's files, without suffix.
func (ld *logDir) segmentPath(base int64) string { return ld.file(segment.Name(base)) }

// read returns the payload of a framed file, or nil if the file does not exist.
func (ld *logDir) read(name, kind string) ([]byte, error) {
	return segment.ReadFrame(ld.disk.o.FS, ld.file(name), kind)
}

// write replaces a framed file durably.
func (ld *logDir) write(name, kind string, payload []byte) error {
	return segment.WriteFrame(ld.disk.o.FS, ld.file(name), kind, payload)
}

// readOffset reads a file that holds one offset. It returns 0 if the file does not exist.
func (ld *logDir) readOffset(name, kind string) (int64, error) {
	payload, err := ld.read(name, kind)
	if err != nil || payload == nil {
		return 0, err
	}
	d := segment.Decoder{Rest: payload}
	offset := d.Int64()
	return offset, d.Finish()
}

// encodeOffset returns the payload of such a file: an int64.
func encodeOffset(offset int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(offset)) }

// logSegment is one file of batches. While it is the log's last one, its fields are
// guarded by Log.mu; after that they never change but for index.
type logSegment struct {
	segment.Info
	path string // without suffix
	// fresh is where the bytes begin that this process has appended. They were checked
	// when they came and are most likely still in memory, so as long as the segment is
	// the last one, who reads them does not check them again. All others do.
	fresh int64

	// index is in memory for the last segment and until a finished one's is written
	// to files; then it is nil and the handle loads it. Guarded by Log.mu.
	index *segment.Index
	// snapshot is the payload of the .snapshot file until that is written.
	snapshot []byte
}

func (ld *logDir) newSegment(base int64) *logSegment {
	return &logSegment{Info: segment.Info{Base: base, End: base, MaxMs: -1}, path: ld.segmentPath(base), index: segment.NewIndex()}
}

// removeSegment removes a segment's files. What is not there is no error.
func (ld *logDir) removeSegment(path string) error {
	return ld.removeFiles(path, segment.LogSuffix, segment.IndexSuffix, segment.TimesSuffix, segment.AbortedSuffix, segment.SnapshotSuffix)
}

func (ld *logDir) removeFiles(path string, suffixes ...string) error {
	for _, suffix := range suffixes {
		if err := ld.disk.o.FS.Remove(path + suffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return onDisk("remove segment", err)
		}
	}
	return nil
}
