package statestore

import (
	"bytes"
	"cmp"
	"encoding/binary"
)

// A row is a few words in Table.rows:
//
//	+------+------+------+----------------+
//	| key0 | key1 | meta | value words ... |
//	+------+------+------+----------------+
//
// key0 is the first eight bytes of the key, big endian and zero-padded, so comparing it
// numerically orders rows by key, except for ties. key1 is the next eight bytes or, for
// a key longer than 16 bytes, its arena ref.
//
// The bits of meta, lowest first:
//
//	32 bits  mark: the epoch in which the row was last saved for undo, or the one before its last read
//	16 bits  state partition
//	 5 bits  key length, or longKey
//	 flags
const (
	rowKey0 = iota
	rowKey1
	rowMeta
	rowHeader // where the value begins
)

const (
	inlineKey = 16
	longKey   = 31

	markMask       = 1<<32 - 1
	partitionShift = 32
	keyLenShift    = 48
	keyLenMask     = 31 << keyLenShift
	// identMask selects the bits of meta that belong to the key.
	identMask = 0xffff<<partitionShift | keyLenMask

	flagLive  = 1 << 56 // the key exists; a dead row waits for a checkpoint or for its commit
	flagDirty = 1 << 57 // committed and not yet in Pebble; the row is in Table.dirty
	flagDisk  = 1 << 58 // Pebble holds some value of the key

	flagLoaded = 1 << 59 // read from Pebble and not written since; see unshareBlobs
	flagBlind  = 1 << 60 // written in the open epoch without asking Pebble, which may hold the key
	flagSorted = 1 << 63 // has had its key since sortDirty last saw it
)

// maxPartitions is the number of partitions that meta can represent.
const maxPartitions = 1 << 16

// keepHigh[n] and keepLow[n] mask key0 and key1 for an inline key of n bytes.
var keepHigh, keepLow = inlineMasks()

func inlineMasks() (high, low [inlineKey + 1]uint64) {
	for n := range high { // a shift by 64 yields 0
		high[n] = ^uint64(0) << (64 - 8*min(n, 8))
		low[n] = ^uint64(0) << (64 - 8*max(n-8, 0))
	}
	return high, low
}

// probe is a key in row format, ready for comparison.
type probe struct {
	key0, key1 uint64 // key1 is 0 for a long key
	ident      uint64 // the identMask bits of meta
	tag        uint32
	long       []byte // the whole key if it is long
}

func makeProbe(partition int32, key []byte, hash uint64) probe {
	p := probe{tag: uint32(hash), ident: uint64(uint16(partition)) << partitionShift}
	if len(key) > inlineKey {
		p.key0 = binary.BigEndian.Uint64(key)
		p.ident |= longKey << keyLenShift
		p.long = key
		return p
	}
	var pad [inlineKey]byte
	copy(pad[:], key)
	p.key0 = binary.BigEndian.Uint64(pad[:])
	p.key1 = binary.BigEndian.Uint64(pad[8:])
	p.ident |= uint64(len(key)) << keyLenShift
	return p
}

// matches compares a row with a probe.
func (t *Table) matches(row []uint64, p *probe) bool {
	if row[rowKey0] != p.key0 || row[rowMeta]&identMask != p.ident {
		return false
	}
	if p.long == nil {
		return row[rowKey1] == p.key1
	}
	return bytes.Equal(t.arena.get(row[rowKey1]), p.long)
}

// appendKey appends a row's key. It can overwrite spare capacity of dst.
func (t *Table) appendKey(dst []byte, row []uint64) []byte {
	n := row[rowMeta] & keyLenMask >> keyLenShift
	if n == longKey {
		return append(dst, t.arena.get(row[rowKey1])...)
	}
	end := len(dst) + int(n)
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, row[rowKey0]), row[rowKey1])[:end]
}

func rowPartition(meta uint64) int32 { return int32(uint16(meta >> partitionShift)) }

// compareKeys orders two rows by key bytes.
func (t *Table) compareKeys(a, b []uint64) int {
	if a[rowKey0] != b[rowKey0] {
		return cmp.Compare(a[rowKey0], b[rowKey0])
	}
	return t.compareTails(a, b)
}

func (t *Table) compareTails(a, b []uint64) int {
	la, lb := a[rowMeta]&keyLenMask, b[rowMeta]&keyLenMask
	if la != longKey<<keyLenShift && lb != longKey<<keyLenShift {
		if a[rowKey1] != b[rowKey1] {
			return cmp.Compare(a[rowKey1], b[rowKey1])
		}
		return cmp.Compare(la, lb)
	}
	var bufA, bufB [inlineKey]byte
	return bytes.Compare(t.keyBytes(a, &bufA), t.keyBytes(b, &bufB))
}

// keyBytes returns a row's key, in buf if it is inline.
func (t *Table) keyBytes(row []uint64, buf *[inlineKey]byte) []byte {
	n := row[rowMeta] & keyLenMask >> keyLenShift
	if n == longKey {
		return t.arena.get(row[rowKey1])
	}
	binary.BigEndian.PutUint64(buf[:], row[rowKey0])
	binary.BigEndian.PutUint64(buf[8:], row[rowKey1])
	return buf[:n]
}
