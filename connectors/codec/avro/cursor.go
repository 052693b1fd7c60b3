package avro

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/bits"

	"github.com/millrace/millrace/internal/schemas/avroschema"
)

// Limits of one value. Nulls and empty records take no bytes, and one byte can stand for a long symbol,
// so a value's size alone bounds neither the time to read it nor the memory for the result.
const (
	maxDepth     = 100       // of records, arrays and maps
	freeUnits    = 64 << 10  // a unit is an item, a field, or a byte of a symbol, name or default
	unitsPerByte = 64        // beyond those, for each byte read
	maxUnits     = 256 << 20 // in any case
)

var (
	errShort    = errors.New("the data ends too soon")
	errVarint   = errors.New("an integer has more than 64 bits")
	errDepth    = fmt.Errorf("values are nested more than %d deep", maxDepth)
	errExpanded = fmt.Errorf("the value expands to more than %d times its size", unitsPerByte)
)

// cursor reads Avro's binary encoding. After the first error, every read returns a zero value.
type cursor struct {
	buf   []byte
	p     int
	units int
	depth int
	err   error
}

func (c *cursor) fail(err error) {
	if c.err == nil {
		c.err = err
	}
	c.p = len(c.buf)
}

// end returns the error of a value that must fill the buffer.
func (c *cursor) end() error {
	if c.p < len(c.buf) {
		return fmt.Errorf("the value ends at byte %d of %d, so it was written with another schema", c.p, len(c.buf))
	}
	return c.err
}

// long reads an int or long.
func (c *cursor) long() int64 {
	n, next := varint(c.buf, c.p)
	switch {
	case next == 0:
		c.fail(errShort)
	case next < 0:
		c.fail(errVarint)
	default:
		c.p = next
	}
	return n
}

// varint reads the long at buf[p], without a loop if it has at most eight bytes. next is the index after
// it, 0 if it is cut off, and negative if it is too long.
func varint(buf []byte, p int) (n int64, next int) {
	if rest := buf[p:]; len(rest) >= 8 {
		w := binary.LittleEndian.Uint64(rest)
		if ends := ^w & 0x8080808080808080; ends != 0 {
			w &= ends ^ (ends - 1)
			w = w&0x007f007f007f007f | w&0x7f007f007f007f00>>1
			w = w&0x00003fff00003fff | w&0x3fff00003fff0000>>2
			w = w&0x000000000fffffff | w&0x0fffffff00000000>>4
			return int64(w>>1) ^ -int64(w&1), p + bits.TrailingZeros64(ends)/8 + 1
		}
	}
	n, size := binary.Varint(buf[p:])
	if size <= 0 {
		return 0, size
	}
	return n, p + size
}

// take returns the next n bytes, without copying them.
func (c *cursor) take(n int64) []byte {
	if uint64(n) > uint64(len(c.buf)-c.p) {
		c.fail(errShort)
		return nil
	}
	c.p += int(n)
	return c.buf[c.p-int(n) : c.p]
}

// sized reads bytes or a string.
func (c *cursor) sized() []byte { return c.take(c.long()) }

// bytes reads bytes, a string or a fixed.
func (c *cursor) bytes(t *avroschema.Type) []byte {
	if t.Kind == avroschema.Fixed {
		return c.take(int64(t.Size))
	}
	return c.sized()
}

func (c *cursor) boolean() bool {
	b := c.take(1)
	if len(b) == 1 && b[0] > 1 {
		c.fail(fmt.Errorf("the byte %d is no boolean", b[0]))
	}
	return len(b) == 1 && b[0] == 1
}

// real reads a float or double, and returns its number of bits too.
func (c *cursor) real(t *avroschema.Type) (x float64, bits int) {
	if t.Kind == avroschema.Double {
		if b := c.take(8); len(b) == 8 {
			x = math.Float64frombits(binary.LittleEndian.Uint64(b))
		}
		return x, 64
	}
	if b := c.take(4); len(b) == 4 {
		x = float64(math.Float32frombits(binary.LittleEndian.Uint32(b)))
	}
	return x, 32
}

// decimal reads a decimal of either logical type.
func (c *cursor) decimal(t *avroschema.Type) (unscaled []byte, scale int) {
	if t.Logical == avroschema.Decimal {
		return c.bytes(t), t.Scale
	}
	inner := cursor{buf: c.sized()}
	unscaled, scale = inner.sized(), int(max(min(inner.long(), math.MaxInt32), math.MinInt32))
	if err := inner.end(); err != nil {
		c.fail(err)
	}
	return unscaled, scale
}

// index reads which of n branches or symbols follows. It returns -1 after an error.
func (c *cursor) index(n int) int {
	i := c.long()
	if uint64(i) >= uint64(n) {
		c.fail(fmt.Errorf("the index %d is not among the %d choices of a union or enum", i, n))
	}
	if c.err != nil {
		return -1
	}
	return int(i)
}

var null = &avroschema.Type{Kind: avroschema.Null}

// branch reads which type a union's value has.
func (c *cursor) branch(t *avroschema.Type) *avroschema.Type {
	if i := c.index(len(t.Branches)); i >= 0 {
		return t.Branches[i]
	}
	return null
}

func (c *cursor) symbol(t *avroschema.Type) string {
	if i := c.index(len(t.Symbols)); i >= 0 && c.spend(len(t.Symbols[i])) {
		return t.Symbols[i]
	}
	return ""
}

// item reports whether an array or map has another item. left counts those of the block, and starts at 0.
func (c *cursor) item(left *int64) bool {
	if *left == 0 {
		if *left = c.long(); *left < 0 { // the block's size in bytes follows
			*left = -max(*left, -math.MaxInt64)
			c.long()
		}
		if *left == 0 {
			return false
		}
	}
	*left--
	return c.spend(1)
}

// spend counts against the limits of a value, and reports whether reading can continue.
func (c *cursor) spend(units int) bool {
	if c.units += units; c.units > min(freeUnits+unitsPerByte*c.p, maxUnits) {
		c.fail(errExpanded)
	}
	return c.err == nil
}

// enter begins a nested value. Unless it returns false, leave must follow.
func (c *cursor) enter() bool {
	if c.depth == maxDepth {
		c.fail(errDepth)
	}
	if c.err == nil {
		c.depth++
	}
	return c.err == nil
}

func (c *cursor) leave() { c.depth-- }

// skip passes over a value.
func (c *cursor) skip(t *avroschema.Type) {
	switch t.Kind {
	case avroschema.Null:
	case avroschema.Int, avroschema.Long, avroschema.Enum:
		c.long()
	case avroschema.String, avroschema.Bytes, avroschema.Fixed:
		c.bytes(t)
	case avroschema.Boolean:
		c.take(1)
	case avroschema.Float:
		c.take(4)
	case avroschema.Double:
		c.take(8)
	case avroschema.Union:
		c.skip(c.branch(t))
	default:
		if c.enter() {
			c.skipNested(t)
			c.leave()
		}
	}
}

func (c *cursor) skipNested(t *avroschema.Type) {
	if t.Kind == avroschema.Record {
		for i := 0; i < len(t.Fields) && c.spend(1); i++ {
			c.skip(t.Fields[i].Type)
		}
		return
	}
	for left := int64(0); c.item(&left); c.skip(t.Elem) {
		if t.Kind == avroschema.Map {
			c.sized()
		}
	}
}
