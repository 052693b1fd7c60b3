package journal

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/millrace/millrace/log/internal/storage/segment"
)

// A journal file is one page with a frame, followed by page-aligned records. Its size
// never changes; unwritten space holds zeros or stale records. All integers are big
// endian.
//
// Payload of the frame, kind JRNL:
//
//	salt  8 bytes  drawn once per process; records carry it
//	size  int64    of the file
//
// Record:
//
//	 0  magic   4 bytes  "MJRN"
//	 4  crc     uint32   CRC-32C of bytes 8 to 39 and the payload
//	 8  length  uint32   of the payload
//	12  count   uint32   of entries
//	16  salt    8 bytes
//	24  round   uint64   rises by one from record to record, over all files
//	32  oldest  uint64   the first round that replay still needs
//	40  payload
//
// Entry:
//
//	 0  kind         1 byte
//	 1  topic id     16 bytes
//	17  partition    int32
//	21  leader epoch int32   of the first batch, -1 without one
//	25  base offset  int64   where the log ended before, -1 without batches
//	33  length       uint32  of the batches
//	37  batches      as they are in the segment
const (
	kindJournal   = "JRNL" // authoritative: acknowledged data that no synced segment has
	PageSize      = 4096
	recordMagic   = "MJRN"
	recordHeader  = 40
	entryHeader   = 37
	journalHeader = segment.FrameHeaderSize + 16
	// maxRecord bounds what replay reads into memory at once.
	maxRecord = 8 << 20
)

// entryKind is the type of an entry.
type entryKind uint8

const (
	// entryBatches carries appended batches.
	entryBatches entryKind = 1
	// entryVoid cancels all earlier entries of the log, because they are in its segments,
	// were truncated, or the log was deleted.
	entryVoid entryKind = 2
)

// journalEntry is one entry, decoded.
type journalEntry struct {
	kind    entryKind
	log     Key
	epoch   int32
	base    int64
	batches []byte
}

// appendEntryHeader begins an entry; its batches follow.
func appendEntryHeader(b []byte, kind entryKind, id Key, epoch int32, base int64, size int) []byte {
	b = append(b, byte(kind))
	b = append(b, id.TopicID[:]...)
	b = binary.BigEndian.AppendUint32(b, uint32(id.Partition))
	b = binary.BigEndian.AppendUint32(b, uint32(epoch))
	b = binary.BigEndian.AppendUint64(b, uint64(base))
	return binary.BigEndian.AppendUint32(b, uint32(size))
}

// recordHead is a record's header, decoded.
type recordHead struct {
	length, count uint32
	salt          [8]byte
	round, oldest uint64
}

// finalizeRecord writes the header into the first recordHeader bytes of b and pads b to
// whole pages.
func finalizeRecord(b []byte, h recordHead) []byte {
	h.length = uint32(len(b) - recordHeader)
	copy(b, recordMagic)
	binary.BigEndian.PutUint32(b[8:], h.length)
	binary.BigEndian.PutUint32(b[12:], h.count)
	copy(b[16:], h.salt[:])
	binary.BigEndian.PutUint64(b[24:], h.round)
	binary.BigEndian.PutUint64(b[32:], h.oldest)
	binary.BigEndian.PutUint32(b[4:], crc32.Checksum(b[8:], segment.Castagnoli))
	return append(b, zeroPage[:int(inPages(len(b)))-len(b)]...)
}

var zeroPage [PageSize]byte

// inPages rounds a size up to whole pages.
func inPages(size int) int64 { return int64(size+PageSize-1) / PageSize * PageSize }

// parseRecordHead parses a header whose checksum is not verified yet. ok is false if the
// magic or salt is wrong or the length is impossible.
func parseRecordHead(b []byte, salt [8]byte, left int64) (h recordHead, ok bool) {
	if len(b) < recordHeader || string(b[:4]) != recordMagic || string(b[16:24]) != string(salt[:]) {
		return h, false
	}
	h = recordHead{
		length: binary.BigEndian.Uint32(b[8:]), count: binary.BigEndian.Uint32(b[12:]), salt: salt,
		round: binary.BigEndian.Uint64(b[24:]), oldest: binary.BigEndian.Uint64(b[32:]),
	}
	return h, h.length <= maxRecord && int64(h.length)+recordHeader <= left
}

// checksumMatches compares a record, header and payload, with its checksum.
func checksumMatches(b []byte) bool {
	return crc32.Checksum(b[8:], segment.Castagnoli) == binary.BigEndian.Uint32(b[4:])
}

// walkEntries calls f with each entry of a payload and the position of its batches
// in it.
func walkEntries(payload []byte, count uint32, f func(e journalEntry, at int) error) error {
	d := segment.Decoder{Rest: payload}
	for range count {
		e := journalEntry{kind: entryKind(d.Uint8()), log: Key{d.UUID(), d.Int32()}, epoch: d.Int32(), base: d.Int64()}
		size := d.Count(1)
		if d.Err != nil {
			return d.Err
		}
		at := len(payload) - len(d.Rest)
		e.batches = d.Rest[:size]
		d.Rest = d.Rest[size:]
		switch {
		case e.kind == entryVoid && size == 0:
		case e.kind == entryBatches && size > 0 && e.base >= 0 && e.log.Partition >= 0:
		default:
			return fmt.Errorf("%w: entry of kind %d with %d bytes", segment.ErrDamaged, e.kind, size)
		}
		if err := f(e, at); err != nil {
			return err
		}
	}
	return d.Finish()
}

// encodeJournalHeader returns a file's first page.
func encodeJournalHeader(salt [8]byte, size int64) []byte {
	payload := binary.BigEndian.AppendUint64(append([]byte(nil), salt[:]...), uint64(size))
	return append(segment.AppendFrame(nil, kindJournal, payload), make([]byte, PageSize-journalHeader)...)
}

// decodeJournalHeader reads a file's first page.
func decodeJournalHeader(page []byte) (salt [8]byte, size int64, err error) {
	payload, err := segment.ParseFrame(page[:min(len(page), journalHeader)], kindJournal)
	if err != nil {
		return salt, 0, err
	}
	d := segment.Decoder{Rest: payload}
	copy(salt[:], d.Take(8))
	size = d.Int64()
	return salt, size, d.Finish()
}
