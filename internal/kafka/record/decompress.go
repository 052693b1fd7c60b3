package record

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// Decompressor keeps the decoders' memory between calls. The zero value is
// ready; it is not for concurrent use.
type Decompressor struct {
	src    bytes.Reader
	gzip   *gzip.Reader
	lz4    *lz4.Reader
	zstd   *zstd.Decoder // for frames that declare their size
	stream *zstd.Decoder // for other frames; bound to one until its next Reset
}

// Decompress appends the decompressed src to dst. It returns ErrTooLarge before
// allocating more than limit bytes, and ErrCorrupt for malformed input.
func (d *Decompressor) Decompress(dst []byte, codec Codec, src []byte, limit int) ([]byte, error) {
	var err error
	switch codec {
	case None:
		if len(src) > limit {
			return dst, tooLarge(codec, limit)
		}
		return append(dst, src...), nil
	case Gzip:
		dst, err = d.gunzip(dst, src, limit)
	case Snappy:
		dst, err = decompressSnappy(dst, src, limit)
	case LZ4:
		if d.lz4 == nil {
			d.lz4 = lz4.NewReader(nil)
		}
		d.src.Reset(src)
		d.lz4.Reset(&d.src)
		dst, err = readAll(dst, d.lz4, len(src), limit)
	case Zstd:
		dst, err = d.unzstd(dst, src, limit)
	default:
		return dst, fmt.Errorf("%w: %d", ErrCodec, codec)
	}
	d.src.Reset(nil)
	switch {
	case err == nil:
		return dst, nil
	case errors.Is(err, errLimit):
		return dst, tooLarge(codec, limit)
	}
	return dst, fmt.Errorf("%w: %v: %v", ErrCorrupt, codec, err)
}

// errLimit signals output above the limit; Decompress converts it to ErrTooLarge.
var errLimit = errors.New("above the limit")

func tooLarge(codec Codec, limit int) error {
	return fmt.Errorf("%w: %v decompresses to more than %d bytes", ErrTooLarge, codec, limit)
}

func (d *Decompressor) gunzip(dst, src []byte, limit int) ([]byte, error) {
	d.src.Reset(src)
	var err error
	if d.gzip == nil {
		d.gzip, err = gzip.NewReader(&d.src)
	} else {
		err = d.gzip.Reset(&d.src)
	}
	if err != nil {
		return dst, err
	}
	return readAll(dst, d.gzip, len(src), limit)
}

// maxZstdWindow bounds the window that a frame can make the decoder allocate. The zstd
// specification asks all decoders to support this size, and levels up to 19 need no more.
const maxZstdWindow = 8 << 20

// unzstd decodes a frame that declares its size in one call, into a slice of exactly
// that capacity. It streams other frames, such as the Java client's, because the
// library's own output limit is fixed per decoder.
func (d *Decompressor) unzstd(dst, src []byte, limit int) (_ []byte, err error) {
	var frame zstd.Header
	if err := frame.Decode(src); err != nil || !frame.HasFCS {
		d.src.Reset(src)
		if d.stream, err = zstdDecoder(d.stream); err != nil {
			return dst, err
		}
		if err := d.stream.Reset(&d.src); err != nil {
			return dst, err
		}
		return readAll(dst, d.stream, len(src), limit)
	}
	if frame.FrameContentSize > uint64(limit) {
		return dst, errLimit
	}
	if d.zstd, err = zstdDecoder(d.zstd); err != nil {
		return dst, err
	}
	size := int(frame.FrameContentSize)
	dst = slices.Grow(dst, size)
	return d.zstd.DecodeAll(src, dst[:len(dst):len(dst)+size])
}

func zstdDecoder(have *zstd.Decoder) (*zstd.Decoder, error) {
	if have != nil {
		return have, nil
	}
	return zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
		zstd.WithDecodeAllCapLimit(true), zstd.WithDecoderMaxWindow(maxZstdWindow))
}

// readAll appends r to dst, growing by doubling.
func readAll(dst []byte, r io.Reader, compressed, limit int) ([]byte, error) {
	start := len(dst)
	dst = slices.Grow(dst, min(4*compressed+512, limit+1))
	for {
		// Read one extra byte to detect output above the limit.
		free := min(cap(dst), start+limit+1) - len(dst)
		n, err := r.Read(dst[len(dst) : len(dst)+free])
		dst = dst[:len(dst)+n]
		switch {
		case len(dst)-start > limit:
			return dst[:start], errLimit
		case err == io.EOF:
			return dst, nil
		case err != nil:
			return dst, err
		case len(dst) == cap(dst):
			dst = slices.Grow(dst, min(len(dst)-start, start+limit+1-len(dst)))
		}
	}
}
