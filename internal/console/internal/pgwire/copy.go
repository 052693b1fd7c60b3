package pgwire

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"regexp"
	"slices"
	"unicode/utf8"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/millrace/millrace/internal/sql/syntax"
)

// The binary format of COPY has a signature, flags and the length of an extension; then the body of a DataRow for each row; then -1.
const (
	copyHeader  = "PGCOPY\n\xff\r\n\x00" + "\x00\x00\x00\x00" + "\x00\x00\x00\x00"
	copyTrailer = "\xff\xff"
)

// binaryCopy matches the only COPY that is supported. Its groups are the text before the query, and the query.
var binaryCopy = regexp.MustCompile(`(?is)^(\s*copy\s*\()(.*)\)\s*to\s+stdout\s*(?:with\s*)?(?:binary|\(\s*format\s+(?:binary|'binary')\s*\))\s*$`)

// copiedQuery returns the query of a binary COPY to the client, or nil for any other statement.
func copiedQuery(c syntax.Command) *statement {
	if len(c.Words) == 0 || c.Words[0].Key != "copy" {
		return nil
	}
	m := binaryCopy.FindStringSubmatch(c.Text)
	if m == nil {
		return nil
	}
	return &statement{text: m[2], at: c.At + utf8.RuneCountInString(m[1]), mayWrite: c.MayWrite, copies: true}
}

// copyOut runs a binary COPY. As in PostgreSQL, the header shares a message with what follows it, on which clients rely.
func (s *session) copyOut(ctx context.Context, p *portal) error {
	p.query.Binary = []bool{true}
	if err := s.open(ctx, p); err != nil {
		return err
	}
	defer s.closeRows(p)
	_ = s.SetWriteDeadline(p.expires)
	s.send(&pgproto3.CopyOutResponse{OverallFormat: pgproto3.BinaryFormat, ColumnFormatCodes: slices.Repeat([]uint16{pgproto3.BinaryFormat}, len(p.columns))})
	header, sent := copyHeader, 0
	for ; p.rows != nil; sent++ {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		start, err := p.reader.Peek(5)
		if err == io.EOF && len(start) == 0 {
			break
		}
		if err != nil {
			return err
		}
		length := int(binary.BigEndian.Uint32(start[1:]))
		_, _ = p.reader.Discard(len(start)) // it has them
		message := binary.BigEndian.AppendUint32(append(s.out.AvailableBuffer(), 'd'), uint32(length+len(header)))
		_, _ = s.out.Write(append(message, header...)) // the error stays
		header = ""
		if err := copyBytes(s.out, p.reader, length-4); err != nil {
			return err
		}
	}
	s.send(&pgproto3.CopyData{Data: []byte(header + copyTrailer)})
	s.send(&pgproto3.CopyDone{})
	s.send(&pgproto3.CommandComplete{CommandTag: fmt.Append(nil, "COPY ", sent)})
	return nil
}
