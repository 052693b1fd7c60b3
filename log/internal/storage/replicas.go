package storage

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// watermarkInterval is how often changed high watermarks are saved, as in Kafka.
const watermarkInterval = 5 * time.Second

// Replicas is the part of a Disk that replication needs: the switch to the formats of
// feature level 2, the saved high watermarks, and the evidence that a restart lost nothing.
//
// All high watermarks share one file, so saving them costs two syncs however many
// partitions there are. The file can be older than a truncation or a crash, after which
// other records took the same offsets. Each entry therefore names its last committed
// record by offset and leader epoch, and counts only as far as the log has that epoch.
type Replicas struct {
	d        *Disk
	cacheID  string // of this run; see vfs.Cached
	sameBoot bool

	enabled         atomic.Bool
	changed         atomic.Bool // the file of high watermarks is out of date
	compactionCheck atomic.Pointer[func(context.Context, time.Time) bool]
	savedAt         time.Time // housekeeper only

	writing    ioLock // held to write any of the three files
	registered bool   // guarded by writing

	mu         sync.Mutex
	watermarks map[TopicPartition]watermark // guarded by mu; also of logs that are not open
}

// watermark is a high watermark and the leader epoch of the record below it, or -1.
type watermark struct {
	offset int64
	epoch  int32
}

// Replicas returns the disk's state for replication.
func (d *Disk) Replicas() *Replicas { return &d.replicas }

// Enable permanently switches the directory to the formats of feature level 2, in which
// starting a leader epoch needs no sync. Older programs refuse the directory from then on.
// Logs may be in use. Further calls cost nothing.
func (rs *Replicas) Enable() error {
	if rs.enabled.Load() {
		return nil
	}
	rs.writing.lock()
	defer rs.writing.unlock()
	if err := rs.write(levelFile, segment.KindLevel, nil); err != nil {
		return err
	}
	rs.enabled.Store(true)
	return rs.recordBoot()
}

// SameBoot reports that everything appended since the node last registered is still there,
// synced or not: appends go straight to the kernel, so a killed process loses none. It is
// false after a reboot, a new mount or a disk failure, and wherever that cannot be told.
func (rs *Replicas) SameBoot() bool { return rs.sameBoot }

// Registered notes that the controller has learned how the previous run ended. Only then
// may SameBoot hold at the next start, or a kill during startup would hide a power cut.
func (rs *Replicas) Registered() error {
	rs.writing.lock()
	defer rs.writing.unlock()
	rs.registered = true
	return rs.recordBoot()
}

// recordBoot writes the file boot when it is due. Requires writing.
func (rs *Replicas) recordBoot() error {
	if !rs.registered || !rs.enabled.Load() || rs.sameBoot {
		return nil
	}
	err := rs.write(bootFile, segment.KindBoot, []byte(rs.cacheID))
	if rs.d.Err() != nil { // the write may have overtaken the removal in Disk.fail
		rs.forgetBoot()
	}
	if isTransient(err) {
		return nil // the next start assumes a reboot
	}
	return err
}

// forgetBoot makes the next start assume a reboot, because a failed sync drops writes as
// a power cut does. A volume that rejects even the removal must be mounted again anyway.
func (rs *Replicas) forgetBoot() {
	if rs.enabled.Load() {
		_ = rs.d.o.FS.Remove(rs.path(bootFile))
	}
}

// SetCompactionCheck makes the cleaner call allowed before each log, and pause while it returns false.
// The log's configuration is read afterwards.
func (rs *Replicas) SetCompactionCheck(allowed func(ctx context.Context, now time.Time) bool) {
	rs.compactionCheck.Store(&allowed)
}

func (rs *Replicas) mayCompact(ctx context.Context, now time.Time) bool {
	allowed := rs.compactionCheck.Load()
	return allowed == nil || (*allowed)(ctx, now)
}

func (rs *Replicas) path(name string) string { return rs.d.o.Dir + "/" + name }

func (rs *Replicas) write(name, kind string, payload []byte) error {
	return rs.d.ioError(onDisk("write "+name, segment.WriteFrame(rs.d.o.FS, rs.path(name), kind, payload)))
}

