// Package recordfmt prints records by a format string in the syntax of kcat's -f:
//
//	format, err := recordfmt.Parse(`%t [%p] at %o: %s\n`)
package recordfmt

import (
	"encoding/binary"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
)

// Help describes the syntax.
const Help = `  %s  value    %S  its length, -1 for null    %R  the same as 4 bytes, big-endian
  %k  key      %K  its length, -1 for null    %h  headers as name=value,...
  %t  topic    %p  partition                  %o  offset
  %%  a %      %T  timestamp in milliseconds  \n \r \t \\ \xXX  one byte`

// tokens lists the letters that can follow %.
const tokens = "sSRkKhtpoT"

// piece matches a token, an escape, or the text between them. Unlike kcat it ends a hexadecimal
// escape before it overflows a byte, so \x41BC is ABC.
var piece = regexp.MustCompile(`(?s)%.?|\\(?:x0?[[:xdigit:]]{1,2}|\d+|[^%])?|[^%\\]+`)

// Format is a parsed format string.
type Format []part

// part is a token or, if token is 0, literal text.
type part struct {
	token byte
	text  string
}

// Parse parses a format string.
func Parse(format string) (Format, error) {
	if format == "" {
		return nil, errors.New(`it is empty: write tokens and text, such as '%k %s\n'`)
	}
	var f Format
	for _, s := range piece.FindAllString(format, -1) {
		p, err := parsePart(s)
		if err != nil {
			return nil, err
		}
		f = append(f, p)
	}
	return f, nil
}

func parsePart(s string) (part, error) {
	switch {
	case s == "%%":
		return part{text: "%"}, nil
	case s[0] == '%' && strings.ContainsAny(s, tokens):
		return part{token: s[1]}, nil
	case s[0] == '%':
		return part{}, fmt.Errorf("%q is not a token: use %%%s, or %%%% for a percent sign", s, strings.Join(strings.Split(tokens, ""), " %"))
	case s[0] == '\\' && len(s) > 1:
		text, err := unescape(s[1:])
		return part{text: text}, err
	}
	return part{text: s}, nil
}

// unescape returns what s stands for after a backslash. As in kcat, a number is decimal unless it
// starts with x or 0, and a character without a meaning stands for itself.
func unescape(s string) (string, error) {
	if i := strings.IndexByte("nrt", s[0]); i >= 0 {
		return "\n\r\t"[i : i+1], nil
	}
	if s[0] != 'x' && (s[0] < '0' || s[0] > '9') {
		return s, nil
	}
	n, err := strconv.ParseUint(strings.Replace(s, "x", "0x", 1), 0, 8)
	if err != nil {
		return "", fmt.Errorf(`\%s is not a byte: write \x00 to \xff`, s)
	}
	return string([]byte{byte(n)}), nil
}

// Append appends the formatted record to dst. It fails only on malformed headers.
func (f Format) Append(dst []byte, tp client.TopicPartition, r *record.Record) ([]byte, error) {
	var err error
	for _, p := range f {
		switch p.token {
		case 's':
			dst = append(dst, r.Value...)
		case 'S':
			dst = strconv.AppendInt(dst, length(r.Value), 10)
		case 'R':
			dst = binary.BigEndian.AppendUint32(dst, uint32(length(r.Value)))
		case 'k':
			dst = append(dst, r.Key...)
		case 'K':
			dst = strconv.AppendInt(dst, length(r.Key), 10)
		case 'h':
			dst, err = appendHeaders(dst, r.Headers())
		case 't':
			dst = append(dst, tp.Topic...)
		case 'p':
			dst = strconv.AppendInt(dst, int64(tp.Partition), 10)
		case 'o':
			dst = strconv.AppendInt(dst, r.Offset, 10)
		case 'T':
			dst = strconv.AppendInt(dst, r.Timestamp, 10)
		default:
			dst = append(dst, p.text...)
		}
	}
	return dst, err
}

func length(b []byte) int64 {
	if b == nil {
		return -1
	}
	return int64(len(b))
}

func appendHeaders(dst []byte, h record.Headers) ([]byte, error) {
	for separator := ""; h.Next(); separator = "," {
		dst = append(append(dst, separator...), h.Key...)
		dst = append(append(dst, '='), h.Value...)
		if h.Value == nil {
			dst = append(dst, "NULL"...)
		}
	}
	return dst, h.Err()
}
