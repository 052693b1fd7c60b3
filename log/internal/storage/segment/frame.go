package segment

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path"

	"github.com/millrace/millrace/internal/vfs"
)

// Every small file of the data directory is one frame, replaced as a whole. Big
// endian:
//
//	 0  magic    8 bytes  "MILLRACE"
//	 8  kind     4 bytes  which file this is
//	12  version  uint16   of the payload
//	14  zero     uint16
//	16  length   uint32   of the payload
//	20  crc      uint32   CRC-32C of bytes 8 to 19 and the payload
//	24  payload
const (
	frameMagic      = "MILLRACE"
	FrameHeaderSize = 24
	// maxFrame bounds what is read into memory at once. The largest real frame is
	// the producer snapshot of 100 000 producers, 20 MB.
	maxFrame = 256 << 20
)

// Frame kinds. An authoritative file that is damaged or too new prevents opening; a cache
// is quarantined and rebuilt.
const (
	KindNode       = "NODE" // authoritative: the directory's identity
	KindClean      = "CLEN" // authoritative: the previous shutdown was clean
	KindEpochs     = "EPOC" // authoritative: leader epochs
	KindStart      = "STRT" // authoritative: log start
	KindCheckpoint = "CKPT" // cache
	KindIndex      = "INDX" // cache
	KindTimes      = "TIME" // cache
	KindAborted    = "ABRT" // cache
	KindProducers  = "PROD" // cache
	KindDurable    = "DURE" // authoritative: the durable end of a damaged log
	KindSwap       = "SWAP" // authoritative: a segment swap in progress
	KindCleaner    = "CLNR" // cache
	KindLevel      = "LEVL" // authoritative: the directory has the formats of feature level 2
	KindHorizon    = "HRZN" // authoritative: what compaction has expired
	KindBoot       = "BOOT" // cache
	KindWatermarks = "HIGH" // cache
)

// formatVersion is the version of every payload so far.
const formatVersion = 1

// Castagnoli is the CRC-32C table of all formats.
var Castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Errors for a file that cannot be decoded.
var (
	ErrDamaged = errors.New("damaged file")
	ErrNewer   = errors.New("written by a newer version of millrace")
)

// IsUndecodable reports whether err is about a file's contents rather than about I/O.
func IsUndecodable(err error) bool { return errors.Is(err, ErrDamaged) || errors.Is(err, ErrNewer) }

// AppendFrame appends a framed payload to dst.
func AppendFrame(dst []byte, kind string, payload []byte) []byte {
	at := len(dst)
	dst = append(dst, frameMagic...)
	dst = append(dst, kind...)
	dst = binary.BigEndian.AppendUint16(dst, formatVersion)
	dst = binary.BigEndian.AppendUint16(dst, 0)
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(payload)))
	crc := crc32.Update(crc32.Checksum(dst[at+8:at+20], Castagnoli), Castagnoli, payload)
	dst = binary.BigEndian.AppendUint32(dst, crc)
	return append(dst, payload...)
}

// ParseFrame returns a frame's payload. It checks the version before the checksum, which
// a newer format may compute differently.
func ParseFrame(b []byte, kind string) ([]byte, error) {
	if len(b) < FrameHeaderSize || string(b[:8]) != frameMagic || string(b[8:12]) != kind {
		return nil, fmt.Errorf("%w: not a file of kind %s", ErrDamaged, kind)
	}
	if v := binary.BigEndian.Uint16(b[12:]); v > formatVersion {
		return nil, fmt.Errorf("%w: format %d, this program knows %d", ErrNewer, v, formatVersion)
	}
	if n := binary.BigEndian.Uint32(b[16:]); uint64(n) != uint64(len(b)-FrameHeaderSize) {
		return nil, fmt.Errorf("%w: %d bytes, its length says %d", ErrDamaged, len(b), uint64(n)+FrameHeaderSize)
	}
	payload := b[FrameHeaderSize:]
	crc := crc32.Update(crc32.Checksum(b[8:20], Castagnoli), Castagnoli, payload)
	if want := binary.BigEndian.Uint32(b[20:]); crc != want {
		return nil, fmt.Errorf("%w: checksum %08x, the header says %08x", ErrDamaged, crc, want)
	}
	return payload, nil
}

// WriteFrame replaces a file durably.
func WriteFrame(fsys vfs.FS, name, kind string, payload []byte) error {
	return vfs.WriteFile(fsys, name, AppendFrame(nil, kind, payload))
}

// ReadFrame returns a file's payload, or nil and no error if the file does not exist.
func ReadFrame(fsys vfs.FS, name, kind string) ([]byte, error) {
	b, err := vfs.ReadFile(fsys, name, maxFrame)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	payload, err := ParseFrame(b, kind)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path.Base(name), err)
	}
	if payload == nil {
		payload = []byte{}
	}
	return payload, nil
}

// Decoder reads big-endian fields from Rest. After the first error, kept in Err, all
// reads return zero.
type Decoder struct {
	Rest []byte
	Err  error
}

// Take reads n bytes.
func (d *Decoder) Take(n int) []byte {
	if d.Err != nil || n < 0 || n > len(d.Rest) {
		if d.Err == nil {
			d.Err = fmt.Errorf("%w: %d bytes missing at its end", ErrDamaged, n-len(d.Rest))
		}
		return make([]byte, min(max(n, 0), 16))
	}
	p := d.Rest[:n]
	d.Rest = d.Rest[n:]
	return p
}

// Uint8 reads one byte.
func (d *Decoder) Uint8() uint8 { return d.Take(1)[0] }

// Int16 reads two bytes.
func (d *Decoder) Int16() int16 { return int16(binary.BigEndian.Uint16(d.Take(2))) }

// Uint32 reads four bytes.
func (d *Decoder) Uint32() uint32 { return binary.BigEndian.Uint32(d.Take(4)) }

// Int32 reads four bytes.
func (d *Decoder) Int32() int32 { return int32(d.Uint32()) }

// Int64 reads eight bytes.
func (d *Decoder) Int64() int64 { return int64(binary.BigEndian.Uint64(d.Take(8))) }

// UUID reads sixteen bytes.
func (d *Decoder) UUID() (id [16]byte) {
	copy(id[:], d.Take(16))
	return id
}

// Count reads an entry count and fails if the remaining bytes cannot hold that many.
func (d *Decoder) Count(entryBytes int) int {
	n := d.Uint32()
	if d.Err == nil && uint64(n)*uint64(entryBytes) > uint64(len(d.Rest)) {
		d.Err = fmt.Errorf("%w: %d entries in %d bytes", ErrDamaged, n, len(d.Rest))
	}
	if d.Err != nil {
		return 0
	}
	return int(n)
}

// Finish returns the first error, or an error if bytes remain.
func (d *Decoder) Finish() error {
	if d.Err == nil && len(d.Rest) > 0 {
		d.Err = fmt.Errorf("%w: %d bytes too many", ErrDamaged, len(d.Rest))
	}
	return d.Err
}
