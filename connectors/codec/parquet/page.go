package parquet

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/bits"

	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

// A page is decoded at once. Writers aim at 1 MiB, and DuckDB at 100.
const (
	maxPageBytes   = 256 << 20
	maxPageSlots   = 1 << 24
	maxHeaderBytes = 16 << 20 // older writers put whole values into a page's statistics
)

var errLargePage = fmt.Errorf("a page has more than %d MiB or %d values: write smaller pages", maxPageBytes>>20, maxPageSlots)

// pageHeader is format.PageHeader without statistics.
type pageHeader struct {
	Type        format.PageType                          `thrift:"1,required"`
	Bytes       int32                                    `thrift:"2,required"`
	StoredBytes int32                                    `thrift:"3,required"`
	CRC         thrift.Null[int32]                       `thrift:"4,optional"`
	V1          thrift.Null[dataHeaderV1]                `thrift:"5,optional"`
	Dictionary  thrift.Null[format.DictionaryPageHeader] `thrift:"7,optional"`
	V2          thrift.Null[dataHeaderV2]                `thrift:"8,optional"`
}

type dataHeaderV1 struct {
	Slots    int32           `thrift:"1,required"`
	Encoding format.Encoding `thrift:"2,required"`
	Defs     format.Encoding `thrift:"3,required"`
	Reps     format.Encoding `thrift:"4,required"`
}

type dataHeaderV2 struct {
	Slots      int32             `thrift:"1,required"`
	Encoding   format.Encoding   `thrift:"4,required"`
	DefBytes   int32             `thrift:"5,required"`
	RepBytes   int32             `thrift:"6,required"`
	Compressed thrift.Null[bool] `thrift:"7,optional"`
}

// page is a dictionary or data page of either version, decompressed.
type page struct {
	dictionary         bool
	slots              int
	encoding           format.Encoding
	reps, defs, values []byte
}

// pager reads the pages of a chunk.
type pager struct {
	stream
	leaf  *node
	codec format.CompressionCodec
	begun bool // a page of the chunk has been returned
}

// next returns the next page, or io.EOF. It is valid until the next use of the stream or of scratch.
//
// A few bytes can inflate to the largest page, so it inflates only pages that can contribute to a row.
func (p *pager) next(scratch *[]byte) (page, error) {
	for p.left() > 0 {
		h, err := p.header()
		if err != nil {
			return page{}, err
		}
		body, err := p.take(int(h.StoredBytes))
		if err != nil {
			return page{}, err
		}
		if h.CRC.Valid && crc32.ChecksumIEEE(body) != uint32(h.CRC.V) {
			return page{}, damaged("a page does not match its checksum")
		}
		switch {
		case h.Type == format.DictionaryPage && p.begun:
			return page{}, damaged("a dictionary follows another page of its chunk")
		case h.Type == format.DictionaryPage:
			p.begun = true
			body, err = p.inflate(scratch, body, int(h.Bytes))
			return page{dictionary: true, slots: int(h.Dictionary.V.NumValues), encoding: format.Plain, values: body}, err
		case h.Type == format.DataPage && h.V1.V.Slots > 0:
			p.begun = true
			return p.version1(scratch, &h, body)
		case h.Type == format.DataPageV2 && h.V2.V.Slots > 0:
			p.begun = true
			return p.version2(scratch, &h, body)
		}
	}
	return page{}, io.EOF
}

func (p *pager) header() (h pageHeader, err error) {
	for want := 1 << 10; ; want *= 16 {
		if err := p.fill(min(want, maxHeaderBytes)); err != nil {
			return h, err
		}
		n, err := unmarshal(p.buffered, &h)
		if errors.Is(err, io.ErrUnexpectedEOF) && p.unread.size() > 0 && want < maxHeaderBytes {
			continue
		}
		if err != nil {
			return h, damaged("the header of a page: %v", err)
		}
		p.buffered = p.buffered[n:]
		return h, h.check()
	}
}

func (h *pageHeader) check() error {
	v1 := h.V1.V.Slots
	v2 := h.V2.V.Slots
	entries := h.Dictionary.V.NumValues
	switch {
	case min(h.Bytes, h.StoredBytes, v1, v2, entries, h.V2.V.DefBytes, h.V2.V.RepBytes) < 0:
		return damaged("a page has a negative size")
	case max(h.Bytes, h.StoredBytes) > maxPageBytes || max(v1, v2, entries) > maxPageSlots:
		return errLargePage
	}
	return nil
}

func (p *pager) inflate(scratch *[]byte, body []byte, size int) ([]byte, error) {
	if p.codec == format.Uncompressed {
		return body, nil
	}
	*scratch = sized(*scratch, size)
	if size == 0 { // a page of nulls can have no bytes, which no codec accepts
		return nil, nil
	}
	return *scratch, decompress(p.codec, *scratch, body)
}

func (p *pager) version1(scratch *[]byte, h *pageHeader, body []byte) (out page, err error) {
	out.slots, out.encoding = int(h.V1.V.Slots), h.V1.V.Encoding
	if body, err = p.inflate(scratch, body, int(h.Bytes)); err != nil {
		return out, err
	}
	if out.reps, body, err = cutLevels(body, p.leaf.rep, h.V1.V.Reps); err != nil {
		return out, err
	}
	out.defs, out.values, err = cutLevels(body, p.leaf.def, h.V1.V.Defs)
	return out, err
}

func cutLevels(body []byte, highest uint8, encoding format.Encoding) (levels, rest []byte, err error) {
	switch {
	case highest == 0:
		return nil, body, nil
	case encoding != format.RLE:
		return nil, nil, fmt.Errorf("levels in the encoding %s are not supported", encoding)
	}
	return cutSized(body)
}

func (p *pager) version2(scratch *[]byte, h *pageHeader, body []byte) (out page, err error) {
	v2 := &h.V2.V
	reps, levels := int(v2.RepBytes), int(v2.RepBytes)+int(v2.DefBytes)
	if levels > len(body) || levels > int(h.Bytes) {
		return out, errShortPage
	}
	out = page{slots: int(v2.Slots), encoding: v2.Encoding, reps: body[:reps], defs: body[reps:levels], values: body[levels:]}
	if v2.Compressed.V || !v2.Compressed.Valid {
		out.values, err = p.inflate(scratch, out.values, int(h.Bytes)-levels)
	}
	return out, err
}

// levelBits returns the width of levels up to highest.
func levelBits(highest uint8) int { return bits.Len8(highest) }
