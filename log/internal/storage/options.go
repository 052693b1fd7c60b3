package storage

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/storage/journal"
)

// SyncPolicy determines when an append counts as durable.
type SyncPolicy uint8

const (
	// Always counts what fdatasync has confirmed. It is the default.
	Always SyncPolicy = iota
	// Interval counts every append at once and syncs every Options.SyncInterval: a
	// power cut loses up to that much.
	Interval
	// OS counts every append at once and syncs only for checkpoints: a power cut loses up to
	// Options.CheckpointInterval.
	OS
)

var policyNames = [...]string{"always", "interval", "os"}

// String returns the policy's name in options and flags.
func (p SyncPolicy) String() string {
	if int(p) < len(policyNames) {
		return policyNames[p]
	}
	return fmt.Sprintf("policy(%d)", uint8(p))
}

// ParseSyncPolicy is the inverse of String.
func ParseSyncPolicy(name string) (SyncPolicy, error) {
	if i := slices.Index(policyNames[:], name); i >= 0 {
		return SyncPolicy(i), nil
	}
	return Always, fmt.Errorf("sync policy %q: use always, interval or os", name)
}

// JournalMode selects which commit rounds use the journal under the policy Always.
type JournalMode uint8

const (
	// JournalAuto picks the cheaper way for each round. It is the default.
	JournalAuto JournalMode = iota
	// JournalOff always syncs the segments.
	JournalOff
	// JournalOn uses the journal whenever it has space.
	JournalOn
)

var journalNames = [...]string{"auto", "off", "on"}

// ParseJournalMode reads auto, off or on.
func ParseJournalMode(name string) (JournalMode, error) {
	if i := slices.Index(journalNames[:], name); i >= 0 {
		return JournalMode(i), nil
	}
	return JournalAuto, fmt.Errorf("journal %q: use auto, off or on", name)
}

// Options configures a Disk. Only FS and Dir are required.
type Options struct {
	FS  vfs.FS
	Dir string
	// ClusterID must match an existing directory. Zero accepts any id, and generates one for
	// a new directory.
	ClusterID [16]byte
	// DirectoryID is the id for a new directory. Zero generates one.
	DirectoryID [16]byte
	// NodeID must match an existing directory. Zero accepts any id, and means 1 for a new one.
	NodeID int32
	// Entries lists the caller's own names in Dir, such as the metadata log. Open rejects any
	// other unknown entry.
	Entries []string

	Policy SyncPolicy
	// SyncInterval is for the policy Interval; 0 means 100 ms.
	SyncInterval time.Duration
	// Journal selects when the journal is used.
	Journal JournalMode
	// JournalFileBytes is the size of a journal file, at least 64 KiB; 0 means 16 MiB.
	// JournalFiles limits their number, at least 2; 0 means 16. Files are created on demand
	// and removed by Close.
	JournalFileBytes int64
	JournalFiles     int
	// JournalAge is the longest that journaled data waits for its segment's sync; 0 means 5 s.
	JournalAge time.Duration
	// SyncParallel bounds the fdatasync calls that run at once; 0 means 16.
	SyncParallel int
	// CheckpointInterval is how often a changed log is checkpointed, which bounds what
	// recovery reads; 0 means 30 s.
	CheckpointInterval time.Duration
	// MaxOpenSegments bounds the segments that are kept open for reading, over all
	// partitions, each with up to 384 KiB of index; 0 means 256.
	MaxOpenSegments int
	// MaxOpenWriters bounds the segments open for appending, over all partitions; 0 means
	// 4096. Beyond it, files are closed and reopened as needed.
	MaxOpenWriters int
	// CleanerInterval is how often the cleaner looks for dirty logs; 0 means 15 s.
	CleanerInterval time.Duration
	// CleanerBytesPerSecond bounds what compaction reads and writes; 0 means 64 MiB, and
	// below 0 there is no bound.
	CleanerBytesPerSecond int64
	// CleanerMemory bounds the cleaner's offset map, at 24 bytes per key; further keys take
	// further passes. The map grows on demand and exists only during a compaction. 0 means
	// 128 MiB, enough for 4.8 million keys.
	CleanerMemory int64
	// MinFreeBytes is reserved for the node's own writes: client appends fail with ErrFull
	// below it, and replicated ones below half of it. 0 means 64 MiB.
	MinFreeBytes uint64

	// Fatal is called once, from any goroutine, when a failed sync or write leaves the disk's
	// contents unknown. Nothing is acknowledged afterwards, so it should end the process
	// soon. It must not wait for this package, not even Close. nil only logs.
	Fatal func(error)
	// Logger is where recovery and damage are reported; nil discards.
	Logger *slog.Logger

	// syncAllFrom is the partition count from which startup syncs the whole volume rather
	// than each partition; 0 means 256. Tests set it.
	syncAllFrom int
}

func (o *Options) setDefaults() {
	o.SyncInterval = cmp.Or(o.SyncInterval, 100*time.Millisecond)
	o.JournalFileBytes = cmp.Or(o.JournalFileBytes, 16<<20)
	o.JournalFiles = cmp.Or(o.JournalFiles, 16)
	o.JournalAge = cmp.Or(o.JournalAge, 5*time.Second)
	o.SyncParallel = cmp.Or(o.SyncParallel, 16)
	o.CheckpointInterval = cmp.Or(o.CheckpointInterval, 30*time.Second)
	o.MaxOpenSegments = cmp.Or(o.MaxOpenSegments, 256)
	o.syncAllFrom = cmp.Or(o.syncAllFrom, 256)
	o.MaxOpenWriters = cmp.Or(o.MaxOpenWriters, 4096)
	o.CleanerInterval = cmp.Or(o.CleanerInterval, 15*time.Second)
	o.CleanerBytesPerSecond = cmp.Or(o.CleanerBytesPerSecond, 64<<20)
	o.CleanerMemory = cmp.Or(o.CleanerMemory, 128<<20)
	o.MinFreeBytes = cmp.Or(o.MinFreeBytes, 64<<20)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
}

