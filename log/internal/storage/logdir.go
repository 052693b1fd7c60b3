package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strconv"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/storage/journal"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// Files of a partition other than its segments.
const (
	epochsFile     = "leader-epochs" // authoritative
	startFile      = "log-start"     // authoritative; missing means the first segment's base
	durableFile    = "durable-end"   // authoritative; a damaged log's durable end, from the journal
	horizonFile    = "horizon"       // authoritative; missing means that nothing has expired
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

func (ld *logDir) newSegment(base int64) *logSegment {
	return &logSegment{Info: segment.Info{Base: base, End: base, MaxMs: -1}, path: ld.segmentPath(base), index: segment.NewIndex()}
}

// removeSegment removes a segment's files, ignoring missing ones.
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

// readIndex reads a segment's index files. It returns a nil index if one is missing or
// unreadable, and that file's name.
func (ld *logDir) readIndex(s *logSegment) (x *segment.Index, name string, err error) {
	fsys := ld.disk.o.FS
	x = segment.NewIndex()
	name = s.path + segment.IndexSuffix
	payload, err := segment.ReadFrame(fsys, name, segment.KindIndex)
	if err != nil || payload == nil {
		return nil, name, err
	}
	aborted, err := x.DecodeOffsets(payload, &s.Info)
	if err != nil {
		return nil, name, fmt.Errorf("%s: %w", path.Base(name), err)
	}
	name = s.path + segment.TimesSuffix
	if payload, err = segment.ReadFrame(fsys, name, segment.KindTimes); err != nil || payload == nil {
		return nil, name, err
	}
	d := segment.Decoder{Rest: payload}
	x.ReadTimes(&d)
	if err := d.Finish(); err != nil {
		return nil, name, fmt.Errorf("%s: %w", path.Base(name), err)
	}
	if aborted == 0 {
		return x, "", nil
	}
	name = s.path + segment.AbortedSuffix
	if payload, err = segment.ReadFrame(fsys, name, segment.KindAborted); err != nil || payload == nil {
		return nil, name, err
	}
	d = segment.Decoder{Rest: payload}
	x.ReadAborted(&d)
	if d.Err == nil && len(x.Aborted) != aborted {
		d.Err = fmt.Errorf("%w: %d entries, the index says %d", segment.ErrDamaged, len(x.Aborted), aborted)
	}
	if err := d.Finish(); err != nil {
		return nil, name, fmt.Errorf("%s: %w", path.Base(name), err)
	}
	return x, "", nil
}

// readSnapshot returns the producer state at a segment's base, if it has a valid snapshot.
func (ld *logDir) readSnapshot(s *logSegment) (t producerTable, found bool, err error) {
	payload, err := segment.ReadFrame(ld.disk.o.FS, s.path+segment.SnapshotSuffix, segment.KindProducers)
	if err != nil && !segment.IsUndecodable(err) {
		return t, false, err
	}
	if err != nil || payload == nil {
		return t, false, nil
	}
	t, offset, err := decodeProducers(payload)
	return t, err == nil && offset == s.Base, nil
}

// quarantineEntries copies the batches of some entries to quarantine/.
func (ld *logDir) quarantineEntries(entries []journal.Entry) (kept string, err error) {
	kept, err = ld.disk.quarantinePath(ld.id.fileName(journal.Dir))
	if err != nil {
		return "", err
	}
	var all []byte
	for i := range entries {
		data, err := entries[i].Read()
		if err != nil {
			return "", err
		}
		all = append(all, data...)
	}
	return kept, vfs.WriteFile(ld.disk.o.FS, kept, all)
}

// writeDurableEnd saves a damaged log's durable end, which only the journal knew.
func (ld *logDir) writeDurableEnd(offset int64) error {
	return onDisk("write durable end", ld.write(durableFile, segment.KindDurable, encodeOffset(offset)))
}

// writeIndex writes the three index files of a rolled segment.
func (ld *logDir) writeIndex(s *logSegment, x *segment.Index) error {
	fsys := ld.disk.o.FS
	if len(x.Aborted) > 0 {
		if err := segment.WriteFrame(fsys, s.path+segment.AbortedSuffix, segment.KindAborted, x.AppendAborted(nil)); err != nil {
			return onDisk("write index of aborted transactions", err)
		}
	}
	if err := segment.WriteFrame(fsys, s.path+segment.TimesSuffix, segment.KindTimes, x.AppendTimes(nil)); err != nil {
		return onDisk("write time index", err)
	}
	if err := segment.WriteFrame(fsys, s.path+segment.IndexSuffix, segment.KindIndex, x.EncodeOffsets(&s.Info)); err != nil {
		return onDisk("write offset index", err)
	}
	return nil
}

// lostFiles reports whether a call failed because the log's files were removed under the
// running node. While the data directory exists, that damages only this partition.
func (ld *logDir) lostFiles(err error) bool {
	var failed *diskError
	if !errors.Is(err, fs.ErrNotExist) || !errors.As(err, &failed) {
		return false
	}
	_, err = ld.disk.o.FS.Stat(ld.disk.o.Dir + "/" + nodeFile)
	return err == nil
}

// create durably creates the directory of a possibly new log. An existing directory may
// also need a sync, if its creator was killed before syncing the parent.
func (ld *logDir) create(existed bool) error {
	if existed && !ld.disk.isDir(ld.path) {
		return &MissingError{ld.path}
	}
	if existed && (ld.disk.clean || ld.disk.volumeSynced) {
		return nil
	}
	return onDisk("create directory", vfs.MkdirAll(ld.disk.o.FS, ld.path))
}

func (ld *logDir) quarantineCache(path, name string, cause error) error {
	kept, err := ld.disk.quarantine(path, ld.id.fileName(name))
	if err != nil {
		return onDisk("quarantine "+name, err)
	}
	ld.disk.o.Logger.Warn("a cache file is damaged; quarantining and rebuilding it",
		"log", ld.id.String(), "file", name, "kept", kept, "error", cause)
	return nil
}

// writeStart writes the file log-start, whose payload is the offset, int64.
func (ld *logDir) writeStart(start int64) error {
	return onDisk("write log start", ld.write(startFile, segment.KindStart, encodeOffset(start)))
}

// removeCheckpoint durably removes the checkpoint, and with it the recorded durable end.
func (ld *logDir) removeCheckpoint() error { return ld.remove(checkpointFile) }

// remove durably removes small files, ignoring missing ones.
func (ld *logDir) remove(names ...string) error {
	for _, name := range names {
		if err := ld.disk.o.FS.Remove(ld.file(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return onDisk("remove "+name, err)
		}
	}
	return onDisk("sync directory", ld.disk.o.FS.SyncDir(ld.path))
}

// dropSegment durably removes the last segment.
func (ld *logDir) dropSegment(s *logSegment) error {
	ld.disk.handles.drop(s)
	if err := ld.removeSegment(s.path); err != nil {
		return err
	}
	return ld.disk.o.FS.SyncDir(ld.path)
}

// dropBatches is dropSegment, but keeps the producer snapshot.
func (ld *logDir) dropBatches(s *logSegment) error {
	ld.disk.handles.drop(s)
	if err := ld.removeFiles(s.path, segment.LogSuffix, segment.IndexSuffix, segment.TimesSuffix, segment.AbortedSuffix); err != nil {
		return err
	}
	return ld.disk.o.FS.SyncDir(ld.path)
}

// truncateSegment shortens a segment's file and removes its index files.
func (ld *logDir) truncateSegment(s *logSegment, pos int64) error {
	ld.disk.handles.drop(s)
	if err := ld.removeIndex(s); err != nil {
		return err
	}
	f, err := ld.disk.o.FS.OpenAppend(s.path + segment.LogSuffix)
	if err != nil {
		return err
	}
	return finishFile(f, f.Truncate(pos))
}

// copySegment writes a segment's first size bytes to a synced temporary file, for replaceSegment.
func (ld *logDir) copySegment(s *logSegment, size int64) error {
	fsys, name := ld.disk.o.FS, s.path+segment.LogSuffix
	from, err := fsys.Open(name)
	if err != nil {
		return onDisk("copy segment", err)
	}
	defer from.Close()
	to, err := fsys.Create(name + vfs.TempSuffix)
	if err == nil {
		_, err = io.CopyN(to, io.NewSectionReader(from, 0, size), size)
		err = finishFile(to, err)
	}
	if err != nil {
		_ = fsys.Remove(name + vfs.TempSuffix) // or recovery does
	}
	return onDisk("copy segment", err)
}

// replaceSegment is truncateSegment for a file that must not change: the result of copySegment
// takes its name. The caller syncs the directory.
func (ld *logDir) replaceSegment(s *logSegment) error {
	defer ld.disk.handles.drop(s)
	if err := ld.removeIndex(s); err != nil {
		return err
	}
	name := s.path + segment.LogSuffix
	return ld.disk.o.FS.Rename(name+vfs.TempSuffix, name)
}

func (ld *logDir) removeIndex(s *logSegment) error {
	return ld.removeFiles(s.path, segment.IndexSuffix, segment.TimesSuffix, segment.AbortedSuffix)
}
