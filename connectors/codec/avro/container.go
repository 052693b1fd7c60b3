package avro

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/schemas/avroschema"
	"github.com/millrace/millrace/operators/columnar"
)

// An object container file:
//
//	magic, map of bytes (avro.schema, avro.codec), sync marker
//	for each block: rows (long), size (long), compressed rows, sync marker
const (
	magic      = "Obj\x01"
	syncSize   = 16
	schemaKey  = "avro.schema"
	codecKey   = "avro.codec"
	maxHeader  = 16 << 20
	maxRows    = 1 << 24 // of a block; rows can be empty, so its size is no bound
	firstRead  = 64 << 10
	readAhead  = 4 << 20 // since each read may be a request to an object store
	blockFront = 20      // two longs at most
)

// container reads the blocks of a file.
type container struct {
	file       codec.File
	root       *avroschema.Type
	decompress transform
	sync       []byte
	first      int64 // the offset of the first block

	window []byte // a part of the file
	at     int64  // its offset
}

// block is the front of a block.
type block struct{ rows, from, size int64 }

// end returns the offset of the next block.
func (b block) end() int64 { return b.from + b.size + syncSize }

func openContainer(f codec.File) (*container, error) {
	c := &container{file: f}
	meta, err := c.readHeader()
	if err != nil {
		return nil, err
	}
	if c.root, err = parse(&codec.Schema{Text: meta[schemaKey]}); err != nil {
		return nil, err
	}
	c.decompress, err = decompressor(meta[codecKey])
	return c, err
}

// readHeader reads more and more of the file until it has the header, whose size is stated nowhere.
func (c *container) readHeader() (meta map[string]string, err error) {
	for size := int64(firstRead); ; size *= 4 {
		data, err := c.read(0, min(size, c.file.Size), 0)
		if err != nil {
			return nil, err
		}
		if !bytes.HasPrefix(data, []byte(magic)) {
			return nil, errors.New(`not an Avro container file: it does not begin with "Obj" and the byte 1`)
		}
		in := cursor{buf: data, p: len(magic)}
		meta = map[string]string{}
		for left := int64(0); in.item(&left); {
			if key, value := string(in.sized()), in.sized(); key == schemaKey || key == codecKey {
				meta[key] = string(value)
			}
		}
		c.sync, c.first = bytes.Clone(in.take(syncSize)), int64(in.p)
		switch {
		case in.err == nil:
			return meta, nil
		case in.err != errShort || size >= c.file.Size:
			return nil, fmt.Errorf("the file's header is damaged: %w", in.err)
		case size >= maxHeader:
			return nil, fmt.Errorf("the file's header is larger than %d MiB", maxHeader>>20)
		}
	}
}

// read returns bytes that lie within the file, and keeps up to ahead bytes from the same offset. The
// result is valid until the next call.
func (c *container) read(offset, size, ahead int64) ([]byte, error) {
	if offset < c.at || offset+size > c.at+int64(len(c.window)) {
		n := int(min(max(size, ahead), c.file.Size-offset))
		c.window, c.at = slices.Grow(c.window[:0], n), offset
		if got, err := c.file.ReadAt(c.window[:n], offset); got < n {
			if err == nil || err == io.EOF {
				err = io.ErrUnexpectedEOF
			}
			return nil, fmt.Errorf("read at byte %d: %w", offset, err)
		}
		c.window = c.window[:n]
	}
	return c.window[offset-c.at:][:size], nil
}

// blockAt reads the front of the block at an offset. At the file's end it returns io.EOF.
func (c *container) blockAt(offset int64) (block, error) {
	if offset == c.file.Size {
		return block{}, io.EOF
	}
	data, err := c.read(offset, min(blockFront, c.file.Size-offset), readAhead)
	if err != nil {
		return block{}, err
	}
	in := cursor{buf: data}
	b := block{rows: in.long(), size: in.long()}
	b.from = offset + int64(in.p)
	switch err = in.err; {
	case err != nil:
	case b.rows < 0 || b.rows > maxRows || b.size < 0:
		err = fmt.Errorf("it claims %d rows in %d bytes; the limit is %d rows", b.rows, b.size, maxRows)
	case b.size > maxBlock:
		err = errBlockSize
	case b.end() > c.file.Size:
		err = errors.New("the file ends within it")
	default:
		return b, nil
	}
	return block{}, fmt.Errorf("the block at byte %d cannot be read: %w", offset, err)
}

// data returns the compressed rows of a block. They are valid until the next read.
func (c *container) data(b block) ([]byte, error) {
	data, err := c.read(b.from, b.size+syncSize, readAhead)
	if err != nil {
		return nil, err
	}
	if !bytes.Equal(data[b.size:], c.sync) {
		return nil, fmt.Errorf("the file is damaged: there is no sync marker at byte %d", b.from+b.size)
	}
	return data[:b.size], nil
}

func describeFile(f codec.File) (*columnar.Schema, error) {
	c, err := openContainer(f)
	if err != nil {
		return nil, err
	}
	return declare(c.root)
}
