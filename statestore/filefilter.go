package statestore

import "encoding/binary"

// fileFilter is the Bloom filter of one of Pebble's files. Pebble's own look-up would hash the key again for each file.
//
//	lines of 64 bytes   probes (1)   number of lines (4, little endian)
//
// A key sets its bits in one line. The zero value excludes nothing.
type fileFilter struct {
	bits   []byte
	lines  uint32
	probes uint8
}

const filterLineBytes = 64

// parseFileFilter returns the filter in a block, or the zero value if the block has another form.
func parseFileFilter(block []byte) fileFilter {
	end := len(block) - 5
	if end <= 0 {
		return fileFilter{}
	}
	lines := binary.LittleEndian.Uint32(block[end+1:])
	if int64(lines)*filterLineBytes != int64(end) {
		return fileFilter{}
	}
	return fileFilter{bits: block[:end], lines: lines, probes: block[end]}
}

// excludes reports whether the file lacks the key with a filterHash.
func (f *fileFilter) excludes(hash uint32) bool {
	if f.lines == 0 {
		return false
	}
	line := (*[filterLineBytes]byte)(f.bits[int(hash%f.lines)*filterLineBytes:])
	step := hash>>17 | hash<<15
	all := byte(1) // no branch waits for the load
	for range f.probes {
		all &= line[hash/8%filterLineBytes] >> (hash % 8)
		hash += step
	}
	return all == 0
}

// filterHash is the hash of RocksDB's Bloom filters, which Pebble's file format fixes.
func filterHash(key []byte) uint32 {
	const seed, factor = 0xbc9f1d34, 0xc6a4a793
	hash := seed ^ uint32(len(key))*factor
	for ; len(key) >= 4; key = key[4:] {
		hash = (hash + binary.LittleEndian.Uint32(key)) * factor
		hash ^= hash >> 16
	}
	if len(key) == 0 {
		return hash
	}
	for i, b := range key {
		hash += uint32(int8(b)) << (8 * i)
	}
	hash *= factor
	return hash ^ hash>>24
}
