package log

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/group"
	"github.com/millrace/millrace/log/internal/tier"
)

// Sync determines when a record counts as durable, and thus is acknowledged and visible.
type Sync string

// The sync policies. The zero value means SyncAlways.
const (
	// SyncAlways acknowledges after fdatasync. Nothing acknowledged is lost in a
	// power cut.
	SyncAlways Sync = "always"
	// SyncInterval acknowledges at once and syncs every Options.SyncInterval: a
	// power cut loses at most that much; a killed process loses nothing.
	SyncInterval Sync = "interval"
	// SyncOS acknowledges at once and leaves writing back to the operating system.
	SyncOS Sync = "os"
)

// Journal determines which writes use the journal under SyncAlways; see docs/internals/durability.md.
type Journal string

// The journal modes, all equally durable. The zero value means JournalAuto.
const (
	// JournalAuto syncs segments while few partitions are written to, and the journal
	// when many are.
	JournalAuto Journal = "auto"
	// JournalOff always syncs segments.
	JournalOff Journal = "off"
	// JournalOn syncs the journal whenever it has room.
	JournalOn Journal = "on"
)

// TierStore is an object store for tiered storage; see docs/guide/tiered-storage.md.
type TierStore = tier.Store

// Options configures a Node. Only DataDir is required.
type Options struct {
	// DataDir holds all the node's data. It is created if missing.
	DataDir string
	// FS is the file system under DataDir; nil means the operating system's.
	FS vfs.FS
	// Logger receives the node's log; nil means slog.Default().
	Logger *slog.Logger
	// Fatal is called once, on one of the node's goroutines, after an unrecoverable disk
	// failure (the first failed sync) or when the cluster rejects the data directory for good.
	// The process should exit soon. If nil, the error is only logged. Either way the node
	// acknowledges no further writes.
	Fatal func(error)
	// Sync is the durability of an acknowledgement; "" means SyncAlways.
	Sync Sync
	// SyncInterval is the time between syncs under SyncInterval; 0 means 100 ms.
	SyncInterval time.Duration
	// Journal is when the disk's journal is used; "" means JournalAuto.
	Journal Journal
	// CompactionBytesPerSecond limits compaction I/O; 0 means 64 MiB, negative no limit.
	CompactionBytesPerSecond int64
	// CompactionMemory bounds compaction's key map, at 24 bytes per key (Kafka's
	// log.cleaner.dedupe.buffer.size); 0 means 128 MiB, for 4.8 million keys. More dirty
	// keys take several passes. The memory is used only while a compaction needs it.
	CompactionMemory int64
	// CompactionInterval is how often the node looks for partitions to compact
	// (log.cleaner.backoff.ms); 0 means 15 s.
	CompactionInterval time.Duration
	// RetentionInterval is how often the node looks for segments to delete
	// (log.retention.check.interval.ms); 0 means one minute.
	RetentionInterval time.Duration
	// Tier is where topics with remote.storage.enable keep their old records; nil means nowhere.
	// All nodes of a cluster need the same.
	Tier TierStore
	// TierReadOnly makes the node read from Tier, but neither upload nor delete there, nor become its owner.
	// It also expires no records or offsets, and compacts nothing.
	TierReadOnly bool
	// NodeID is this node's id, starting at 1. It must match the directory's; 0 means the
	// directory's id, or for a new directory the cluster's next free one.
	NodeID int32
	// Cluster connects the node to others.
	Cluster ClusterOptions
	// NoAutoCreate is Kafka's auto.create.topics.enable=false.
	NoAutoCreate bool
	// DefaultPartitions is the default partition count of new topics; 0 means 1.
	DefaultPartitions int32
	// MaxPartitions bounds the partitions of all topics together, so that no client
	// can fill the node with empty ones; 0 means 20 000.
	MaxPartitions int
	// MaxConnections bounds the connections over all listeners; 0 means 4096. One
	// more is closed as soon as it is accepted.
	MaxConnections int
	// MaxConnectionsPerAddress bounds the connections from one address; 0 means a quarter
	// of MaxConnections, and no separate limit for loopback.
	MaxConnectionsPerAddress int
	// MaxConnectionsOfAddress overrides that limit by IP; 0 leaves only MaxConnections.
	MaxConnectionsOfAddress map[string]int
	// MaxIdle is how long a connection may send no request; 0 means 10 min.
	MaxIdle time.Duration
	// MaxConnectionsUnauthenticated bounds the connections that have not completed TLS and
	// SASL; 0 means an eighth of MaxConnections, clamped to 64..1024 and to half of it.
	MaxConnectionsUnauthenticated int
	// Advertised is the ListenerOptions.Advertised that Listen and Serve use.
	Advertised string
	// OffsetsRetention is how long offsets are kept after a group becomes empty or, for a
	// standalone consumer, after the last commit (Kafka's offsets.retention.minutes). 0
	// means 7 days, negative no expiry.
	OffsetsRetention time.Duration
	// Groups configures the group coordinator.
	Groups GroupOptions
	// Transactions configures the transaction coordinator.
	Transactions TransactionOptions
	// Insecure allows non-loopback listeners without encryption or authentication.
	Insecure bool
	// Authorize enables ACLs: whatever none allows is denied, except to SuperUsers.
	Authorize bool
	// SuperUsers are principals, such as User:admin, that bypass ACLs. Authorize requires
	// one, or an ACL that allows ALTER on the cluster.
	SuperUsers []string
	// AllowIfNoACL opens resources without ACLs to all (allow.everyone.if.no.acl.found).
	AllowIfNoACL bool

	// defaultReplicas is default.replication.factor. Set changes it.
	defaultReplicas int
	// scrubRate and scrubInterval are those of replica.Options. Set changes them.
	scrubRate     int64
	scrubInterval time.Duration
	// tierCacheBytes is likewise.
	tierCacheBytes int
	// backupInterval and backupRetention are milliseconds, or "" unless Set was given them.
	backupInterval, backupRetention string
	// groups is the base that Groups and OffsetsRetention override. Tests set it.
	groups group.Config
	// authTimeout is server.Limits.AuthTimeout. Tests set it.
	authTimeout time.Duration
	// strict is broker.Options.Strict. Tests set it.
	strict bool
	// journalFileBytes is the size of a file of the disk's journal; 0 means storage's
	// own. Tests make it small: their disks are in memory.
	journalFileBytes int64
}

