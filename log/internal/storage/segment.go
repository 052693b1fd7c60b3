package storage

import (
	"errors"
	"io/fs"

	"github.com/millrace/millrace/log/internal/storage/segment"
)

// Files of a partition other than its segments.
const (
	epochsFile     = "leader-epochs" // truth
	startFile      = "log-start"     // truth; missing means the first segment's base
	durableFile    = "durable-end"   // truth; of a damaged log, what its journal knew
	checkpointFile = "checkpoint"    // cache
)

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

func newSegment(dir string, base int64) *logSegment {
	return &logSegment{Info: segment.Info{Base: base, End: base, MaxMs: -1}, path: dir + "/" + segment.Name(base), index: segment.NewIndex()}
}

// removeSegment removes a segment's files. What is not there is no error.
func (l *Log) removeSegment(path string) error {
	return l.removeFiles(path, segment.LogSuffix, segment.IndexSuffix, segment.TimesSuffix, segment.AbortedSuffix, segment.SnapshotSuffix)
}

func (l *Log) removeFiles(path string, suffixes ...string) error {
	for _, suffix := range suffixes {
		if err := l.disk.o.FS.Remove(path + suffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return onDisk("remove segment", err)
		}
	}
	return nil
}
