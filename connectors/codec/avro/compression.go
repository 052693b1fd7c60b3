package avro

import (
	"bytes"
	"compress/bzip2"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/klauspost/compress/flate"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"

	"github.com/millrace/millrace/operators/spec"
)

// maxBlock bounds a block of a container, stored or decompressed. Writers begin a new one at about 64 KiB.
const maxBlock = 128 << 20

var errBlockSize = fmt.Errorf("a block is larger than %d MiB", maxBlock>>20)

var compressionField = spec.Field{Name: "compression", Type: spec.Enum, Values: []string{"deflate", "snappy", "zstandard", "none"}, Default: "deflate",
	Doc: "of the container files that a sink writes"}

func refuseCompression(cfg spec.Config) error {
	if v := cfg.Values[compressionField.Name]; v.Set {
		return spec.Errorf(v.Pos, "format", "compression applies only to the container files that a sink writes")
	}
	return nil
}

// transform compresses or decompresses a block, into the memory of dst. It is not safe for concurrent use.
type transform func(dst, block []byte) ([]byte, error)

func copyBlock(dst, block []byte) ([]byte, error) { return append(dst[:0], block...), nil }

// decompressor returns the transform that reads the blocks of a file with that avro.codec.
func decompressor(name string) (transform, error) {
	switch name {
	case "", "null":
		return copyBlock, nil
	case "deflate":
		r := flate.NewReader(nil)
		return func(dst, block []byte) ([]byte, error) {
			if err := r.(flate.Resetter).Reset(bytes.NewReader(block), nil); err != nil {
				return dst, err
			}
			return readBlock(dst, r)
		}, nil
	case "snappy":
		return unsnappy, nil
	case "zstandard":
		d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxBlock)) // it starts no goroutine
		return func(dst, block []byte) ([]byte, error) { return d.DecodeAll(block, dst[:0]) }, err
	case "bzip2":
		return func(dst, block []byte) ([]byte, error) {
			return readBlock(dst, bzip2.NewReader(bytes.NewReader(block)))
		}, nil
	}
	return nil, fmt.Errorf("the file is compressed with %q; write it with deflate, snappy, zstandard, bzip2 or null", name)
}

// readBlock reads r to its end. It grows dst by hand, since append and bytes.Buffer would go far beyond maxBlock.
func readBlock(dst []byte, r io.Reader) ([]byte, error) {
	const least = 64 << 10
	for dst = dst[:0]; len(dst) <= maxBlock; {
		if len(dst) == cap(dst) {
			size := max(4*len(dst), least)
			if size > maxBlock/4 {
				size = maxBlock + 1
			}
			dst = append(make([]byte, 0, size), dst...)
		}
		n, err := r.Read(dst[len(dst):cap(dst)])
		dst = dst[:len(dst)+n]
		if err == io.EOF && len(dst) <= maxBlock {
			return dst, nil
		}
		if err != nil && err != io.EOF {
			return dst, err
		}
	}
	return nil, errBlockSize
}

// unsnappy reads a block that ends with the CRC-32 of its decompressed data.
func unsnappy(dst, block []byte) ([]byte, error) {
	end := len(block) - crc32.Size
	if end < 0 {
		return dst, errShort
	}
	if n, err := snappy.DecodedLen(block[:end]); err == nil && n > maxBlock {
		return dst, errBlockSize
	}
	out, err := snappy.Decode(dst[:cap(dst)], block[:end])
	if err == nil && crc32.ChecksumIEEE(out) != binary.BigEndian.Uint32(block[end:]) {
		err = errors.New("its checksum is wrong")
	}
	return out, err
}

// compressor returns the avro.codec and the transform for a value of compressionField.
func compressor(option string) (name string, _ transform, _ error) {
	switch option {
	case "none":
		return "null", copyBlock, nil
	case "snappy":
		return option, func(dst, block []byte) ([]byte, error) {
			return binary.BigEndian.AppendUint32(snappy.Encode(dst[:cap(dst)], block), crc32.ChecksumIEEE(block)), nil
		}, nil
	case "zstandard":
		e, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithZeroFrames(true))
		return option, func(dst, block []byte) ([]byte, error) { return e.EncodeAll(block, dst[:0]), nil }, err
	}
	w, err := flate.NewWriter(nil, flate.DefaultCompression)
	return "deflate", func(dst, block []byte) ([]byte, error) {
		out := bytes.NewBuffer(dst[:0])
		w.Reset(out)
		_, err := w.Write(block)
		err = errors.Join(err, w.Close())
		return out.Bytes(), err
	}, err
}
