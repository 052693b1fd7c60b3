package tier

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// Backups reads a cluster's backups. It is safe for concurrent use. Their keys are:
//
//	CLUSTER/backup/manifest/NUMBER-TIME
//	CLUSTER/backup/TOPIC/PARTITION/NUMBER-OBJECT
type Backups struct {
	store   *meteredStore
	cluster meta.ID
	reading atomic.Int32 // calls of Read
}

// BackupClusters returns the clusters that have a manifest in the store. It lists all objects.
func BackupClusters(ctx context.Context, store Store) (clusters []meta.ID, err error) {
	err = (&meteredStore{store: store}).list(ctx, "", func(key string, _ int64) {
		cluster, name, _ := strings.Cut(key, "/backup/manifest/")
		id, _ := hex.DecodeString(cluster)
		if _, ok := parseBackupName(name); ok && len(cluster) == 32 && len(id) == 16 && !slices.Contains(clusters, meta.ID(id)) {
			clusters = append(clusters, meta.ID(id))
		}
	})
	slices.SortFunc(clusters, func(a, b meta.ID) int { return bytes.Compare(a[:], b[:]) })
	return clusters, err
}

// OpenBackups returns the Backups of a cluster. It sends no request.
func OpenBackups(store Store, cluster meta.ID) *Backups {
	return &Backups{store: &meteredStore{store: store, retries: restoreRetries}, cluster: cluster}
}

func (t *Tier) backups() *Backups { return &Backups{store: t.store, cluster: t.o.Image().ClusterID()} }

// List returns the backups, oldest first.
func (b *Backups) List(ctx context.Context) (names []BackupName, err error) {
	dir := b.dir() + "manifest/"
	err = b.store.list(ctx, dir, func(key string, _ int64) {
		if n, ok := parseBackupName(strings.TrimPrefix(key, dir)); ok {
			names = append(names, n)
		}
	})
	slices.SortFunc(names, BackupName.compare)
	return slices.Compact(names), err
}

// Manifest reads a manifest. It refuses one that is damaged, too new, or that of another backup.
func (b *Backups) Manifest(ctx context.Context, n BackupName) (*Manifest, error) {
	m, err := b.readManifest(ctx, b.manifestKey(n))
	switch {
	case errors.Is(err, io.EOF):
		err = fmt.Errorf("%w: it is cut short", segment.ErrDamaged)
	case err != nil:
	case m.BackupName != n || m.Image.ClusterID() != b.cluster:
		err = fmt.Errorf("%w: it belongs to backup %s of cluster %s", segment.ErrDamaged, m.name(), m.Image.ClusterID())
	default:
		return m, nil
	}
	return nil, fmt.Errorf("read the manifest %s: %w", b.store.name(b.manifestKey(n)), err)
}

// Missing compares the chains of a backup with one listing, and returns those that lack an object.
func (b *Backups) Missing(ctx context.Context, m *Manifest) (map[meta.PartitionRef]error, error) {
	listed, err := b.list(ctx, b.dir(), m.Number)
	if err != nil {
		return nil, err
	}
	return b.missingFrom(listed, m), nil
}

// Last returns the last of the backups that usable accepts, given what Missing returns for it, or the zero value.
// If failure is an error of Read, its object counts as missing. The other objects are not read.
func (b *Backups) Last(ctx context.Context, names []BackupName, failure error, usable func(*Manifest, map[meta.PartitionRef]error) bool) (BackupName, error) {
	listed, err := b.list(ctx, b.dir(), math.MaxInt64)
	if err != nil {
		return BackupName{}, err
	}
	if failed, ok := errors.AsType[*downloadError](failure); ok {
		for dir, objects := range listed {
			listed[dir] = slices.DeleteFunc(objects, func(o backupObject) bool { return b.store.name(b.folder(dir, o.number).key(o.Object)) == failed.name })
		}
	}
	for _, name := range slices.Backward(names) {
		switch m, err := b.Manifest(ctx, name); {
		case isLoss(err):
		case err != nil:
			return BackupName{}, err
		case usable(m, b.missingFrom(listed, m)):
			return name, nil
		}
	}
	return BackupName{}, nil
}