func (o *Options) setDefaults() {
	o.Cluster.setDefaults()
	o.FS = cmp.Or(o.FS, vfs.OS())
	o.Logger = cmp.Or(o.Logger, slog.Default())
	o.Sync = cmp.Or(o.Sync, SyncAlways)
	o.SyncInterval = cmp.Or(o.SyncInterval, 100*time.Millisecond)
	o.Journal = cmp.Or(o.Journal, JournalAuto)
	o.CompactionInterval = cmp.Or(o.CompactionInterval, 15*time.Second)
	o.RetentionInterval = cmp.Or(o.RetentionInterval, time.Minute)
	o.CompactionMemory = cmp.Or(o.CompactionMemory, 128<<20)
	o.NodeID = cmp.Or(o.NodeID, 1)
	o.DefaultPartitions = cmp.Or(o.DefaultPartitions, 1)
	o.MaxPartitions = cmp.Or(o.MaxPartitions, 20_000)
	o.MaxConnections = cmp.Or(o.MaxConnections, 4096)
}

// validate reports all invalid options at once.
func (o *Options) validate() error {
	var faults []error
	fault := func(format string, args ...any) { faults = append(faults, fmt.Errorf(format, args...)) }
	if o.DataDir == "" {
		fault("DataDir is empty: name the directory that keeps the log")
	}
	switch o.Sync {
	case "", SyncAlways, SyncInterval, SyncOS:
	default:
		fault("Sync is %q: use %q, %q or %q", o.Sync, SyncAlways, SyncInterval, SyncOS)
	}
	switch o.Journal {
	case "", JournalAuto, JournalOff, JournalOn:
	default:
		fault("Journal is %q: use %q, %q or %q", o.Journal, JournalAuto, JournalOff, JournalOn)
	}
	if o.SyncInterval < 0 {
		fault("SyncInterval is %v: it cannot be negative", o.SyncInterval)
	}
	if o.NodeID < 0 {
		fault("NodeID is %d: node ids start at 1", o.NodeID)
	}
	if o.DefaultPartitions < 0 {
		fault("DefaultPartitions is %d: a topic has at least one", o.DefaultPartitions)
	}
	if o.MaxPartitions < 0 || o.MaxConnections < 0 || o.MaxConnectionsPerAddress < 0 || o.MaxConnectionsUnauthenticated < 0 {
		fault("MaxPartitions is %d, MaxConnections %d, MaxConnectionsPerAddress %d, MaxConnectionsUnauthenticated %d: none can be negative",
			o.MaxPartitions, o.MaxConnections, o.MaxConnectionsPerAddress, o.MaxConnectionsUnauthenticated)
	}
	for _, ip := range slices.Sorted(maps.Keys(o.MaxConnectionsOfAddress)) {
		if _, err := netip.ParseAddr(ip); err != nil || o.MaxConnectionsOfAddress[ip] < 0 {
			fault("MaxConnectionsOfAddress has %q: %d: write an IP address, and a number from 0", ip, o.MaxConnectionsOfAddress[ip])
		}
	}
	if o.CompactionInterval < 0 || o.RetentionInterval < 0 {
		fault("CompactionInterval is %v and RetentionInterval %v: neither can be negative", o.CompactionInterval, o.RetentionInterval)
	}
	if o.CompactionMemory < 0 {
		fault("CompactionMemory is %d: it cannot be negative", o.CompactionMemory)
	}
	if o.backupInterval != "" && o.backupInterval != "0" && o.Tier == nil {
		fault("backup.interval.ms needs a tier: start every node with --tier")
	}
	if o.MaxIdle < 0 {
		fault("MaxIdle is %v: it cannot be negative", o.MaxIdle)
	}
	if err := errors.Join(o.Cluster.check(), o.Groups.check(), o.Transactions.check()); err != nil {
		fault("%w", err)
	}
	if err := o.groups.Share.WithDefaults().Check(nil); err != nil {
		fault("%w", err)
	}
	if policy := o.policy(); policy.Check() != nil {
		fault("%w", policy.Check())
	}
	if !o.Authorize && (len(o.SuperUsers) > 0 || o.AllowIfNoACL) {
		fault("SuperUsers or AllowIfNoACL are set, but Authorize is not: they would have no effect (enable it with --authorize)")
	}
	if o.Advertised != "" {
		if _, _, err := splitAdvertised(o.Advertised); err != nil {
			fault("%w", err)
		}
	}
	return errors.Join(faults...)
}

// splitAdvertised parses host:port.
func splitAdvertised(s string) (host string, port int32, err error) {
	host, p, err := net.SplitHostPort(s)
	if err == nil && host == "" {
		err = errors.New("the host is missing")
	}
	n, perr := strconv.ParseUint(p, 10, 16)
	if err == nil && (perr != nil || n == 0) {
		err = errors.New("the port must be a number from 1 to 65535")
	}
	if err != nil {
		return "", 0, fmt.Errorf("advertised address %q is not host:port: %w", s, err)
	}
	return host, int32(n), nil
}
