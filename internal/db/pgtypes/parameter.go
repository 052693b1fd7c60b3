package pgtypes

import (
	"bytes"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/jackc/pgx/v5/pgtype"
)

var (
	errNotText   = errors.New("it is not UTF-8 text, or has a zero byte")
	errDimension = errors.New("it is not an array of one dimension")
)

// TextOf returns the text of a parameter's value, which is not null. It checks only a binary value against its type.
func (t Type) TextOf(value []byte, isBinary bool) (text string, err error) {
	switch {
	case !isBinary:
	case t.Array:
		value, err = t.arrayToText(value)
	default:
		value, err = t.toText(value)
	}
	if err != nil {
		return "", err
	}
	if !utf8.Valid(value) || bytes.IndexByte(value, 0) >= 0 {
		return "", errNotText
	}
	return string(value), nil
}

func (t Type) toText(value []byte) ([]byte, error) {
	switch t.OID {
	case pgtype.JSONBOID:
		return bytes.TrimPrefix(value, []byte{jsonbVersion}), nil
	case pgtype.JSONOID:
		return value, nil
	}
	types := pgtype.NewMap()
	known, _ := types.TypeForOID(t.OID) // it has all of parameterTypes
	decoded, err := known.Codec.DecodeValue(types, t.OID, pgtype.BinaryFormatCode, value)
	if err != nil {
		return nil, fmt.Errorf("it is not in the binary format of %s: %w", known.Name, err)
	}
	return types.Encode(t.OID, pgtype.TextFormatCode, decoded, []byte{})
}

// arrayToText does not use pgtype for the array itself, which allocates whatever the header announces; see arrayBinary.
func (t Type) arrayToText(value []byte) ([]byte, error) {
	const header, dimension = 12, 8
	switch {
	case len(value) == header && wire.Uint32(value) == 0:
		return []byte("{}"), nil
	case len(value) < header+dimension || wire.Uint32(value) != 1:
		return nil, errDimension
	}
	text := []byte{'{'}
	rest := value[header+dimension:]
	for i := range wire.Uint32(value[header:]) {
		if len(rest) < 4 || int(int32(wire.Uint32(rest))) > len(rest)-4 {
			return nil, errDimension
		}
		if i > 0 {
			text = append(text, ',')
		}
		size := int32(wire.Uint32(rest))
		rest = rest[4:]
		if size < 0 {
			text = append(text, "NULL"...)
			continue
		}
		element, err := t.element().toText(rest[:size])
		if err != nil {
			return nil, err
		}
		text, rest = appendQuoted(text, element), rest[size:]
	}
	return append(text, '}'), nil
}