func (b *Backups) missingFrom(listed backupListing, m *Manifest) map[meta.PartitionRef]error {
	missing := map[meta.PartitionRef]error{}
	for ref, c := range m.Chains {
		if _, err := b.follow(ref, c, listed); err != nil {
			missing[ref] = partitionFault(m.Image, ref, err)
		}
	}
	return missing
}

func (b *Backups) dir() string { return fmt.Sprintf("%x/backup/", b.cluster[:]) }

func (b *Backups) manifestKey(n BackupName) string { return b.dir() + "manifest/" + n.name() }

func (b *Backups) chainDir(ref meta.PartitionRef) string {
	return fmt.Sprintf("%s%x/%d/", b.dir(), ref.Topic[:], ref.Index)
}

// folder holds the objects that one backup adds to a chainDir. It cannot be listed.
func (b *Backups) folder(chainDir string, number int64) folder {
	return folder{b.store, fmt.Sprintf("%s%012d-", chainDir, number)}
}

func (b *Backups) readManifest(ctx context.Context, key string) (*Manifest, error) {
	frame := make([]byte, segment.FrameHeaderSize)
	if err := b.store.readAt(ctx, key, frame, 0); err != nil {
		return nil, err
	}
	if size := binary.BigEndian.Uint32(frame[16:]); size <= maxPartBytes { // or decoding says what is wrong
		frame = make([]byte, segment.FrameHeaderSize+size)
		if err := b.store.readAt(ctx, key, frame, 0); err != nil {
			return nil, err
		}
	}
	return decodeManifest(frame)
}

// backupObject is an object with the number of the backup for which it was uploaded.
type backupObject struct {
	Object
	number int64
}

// backupListing has objects by chainDir.
type backupListing map[string][]backupObject

// list returns the objects below prefix of the backups up to a number. It leaves out those with other
// names, which are therefore never deleted.
func (b *Backups) list(ctx context.Context, prefix string, upTo int64) (backupListing, error) {
	listed := backupListing{}
	err := b.store.list(ctx, prefix, func(key string, size int64) {
		dir, name := path.Split(key)
		digits, name, _ := strings.Cut(name, "-")
		number, err := strconv.ParseInt(digits, 10, 64)
		if err != nil || number > upTo {
			return
		}
		if o, ok := parseObject(name, size); ok {
			listed[dir] = append(listed[dir], backupObject{o, number})
		}
	})
	return listed, err
}

// objects is follow with a listing of that partition alone.
func (b *Backups) objects(ctx context.Context, ref meta.PartitionRef, c BackupChain, upTo int64) ([]backupObject, error) {
	if c.Start == c.End {
		return nil, nil
	}
	listed, err := b.list(ctx, b.chainDir(ref), upTo)
	if err != nil {
		return nil, err
	}
	return b.follow(ref, c, listed)
}

// follow returns the objects of a chain in order. Its error matches fs.ErrNotExist.
func (b *Backups) follow(ref meta.PartitionRef, c BackupChain, listed backupListing) (objects []backupObject, err error) {
	dir, byID := b.chainDir(ref), map[uint64]backupObject{}
	for _, o := range listed[dir] {
		byID[o.ID] = o
	}
	for id, to := c.Last, c.End; to > c.Start; {
		o := byID[id]
		if o.To != to {
			return nil, fmt.Errorf("the object %s*-%016x-*, which ends with offset %d, is missing: %w", b.store.name(dir), id, to-1, fs.ErrNotExist)
		}
		objects = append(objects, o)
		id, to = o.Previous, o.From
	}
	slices.Reverse(objects)
	return objects, nil
}
