package file

import (
	"encoding/binary"
	"fmt"
)

// position is where the next row of a split begins.
//
//	version  offset  line  skip  cut  digest  file      past
//	1 byte   8       8     8     8    16      48 bytes  48 bytes each
//
// Numbers are big endian. A digest is length, sum and ending; only version 6 has it, and version 2 is the same without one.
// An identity is read, inode, birthTime, mtime, head and tail.
// Release ce40516 wrote 16 bytes, offset and line. Only the file can supply the rest, so its next reader does (ADR 63).
//
// Version 3 covers all files of a tableSource; a stream source treats it as the start. Versions 4 and 8 are
// a history followed by a position, version 5 is a summary, and versions 7 and 9 are a split's number followed by any of the others.
type position struct {
	offset int64 // in the file's content
	line   int64 // newlines before the position
	skip   int64 // decoded bytes after offset, if the text is transcoded
	cut    int64 // length of the unterminated row already read here, or 0

	file   identity // identifies the file
	digest digest
	// past lists the split's finished files that still match the pattern under their new names.
	past []identity

	byName bool // the file is whichever has the split's name: only file.read is set in the identity
}

const (
	positionVersion = 2
	tableVersion    = 3
	digestVersion   = 6
	digestBytes     = 16
	positionFixed   = 1 + 4*8
	identityBytes   = 6 * 8
)

// isStart reports whether no text precedes the position.
func (p position) isStart() bool { return p.offset+p.skip+p.cut == 0 }

// isEnd reports whether the file had no more text. A reader that stops earlier has read ahead of its position.
func (p position) isEnd() bool { return p.cut > 0 || p.offset == p.file.read }

// lines returns how many lines of its file were read at the position.
func (p position) lines() int64 {
	if p.cut > 0 || p.line == 0 && !p.isStart() {
		return p.line + 1
	}
	return p.line
}

func (p position) bytes() []byte {
	return p.append(make([]byte, 0, positionFixed+digestBytes+identityBytes*(1+len(p.past))))
}

func (p position) append(b []byte) []byte {
	version := len(b)
	b = append(b, positionVersion)
	for _, v := range []int64{p.offset, p.line, p.skip, p.cut} {
		b = binary.BigEndian.AppendUint64(b, uint64(v))
	}
	if d := p.digest; d.length > 0 {
		b[version] = digestVersion
		b = binary.BigEndian.AppendUint64(b, uint64(d.length))
		b = binary.BigEndian.AppendUint64(b, uint64(d.sum)<<32|uint64(d.ending))
	}
	b = p.file.append(b)
	for _, id := range p.past {
		b = id.append(b)
	}
	return b
}

func (id identity) append(b []byte) []byte {
	for _, v := range []uint64{uint64(id.read), id.inode, uint64(id.birthTime), uint64(id.mtime), id.head, id.tail} {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	return b
}

func parsePosition(b []byte) (position, error) {
	rest, hasDigest := len(b)-positionFixed, len(b) > 0 && b[0] == digestVersion
	if hasDigest {
		rest -= digestBytes
	}
	switch {
	case len(b) == 0 || b[0] == tableVersion && len(b) == tablePositionBytes:
		return position{}, nil
	case len(b) == 16:
		offset := int64(next(&b))
		return position{offset: offset, file: identity{read: offset}, line: int64(next(&b)), byName: true}, nil
	case rest < identityBytes || rest%identityBytes != 0 || b[0] != positionVersion && !hasDigest:
		return position{}, fmt.Errorf("position %x is not a file position; was it written by a newer version?", b)
	}
	b = b[1:]
	p := position{offset: int64(next(&b)), line: int64(next(&b)), skip: int64(next(&b)), cut: int64(next(&b))}
	if hasDigest {
		length, sums := next(&b), next(&b)
		p.digest = digest{int64(length), uint32(sums >> 32), uint32(sums)}
	}
	p.file = parseIdentity(&b)
	for len(b) > 0 {
		p.past = append(p.past, parseIdentity(&b))
	}
	return p, nil
}

func parseIdentity(b *[]byte) identity {
	return identity{read: int64(next(b)), inode: next(b), birthTime: int64(next(b)), mtime: int64(next(b)), head: next(b), tail: next(b)}
}

// next consumes a uint64 from b.
func next(b *[]byte) uint64 {
	v := binary.BigEndian.Uint64(*b)
	*b = (*b)[8:]
	return v
}
