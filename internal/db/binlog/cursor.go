package binlog

import (
	"math/bits"

	"github.com/millrace/millrace/internal/db/mysqlconn"
)

// cursor reads fields from bytes. Beyond their end it returns zeros and sets bad, so that one check serves many reads.
type cursor struct {
	rest []byte
	bad  bool
}

func (c *cursor) fail() { c.rest, c.bad = nil, true }

func (c *cursor) more() bool { return len(c.rest) > 0 }

func (c *cursor) take(n int) []byte {
	if uint(n) > uint(len(c.rest)) {
		c.fail()
		return nil
	}
	b := c.rest[:n:n]
	c.rest = c.rest[n:]
	return b
}

// uint and int read a little-endian number of n bytes.
func (c *cursor) uint(n int) uint64 { return littleEndian(c.take(n)) }
func (c *cursor) int(n int) int     { return int(c.uint(n)) }

// packed reads a length-encoded number.
func (c *cursor) packed() int {
	n, size := mysqlconn.PackedInt(c.rest)
	c.take(size)
	if size == 0 || n >= 1<<62 {
		c.fail()
		return 0
	}
	return int(n)
}

// field reads a length-encoded string.
func (c *cursor) field() []byte { return c.take(c.packed()) }

// name reads a length, a string and a zero.
func (c *cursor) name() string {
	name := c.take(c.int(1))
	c.take(1)
	return string(name)
}

// varint reads a number of MySQL's serialization library, whose trailing one bits count its further bytes.
func (c *cursor) varint() uint64 {
	first := c.uint(1)
	further := bits.TrailingZeros8(^uint8(first))
	return first>>(further+1) | c.uint(further)<<max(7-further, 0)
}

func (c *cursor) bitmap(bits int) bitmap { return c.take((bits + 7) / 8) }

// bitmap has its first bit in the lowest of its first byte.
type bitmap []byte

func (b bitmap) has(i int) bool { return i>>3 < len(b) && b[i>>3]>>(i&7)&1 != 0 }

// count counts the ones among the first n bits.
func (b bitmap) count(n int) (ones int) {
	for i, x := range b {
		ones += bits.OnesCount8(x << max(8*(i+1)-n, 0))
	}
	return ones
}

func littleEndian(b []byte) (n uint64) {
	for i, x := range b {
		n |= uint64(x) << (8 * i & 63)
	}
	return n
}

func bigEndian(b []byte) (n uint64) {
	for _, x := range b {
		n = n<<8 | uint64(x)
	}
	return n
}
