package parquet

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/andybalholm/brotli"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	pqgzip "github.com/parquet-go/parquet-go/compress/gzip"
	"github.com/parquet-go/parquet-go/compress/uncompressed"
	pqzstd "github.com/parquet-go/parquet-go/compress/zstd"
	"github.com/parquet-go/parquet-go/format"
	"github.com/pierrec/lz4/v4"
)

// compressors is indexed by the option `compression`.
var compressors = map[string]compressor{
	"snappy": fastSnappy{},
	"zstd":   &pqzstd.Codec{},
	"gzip":   &pqgzip.Codec{Level: pqgzip.DefaultCompression},
	"none":   &uncompressed.Codec{},
}

// compressor is the part of the library's codecs that writing needs.
type compressor interface {
	CompressionCodec() format.CompressionCodec
	Encode(dst, src []byte) ([]byte, error)
}

// fastSnappy searches less thoroughly for matches than the library's codec, which is slower in both directions.
type fastSnappy struct{}

func (fastSnappy) CompressionCodec() format.CompressionCodec { return format.Snappy }

func (fastSnappy) Encode(dst, src []byte) ([]byte, error) { return s2.EncodeSnappy(dst, src), nil }

var errPageSize = errors.New("it has another size than its header says")

// decompress fills dst, whose length the page's header has given. The library's codecs would grow it to
// whatever the data says.
func decompress(codec format.CompressionCodec, dst, src []byte) (err error) {
	switch codec {
	case format.Snappy:
		err = unsnappy(dst, src)
	case format.Zstd:
		err = unzstd(dst, src)
	case format.Gzip:
		err = gunzip(dst, src)
	case format.Brotli:
		err = readExactly(dst, brotli.NewReader(bytes.NewReader(src)))
	case format.Lz4Raw:
		err = unlz4(dst, src)
	case format.Lz4: // writers disagree on what this one is
		if !unlz4Hadoop(dst, src) {
			err = unlz4(dst, src)
		}
	default:
		return fmt.Errorf("the compression %s is not supported", codec)
	}
	if err != nil {
		return damaged("a page in %s: %v", codec, err)
	}
	return nil
}

func unsnappy(dst, src []byte) error {
	if n, err := snappy.DecodedLen(src); err != nil || n != len(dst) {
		return errPageSize
	}
	_, err := snappy.Decode(dst, src)
	return err
}

var zstdDecoder = sync.OnceValues(func() (*zstd.Decoder, error) {
	return zstd.NewReader(nil, zstd.WithDecodeAllCapLimit(true), zstd.WithDecoderMaxMemory(maxPageBytes), zstd.WithDecoderConcurrency(0))
})

func unzstd(dst, src []byte) error {
	d, err := zstdDecoder()
	if err != nil {
		return err
	}
	out, err := d.DecodeAll(src, dst[:0:len(dst)])
	if err == nil && len(out) != len(dst) {
		return errPageSize
	}
	copy(dst, out)
	return err
}

func gunzip(dst, src []byte) error {
	r, err := gzip.NewReader(bytes.NewReader(src))
	if err != nil {
		return err
	}
	return readExactly(dst, r)
}

func readExactly(dst []byte, r io.Reader) error {
	if _, err := io.ReadFull(r, dst); err != nil {
		return err
	}
	if _, err := io.ReadFull(r, make([]byte, 1)); err != io.EOF { // also verifies a checksum
		return errors.Join(errPageSize, err)
	}
	return nil
}

func unlz4(dst, src []byte) error {
	n, err := lz4.UncompressBlock(src, dst)
	if err == nil && n != len(dst) {
		return errPageSize
	}
	return err
}

// unlz4Hadoop reads blocks that each follow their two sizes, and reports whether src consists of those.
func unlz4Hadoop(dst, src []byte) bool {
	for len(src) >= 8 {
		plain, packed := int64(binary.BigEndian.Uint32(src)), int64(binary.BigEndian.Uint32(src[4:]))
		if src = src[8:]; plain > int64(len(dst)) || packed > int64(len(src)) || unlz4(dst[:plain], src[:packed]) != nil {
			return false
		}
		dst, src = dst[plain:], src[packed:]
	}
	return len(dst) == 0 && len(src) == 0
}
