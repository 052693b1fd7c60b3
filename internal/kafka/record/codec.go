package record

import "fmt"

// Codec is a compression codec, numbered as in a batch's attributes.
type Codec int8

// The codecs of the format.
const (
	None Codec = iota
	Gzip
	Snappy
	LZ4
	Zstd
)

var codecNames = [...]string{"none", "gzip", "snappy", "lz4", "zstd"}

// String returns the codec's name in Kafka's configuration.
func (c Codec) String() string {
	if c >= 0 && int(c) < len(codecNames) {
		return codecNames[c]
	}
	return fmt.Sprintf("codec(%d)", int8(c))
}

// ParseCodec parses a name returned by Codec.String.
func ParseCodec(name string) (Codec, error) {
	for i, n := range codecNames {
		if n == name {
			return Codec(i), nil
		}
	}
	return None, fmt.Errorf("%w: %q, use none, gzip, snappy, lz4 or zstd", ErrCodec, name)
}

// MaxBytes is the default limit on a batch's decompressed size. It does not depend on
// the compressed size: records that repeat their schema compress more than a
// hundredfold, so a batch of 1 MiB can hold this much.
const MaxBytes = 128 << 20

// Compress appends the compressed src to dst. For repeated use, keep a Compressor.
func Compress(dst []byte, codec Codec, src []byte) ([]byte, error) {
	var c Compressor
	return c.Compress(dst, codec, src)
}

// Decompress appends the decompressed src, at most limit bytes, to dst. For repeated
// use, keep a Decompressor.
func Decompress(dst []byte, codec Codec, src []byte, limit int) ([]byte, error) {
	var d Decompressor
	return d.Decompress(dst, codec, src, limit)
}
