package binlog

import (
	"bytes"
	"math/bits"
	"strconv"
)

func printBytes(b, value []byte) []byte { return append(b, value...) }

func (c *column) printEnum(b, value []byte) []byte {
	switch i := littleEndian(value); {
	case i == 0: // what a server that is not strict stores for an unknown label
		return b
	case i <= uint64(len(c.labels)):
		return append(b, c.labels[i-1]...)
	}
	return nil
}

func (c *column) printSet(b, value []byte) []byte {
	start, members := len(b), littleEndian(value)
	if bits.Len64(members) > len(c.labels) {
		return nil
	}
	for ; members != 0; members &= members - 1 {
		if len(b) > start {
			b = append(b, ',')
		}
		b = append(b, c.labels[bits.TrailingZeros64(members)]...)
	}
	return b
}

// printPadded restores the trailing zeros, which the binlog omits.
func (c *column) printPadded(b, value []byte) []byte {
	b = append(b, value...)
	for range c.Size - len(value) {
		b = append(b, 0)
	}
	return b
}

func padded(value []byte) (all [16]byte) {
	copy(all[:], value)
	return all
}

func printUUID(b, value []byte) []byte { return appendUUID(b, padded(value)) }

func printInet4(b, value []byte) []byte {
	address := padded(value)
	for _, x := range address[:4] {
		b = append(strconv.AppendUint(b, uint64(x), 10), '.')
	}
	return b[:len(b)-1]
}

// printInet6 differs from RFC 5952 as MariaDB does: it shortens even one group of zeros, and knows the form ::1.2.3.4.
func printInet6(b, value []byte) []byte {
	address := padded(value)
	gap, gapSize := -1, 0 // in bytes
	for i := 0; i < len(address); i += 2 {
		if zeros := (len(address) - i - len(bytes.TrimLeft(address[i:], "\x00"))) &^ 1; zeros > gapSize {
			gap, gapSize = i, zeros
		}
	}
	switch {
	case gap == 0 && gapSize == 12:
		return printInet4(append(b, "::"...), address[12:])
	case gap == 0 && gapSize == 10 && bigEndian(address[10:12]) == 0xffff:
		return printInet4(append(b, "::ffff:"...), address[12:])
	}
	for i := 0; i < len(address); i += 2 {
		if i == gap {
			b, i = append(b, "::"...), i+gapSize-2
			continue
		}
		if i > 0 && i != gap+gapSize {
			b = append(b, ':')
		}
		b = strconv.AppendUint(b, bigEndian(address[i:i+2]), 16)
	}
	return b
}