// load reads the three files, before any log is recovered.
func (rs *Replicas) load() error {
	rs.cacheID = vfs.CacheID(rs.d.watched, rs.d.o.Dir)
	rs.watermarks = map[TopicPartition]watermark{}
	if err := rs.loadLevel(); err != nil || !rs.enabled.Load() {
		return dirFileError(rs.d.o.Dir, err)
	}
	boot, err := segment.ReadFrame(rs.d.o.FS, rs.path(bootFile), segment.KindBoot)
	if err != nil && !segment.IsUndecodable(err) {
		return err
	}
	rs.sameBoot = rs.cacheID != "" && string(boot) == rs.cacheID

	saved, err := rs.readWatermarks()
	if segment.IsUndecodable(err) {
		rs.d.o.Logger.Warn("a cache file is damaged; quarantining and rebuilding it", "file", watermarksFile, "error", err)
		_, err = rs.d.quarantine(rs.path(watermarksFile), watermarksFile)
		return err
	}
	for id, w := range saved {
		if _, err := rs.d.o.FS.Stat(rs.d.dirOf(id).path); !errors.Is(err, fs.ErrNotExist) {
			rs.watermarks[id] = w
		}
	}
	return err
}

// loadLevel reads the file level. It has no payload, so a damaged one counts too.
func (rs *Replicas) loadLevel() error {
	payload, err := segment.ReadFrame(rs.d.o.FS, rs.path(levelFile), segment.KindLevel)
	if payload != nil || errors.Is(err, segment.ErrDamaged) {
		rs.enabled.Store(true)
		return nil
	}
	return err
}

func (rs *Replicas) readWatermarks() (map[TopicPartition]watermark, error) {
	payload, err := segment.ReadFrame(rs.d.o.FS, rs.path(watermarksFile), segment.KindWatermarks)
	if err != nil || payload == nil {
		return nil, err
	}
	return decodeWatermarks(payload)
}

// saved returns a log's entry, or the zero value.
func (rs *Replicas) saved(id TopicPartition) watermark {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return rs.watermarks[id]
}

// put replaces a log's entry; offset 0 removes it.
func (rs *Replicas) put(id TopicPartition, w watermark) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if w.offset == 0 {
		delete(rs.watermarks, id)
	} else {
		rs.watermarks[id] = w
	}
}

// forget drops the entry of a log whose files are gone.
func (rs *Replicas) forget(id TopicPartition) {
	if rs.saved(id).offset > 0 {
		rs.put(id, watermark{})
		rs.changed.Store(true)
	}
}

// saveIfDue is save for the housekeeper.
func (rs *Replicas) saveIfDue(now time.Time) {
	if now.Sub(rs.savedAt) >= watermarkInterval {
		rs.savedAt = now
		_ = rs.save()
	}
}

// save writes the high watermarks if any has changed. A failure is already logged, and the
// next call tries again.
func (rs *Replicas) save() error {
	rs.writing.lock()
	defer rs.writing.unlock()
	if !rs.enabled.Load() || rs.d.Err() != nil || !rs.changed.Swap(false) {
		return rs.d.Err()
	}
	for _, l := range rs.d.openLogs() {
		l.mu.Lock()
		l.replica.putWatermark()
		l.mu.Unlock()
	}
	rs.mu.Lock()
	all := maps.Clone(rs.watermarks)
	rs.mu.Unlock()
	err := rs.write(watermarksFile, segment.KindWatermarks, encodeWatermarks(all))
	if err != nil {
		rs.changed.Store(true)
	}
	return err
}

const watermarkBytes = 16 + 4 + 8 + 4

// encodeWatermarks returns the payload of the file high-watermarks:
//
//	count  uint32
//	count times: topic id 16 bytes, partition int32, offset int64, leader epoch int32
func encodeWatermarks(all map[TopicPartition]watermark) []byte {
	b := binary.BigEndian.AppendUint32(make([]byte, 0, 4+len(all)*watermarkBytes), uint32(len(all)))
	for _, id := range slices.SortedFunc(maps.Keys(all), compareLogs) {
		b = append(b, id.TopicID[:]...)
		b = binary.BigEndian.AppendUint32(b, uint32(id.Partition))
		b = binary.BigEndian.AppendUint64(b, uint64(all[id].offset))
		b = binary.BigEndian.AppendUint32(b, uint32(all[id].epoch))
	}
	return b
}

func decodeWatermarks(payload []byte) (map[TopicPartition]watermark, error) {
	d := segment.Decoder{Rest: payload}
	all := map[TopicPartition]watermark{}
	for range d.Count(watermarkBytes) {
		id := TopicPartition{d.UUID(), d.Int32()}
		all[id] = watermark{d.Int64(), d.Int32()}
	}
	if err := d.Finish(); err != nil {
		return nil, fmt.Errorf("%s: %w", watermarksFile, err)
	}
	return all, nil
}
