package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"log/slog"
	"slices"

	"github.com/millrace/millrace/internal/vfs"
)

// The mark is a small file next to the database that counts the log's synced saves.
// Pebble treats a bad chunk in its write-ahead log as a torn write and silently drops
// everything after it, so one flipped bit could lose topics acknowledged long ago. The
// database stores the same count (keySaves); if that is below the mark, data was lost.
//
// The mark is written after each synced save but is not synced itself. It is never
// ahead of the database. After a process crash it covers everything acknowledged; after
// a power failure, whatever the OS had written back.
//
//	 0  magic    8 bytes  "MILLRACE"
//	 8  kind     4 bytes  "MARK"
//	12  version  uint16
//	14  length   uint16   of the payload
//	16  crc      uint32   CRC-32C of bytes 8 to 15 and the payload
//	20  payload           saves, uint64
//
// Two such slots of one sector each are written alternately, so a torn write leaves the
// previous one intact. All numbers are big endian.
const (
	markFile    = "mark"
	markMagic   = "MILLRACE"
	markKind    = "MARK"
	markVersion = 1
	markPayload = 8
	markHeader  = 20
	markSlot    = 512
)

// errMark means that a slot is torn or was never written.
var errMark = errors.New("no mark")

func encodeMark(saves uint64) []byte {
	b := append([]byte(markMagic), markKind...)
	b = binary.BigEndian.AppendUint16(b, markVersion)
	b = binary.BigEndian.AppendUint16(b, markPayload)
	b = binary.BigEndian.AppendUint32(b, 0)
	b = binary.BigEndian.AppendUint64(b, saves)
	binary.BigEndian.PutUint32(b[16:], markSum(b))
	return b
}

func markSum(b []byte) uint32 {
	return crc32.Checksum(slices.Concat(b[8:16], b[markHeader:markHeader+markPayload]), crc32.MakeTable(crc32.Castagnoli))
}

// decodeMark reads a slot.
func decodeMark(b []byte) (saves uint64, err error) {
	switch {
	case len(b) < markHeader+markPayload || string(b[:8]) != markMagic || string(b[8:12]) != markKind:
		return 0, fmt.Errorf("%w: bad magic", errMark)
	case markSum(b) != binary.BigEndian.Uint32(b[16:]):
		return 0, fmt.Errorf("%w: checksum does not match", errMark)
	case binary.BigEndian.Uint16(b[12:]) != markVersion || binary.BigEndian.Uint16(b[14:]) != markPayload:
		return 0, fmt.Errorf("%w: version %d of %d bytes", errMark, binary.BigEndian.Uint16(b[12:]), binary.BigEndian.Uint16(b[14:]))
	}
	return binary.BigEndian.Uint64(b[markHeader:]), nil
}

// readMark returns the highest save count in a directory's mark. It returns 0 if the file is
// missing (before the first save, or from an older version) and errMark if it is damaged.
func readMark(fsys vfs.FS, dir string) (saves uint64, err error) {
	name := dir + "/" + markFile
	if info, err := fsys.Stat(name); err == nil && info.Size() > 2*markSlot {
		return 0, fmt.Errorf("%w: it has %d bytes, a mark %d", errMark, info.Size(), 2*markSlot)
	}
	b, err := vfs.ReadFile(fsys, name, 2*markSlot)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	err = errMark
	for at := 0; at < len(b); at += markSlot {
		if n, slotErr := decodeMark(b[at:]); slotErr == nil {
			saves, err = max(saves, n), nil
		}
	}
	return saves, err
}

// mark writes the mark of an open log.
type mark struct {
	file   vfs.File // nil after a failed write
	logger *slog.Logger
}

// openMark writes saves to a directory's mark and keeps it open. If the disk is full,
// the log runs without updating the mark.
func openMark(fsys vfs.FS, dir string, saves uint64, logger *slog.Logger) (*mark, error) {
	b := make([]byte, 2*markSlot)
	copy(b, encodeMark(saves))
	copy(b[markSlot:], encodeMark(saves))
	m := &mark{logger: logger}
	err := vfs.WriteFile(fsys, dir+"/"+markFile, b)
	if err == nil {
		m.file, err = fsys.OpenWrite(dir + "/" + markFile)
	}
	if IsDiskFull(err) {
		m.warn(err)
	} else if err != nil {
		return nil, fmt.Errorf("mark metadata log: %w", err)
	}
	return m, nil
}

// set writes the save count. After a write error the old mark stays, as a valid lower bound.
func (m *mark) set(saves uint64) {
	if m.file == nil {
		return
	}
	if _, err := m.file.WriteAt(encodeMark(saves), int64(saves%2)*markSlot); err != nil {
		m.warn(err)
		_ = m.close()
	}
}

func (m *mark) warn(err error) {
	m.logger.Warn("cannot write the metadata log's mark: damage to what is saved from here to the next start may go unnoticed", "error", err)
}

func (m *mark) close() error {
	if m.file == nil {
		return nil
	}
	err := errors.Join(m.file.SyncData(), m.file.Close())
	m.file = nil
	return err
}
