package parquet

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/connectors/codec"
)

// A file ends with its metadata:
//
//	PAR1  column chunks  footer  length of the footer  PAR1
//	                             4, little endian
const (
	magic          = "PAR1"
	encryptedMagic = "PARE"
	trailerBytes   = 4 + 4

	maxFooterBytes = 64 << 20
	tailBytes      = 256 << 10 // the first read, which holds most footers and the whole of a small file
)

var errEncrypted = errors.New("the Parquet file is encrypted, which is not supported")

// footer is the part of format.FileMetaData that reading needs. The whole takes ten times the memory.
type footer struct {
	Schema []format.SchemaElement `thrift:"2,required"`
	Groups []rowGroup             `thrift:"4,required"`
}

type rowGroup struct {
	Chunks []columnChunk `thrift:"1,required"`
	Rows   int64         `thrift:"3,required"`
}

type columnChunk struct {
	OtherFile string `thrift:"1,optional"`
	Meta      struct {
		Codec      format.CompressionCodec `thrift:"4,required"`
		Bytes      int64                   `thrift:"7,required"`
		Data       int64                   `thrift:"9,required"`
		Dictionary int64                   `thrift:"11,optional"`
	} `thrift:"3,required"`
	Encrypted *struct{} `thrift:"8,optional"`
}

// extent is the bytes [from, to) of a file.
type extent struct{ from, to int64 }

func (e extent) size() int64 { return e.to - e.from }

func (c *columnChunk) extent() extent {
	from := c.Meta.Data
	if d := c.Meta.Dictionary; d > 0 && (d < from || from == 0) { // writers put 0 for no page
		from = d
	}
	return extent{from, from + c.Meta.Bytes}
}

// file is a Parquet file whose metadata has been read.
type file struct {
	codec.File
	root    *node
	groups  []rowGroup
	tail    span
	footer  extent
	skipped map[int]bool // by row group; see SkipGroups
}

func openFile(in codec.File) (*file, error) {
	f := &file{File: in}
	encoded, err := f.readFooter()
	if err != nil {
		return nil, err
	}
	var meta footer
	if _, err := unmarshal(encoded, &meta); err != nil {
		return nil, damaged("its footer: %v", err)
	}
	root, leaves, err := parseSchema(meta.Schema)
	if err != nil {
		return nil, err
	}
	f.root, f.groups = root, meta.Groups
	var rows int64
	for i, g := range f.groups {
		if len(g.Chunks) != leaves || g.Rows < 0 || g.Rows > math.MaxInt64-rows {
			return nil, damaged("row group %d has %d rows and %d of %d columns", i, g.Rows, len(g.Chunks), leaves)
		}
		rows += g.Rows
	}
	return f, nil
}

func (f *file) readFooter() (encoded []byte, err error) {
	if f.Size < int64(len(magic))+trailerBytes {
		return nil, fmt.Errorf("not a Parquet file: it has only %d bytes", f.Size)
	}
	if f.tail, err = f.load(extent{max(0, f.Size-tailBytes), f.Size}); err != nil {
		return nil, err
	}
	end := f.Size - trailerBytes
	trailer := f.tail.slice(extent{end, f.Size})
	length := int64(binary.LittleEndian.Uint32(trailer))
	switch {
	case string(trailer[4:]) == encryptedMagic:
		return nil, errEncrypted
	case string(trailer[4:]) != magic:
		return nil, errors.New("not a Parquet file, or an incomplete one: it does not end with " + magic)
	case length > end-int64(len(magic)):
		return nil, damaged("its footer is longer than the file")
	case length > maxFooterBytes:
		return nil, fmt.Errorf("the Parquet footer has %d bytes, and the limit is %d: write fewer row groups", length, maxFooterBytes)
	}
	f.footer = extent{end - length, end}
	return f.encodedFooter()
}

func (f *file) encodedFooter() (encoded []byte, err error) {
	at, s := f.footer, f.tail
	if !s.holds(at) {
		if s, err = f.load(at); err != nil {
			return nil, err
		}
	}
	return s.slice(at), nil
}

// locate returns where a chunk lies, if it can be read.
func (f *file) locate(c *columnChunk) (extent, error) {
	at := c.extent()
	switch {
	case c.Encrypted != nil:
		return at, errEncrypted
	case c.OtherFile != "":
		return at, errors.New("its data is in another file")
	case at.from < 0 || at.to < at.from || at.to > f.Size:
		return at, damaged("its data lies outside the file")
	}
	return at, nil
}

// damaged returns the error for a file that contradicts itself or the format.
func damaged(format string, args ...any) error {
	return fmt.Errorf("the Parquet file is damaged: "+format, args...)
}
