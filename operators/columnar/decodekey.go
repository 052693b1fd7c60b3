package columnar

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
)

// ErrKey is wrapped when bytes are not a key of the given types.
var ErrKey = errors.New("invalid encoded key")

// DecodeKey appends the values of an encoded key to one Buffer per column, using the
// Buffers' types. After an error their lengths may differ.
func DecodeKey(key []byte, into []*Buffer) error {
	for _, b := range into {
		n, err := decodeColumn(key, b)
		if err != nil {
			return err
		}
		key = key[n:]
	}
	if len(key) != 0 {
		return fmt.Errorf("%w: %d trailing bytes", ErrKey, len(key))
	}
	return nil
}

// decodeColumn appends the first value of key and returns its size.
func decodeColumn(key []byte, b *Buffer) (int, error) {
	if len(key) == 0 {
		return 0, fmt.Errorf("%w: truncated", ErrKey)
	}
	if key[0] == keyNull {
		b.AppendNull()
		return 1, nil
	}
	if key[0] != keyValue {
		return 0, fmt.Errorf("%w: tag %#x", ErrKey, key[0])
	}
	switch b.Type.Kind {
	case Bool:
		if len(key) < 2 || key[1] > 1 {
			return 0, fmt.Errorf("%w: invalid bool", ErrKey)
		}
		b.AppendBool(key[1] == 1)
		return 2, nil
	case Int64, Timestamp, Date, Decimal, Float64:
		if len(key) < 9 {
			return 0, fmt.Errorf("%w: truncated", ErrKey)
		}
		u := binary.BigEndian.Uint64(key[1:])
		if b.Type.Kind == Float64 {
			b.AppendFloat64(FromOrderedFloat64(u))
		} else {
			b.AppendInt64(FromOrderedInt64(u))
		}
		return 9, nil
	}
	if b.Type.Kind == List {
		return decodeListKey(key, b)
	}
	data, n, err := decodeBytes(b.Data, key[1:])
	if err != nil {
		return 0, err
	}
	b.Data = data
	b.AppendBytes(nil)
	return n + 1, nil
}

// decodeListKey appends the list that listsAsBytes encoded.
func decodeListKey(key []byte, b *Buffer) (int, error) {
	data, n, err := decodeBytes(b.Data[:0], key[1:])
	if err != nil {
		return 0, err
	}
	b.Data = data[:0] // lists have no other use for it
	if rest, err := b.Decode(data, 1); err != nil || len(rest) > 0 {
		return 0, fmt.Errorf("%w: invalid list", ErrKey)
	}
	return n + 1, nil
}

// decodeBytes appends text or bytes to dst, and returns their encoded size.
func decodeBytes(dst, key []byte) (data []byte, size int, err error) {
	for at := 0; ; {
		n := bytes.IndexByte(key[at:], escape)
		if n < 0 || at+n+1 >= len(key) {
			return nil, 0, fmt.Errorf("%w: unterminated string", ErrKey)
		}
		dst = append(dst, key[at:at+n]...)
		at += n + 2
		switch key[at-1] {
		case endOfBytes:
			return dst, at, nil
		case escapedNul:
			dst = append(dst, escape)
		default:
			return nil, 0, fmt.Errorf("%w: invalid escape", ErrKey)
		}
	}
}

// endMark terminates text and bytes and never occurs inside them.
var endMark = []byte{escape, endOfBytes}

// KeyLen returns the length of the values of the given kinds at the beginning of an encoded key.
func KeyLen(key []byte, kinds []Kind) int {
	at := 0
	for _, k := range kinds {
		switch {
		case key[at] == keyNull:
			at++
		case k == Bool:
			at += 2
		case k == Int64 || k == Timestamp || k == Date || k == Decimal || k == Float64:
			at += 9
		default:
			at += 1 + bytes.Index(key[at+1:], endMark) + len(endMark)
		}
	}
	return at
}
