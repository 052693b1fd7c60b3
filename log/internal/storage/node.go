package storage

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/storage/journal"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// Names in the data directory.
const (
	nodeFile      = "node"
	cleanFile     = "clean"
	lockFile      = "LOCK"
	topicsDir     = "topics"
	quarantineDir = "quarantine"

	// From feature level 2 on; see Replicas.
	levelFile      = "level"
	bootFile       = "boot"
	watermarksFile = "high-watermarks"
)

// framedEntries are the small files of a data directory, which are replaced as a whole.
var framedEntries = []string{nodeFile, cleanFile, levelFile, bootFile, watermarksFile}

// knownEntries are allowed in a data directory; lost+found belongs to the file system.
var knownEntries = append([]string{lockFile, topicsDir, journal.Dir, journal.ClearedDir, quarantineDir, "lost+found"}, framedEntries...)

// dirError returns ErrRefused with a reason.
func dirError(dir, format string, args ...any) error {
	return fmt.Errorf("%w: %s %s", ErrRefused, dir, fmt.Sprintf(format, args...))
}

// identify reads or creates the node file of a locked directory.
func identify(o *Options) (Identity, error) {
	names, err := o.FS.List(o.Dir)
	if err != nil {
		return Identity{}, err
	}
	isNew, err := checkEntries(o, names)
	if err != nil {
		return Identity{}, err
	}
	if isNew {
		return createNode(o)
	}
	payload, err := segment.ReadFrame(o.FS, o.Dir+"/"+nodeFile, segment.KindNode)
	if err != nil {
		return Identity{}, dirFileError(o.Dir, err)
	}
	id, err := decodeNode(payload)
	if err != nil {
		return Identity{}, dirFileError(o.Dir, fmt.Errorf("%s: %w", nodeFile, err))
	}
	if o.ClusterID != [16]byte{} && o.ClusterID != id.ClusterID {
		return Identity{}, dirError(o.Dir, "belongs to cluster %x, not %x: use another directory", id.ClusterID, o.ClusterID)
	}
	if o.NodeID != 0 && o.NodeID != id.NodeID {
		return Identity{}, dirError(o.Dir, "belongs to node %d, not %d: use another directory", id.NodeID, o.NodeID)
	}
	return id, nil
}

// checkEntries rejects unknown entries and removes our leftover temporary files.
func checkEntries(o *Options, names []string) (isNew bool, err error) {
	if slices.Contains(names, RestoringFile) && !slices.Contains(o.Entries, RestoringFile) {
		return false, dirError(o.Dir, `holds an unfinished restore: let "millrace cluster restore" finish, or run it again`)
	}
	isNew = true
	for _, name := range names {
		base, isTemp := strings.CutSuffix(name, vfs.TempSuffix)
		switch {
		case name == nodeFile:
			isNew = false
		case isTemp && slices.Contains(framedEntries, base):
			if err := o.FS.Remove(o.Dir + "/" + name); err != nil {
				return false, err
			}
		case !slices.Contains(knownEntries, name) && !slices.Contains(o.Entries, name):
			return false, dirError(o.Dir, "holds %q, which is not Millrace's: use an empty directory or move it away", name)
		}
	}
	if isNew && slices.Contains(names, topicsDir) {
		return false, dirError(o.Dir, "holds topics but no file %q: restore that file from a backup", nodeFile)
	}
	return isNew, nil
}

// dirFileError maps a damaged or too new file to ErrRefused and passes other errors on.
func dirFileError(dir string, err error) error {
	switch {
	case errors.Is(err, segment.ErrNewer):
		return dirError(dir, "needs a newer version of millrace (%v)", err)
	case errors.Is(err, segment.ErrDamaged):
		return dirError(dir, "is damaged (%v): restore that file from a backup", err)
	}
	return err
}

func createNode(o *Options) (Identity, error) {
	id := Identity{ClusterID: cmp.Or(o.ClusterID, newID()), DirectoryID: cmp.Or(o.DirectoryID, newID()), NodeID: max(o.NodeID, 1), New: true}
	return id, segment.WriteFrame(o.FS, o.Dir+"/"+nodeFile, segment.KindNode, encodeNode(id))
}

// newID returns a random UUID, version 4.
func newID() (id [16]byte) {
	rand.Read(id[:]) //nolint:errcheck // it never fails (Go 1.24)
	id[6] = id[6]&0x0f | 0x40
	id[8] = id[8]&0x3f | 0x80
	return id
}

// encodeNode returns the payload of the file node:
//
//	cluster id    16 bytes
//	directory id  16 bytes
//	node id       int32
func encodeNode(id Identity) []byte {
	b := append([]byte(nil), id.ClusterID[:]...)
	b = append(b, id.DirectoryID[:]...)
	return binary.BigEndian.AppendUint32(b, uint32(id.NodeID))
}

func decodeNode(payload []byte) (Identity, error) {
	d := segment.Decoder{Rest: payload}
	id := Identity{ClusterID: d.UUID(), DirectoryID: d.UUID(), NodeID: d.Int32()}
	return id, d.Finish()
}

// takeCleanMarker reads the clean-shutdown marker and removes it durably, as the
// directory is now in use. The payload is the broker epoch, int64.
func takeCleanMarker(fsys vfs.FS, dir string) (brokerEpoch int64, ok bool, err error) {
	payload, err := segment.ReadFrame(fsys, dir+"/"+cleanFile, segment.KindClean)
	if errors.Is(err, segment.ErrDamaged) {
		payload = nil // a torn marker means the shutdown did not finish
	} else if err != nil {
		return 0, false, dirFileError(dir, err)
	}
	if payload != nil {
		d := segment.Decoder{Rest: payload}
		brokerEpoch = d.Int64()
		ok = d.Finish() == nil
	}
	if err := fsys.Remove(dir + "/" + cleanFile); errors.Is(err, fs.ErrNotExist) {
		return 0, false, nil
	} else if err != nil {
		return 0, false, err
	}
	return brokerEpoch, ok, fsys.SyncDir(dir)
}

func writeCleanMarker(fsys vfs.FS, dir string, brokerEpoch int64) error {
	return segment.WriteFrame(fsys, dir+"/"+cleanFile, segment.KindClean, binary.BigEndian.AppendUint64(nil, uint64(brokerEpoch)))
}