// validate reports every fault at once.
func (o *Options) validate() error {
	var errs []error
	if o.FS == nil {
		errs = append(errs, errors.New("no file system"))
	}
	if o.Dir == "" {
		errs = append(errs, errors.New("no data directory"))
	}
	if o.NodeID < 0 {
		errs = append(errs, fmt.Errorf("node id %d is negative", o.NodeID))
	}
	if o.Policy > OS {
		errs = append(errs, fmt.Errorf("unknown sync %v", o.Policy))
	}
	if o.Journal > JournalOn {
		errs = append(errs, fmt.Errorf("unknown journal mode %d", o.Journal))
	}
	if o.JournalFileBytes != 0 && (o.JournalFileBytes < 64<<10 || o.JournalFileBytes%journal.PageSize != 0) || o.JournalFiles < 0 || o.JournalFiles == 1 || o.JournalAge < 0 {
		errs = append(errs, fmt.Errorf("journal of %d files of %d bytes, synced after %v: use at least 2 of 64 KiB, in whole pages of 4 KiB",
			o.JournalFiles, o.JournalFileBytes, o.JournalAge))
	}
	if o.SyncInterval < 0 || o.SyncParallel < 0 || o.CheckpointInterval < 0 || o.MaxOpenSegments < 0 || o.MaxOpenWriters < 0 ||
		o.CleanerInterval < 0 || o.CleanerMemory < 0 {
		errs = append(errs, errors.New("negative interval or bound"))
	}
	return errors.Join(errs...)
}

// Config holds the topic configs that apply to a log. It can change while the log is
// open. The zero value selects the defaults.
type Config struct {
	// SegmentBytes is the size at which a segment rolls (segment.bytes); 0 means 1 GiB, the
	// maximum 2 GiB.
	SegmentBytes int64
	// SegmentAge rolls a segment this long after its first append (segment.ms); 0 means 7 days.
	SegmentAge time.Duration
	// RetentionBytes and RetentionAge bound the log by whole segments (retention.bytes,
	// retention.ms); 0 means no bound. With negative RetentionBytes the log keeps nothing.
	RetentionBytes int64
	RetentionAge   time.Duration
	// Compact enables compaction (cleanup.policy=compact). It can be combined with retention.
	Compact bool
	// DirtyRatio is the dirty share of the cleanable range that triggers compaction
	// (min.cleanable.dirty.ratio); 0 means 0.5.
	DirtyRatio float64
	// MinCompactionLag protects younger records from compaction (min.compaction.lag.ms).
	// MaxCompactionLag overrides DirtyRatio once a record in a rolled segment has waited that
	// long (max.compaction.lag.ms). 0 disables either.
	MinCompactionLag, MaxCompactionLag time.Duration
	// DeleteRetention is how long tombstones and markers of emptied transactions are kept
	// after a pass first sees them (delete.retention.ms); 0 means 24 h.
	DeleteRetention time.Duration
	// MaxBatchBytes is max.message.bytes; 0 means 1 MiB + 12, as in Kafka.
	MaxBatchBytes int
	// AppendTime stamps batches of clients with the broker's clock
	// (message.timestamp.type=LogAppendTime).
	AppendTime bool
	// IndexInterval is the least number of bytes between index entries; 0 means 32 KiB, so
	// that the index of a segment of 1 GiB takes 384 KiB of memory.
	IndexInterval int64
	// ProducerExpiry is how long an idle producer's state is kept
	// (producer.id.expiration.ms); 0 means 24 h.
	ProducerExpiry time.Duration
	// MaxProducers bounds the producers tracked; the least recently active are evicted. 0
	// means 100 000.
	MaxProducers int
}

const (
	maxSegmentBytes  = 2 << 30 // positions in a segment are 32 bits wide
	defaultMaxBatch  = 1<<20 + 12
	defaultInterval  = 32 << 10
	defaultProducers = 100_000
)

func (c Config) withDefaults() Config {
	c.SegmentBytes = min(positiveOr(c.SegmentBytes, 1<<30), maxSegmentBytes)
	c.SegmentAge = positiveOr(c.SegmentAge, 7*24*time.Hour)
	c.DirtyRatio = positiveOr(c.DirtyRatio, 0.5)
	c.DeleteRetention = positiveOr(c.DeleteRetention, 24*time.Hour)
	c.MaxBatchBytes = positiveOr(c.MaxBatchBytes, defaultMaxBatch)
	c.IndexInterval = positiveOr(c.IndexInterval, defaultInterval)
	c.ProducerExpiry = positiveOr(c.ProducerExpiry, 24*time.Hour)
	c.MaxProducers = positiveOr(c.MaxProducers, defaultProducers)
	return c
}

func positiveOr[T ~int | ~int64 | ~float64](v, otherwise T) T {
	if v <= 0 {
		return otherwise
	}
	return v
}
