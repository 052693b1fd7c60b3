package postgres

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/millrace/millrace/connectors/internal/capture"
)

// The kinds of message in version 1 of pgoutput's protocol, and the two that the replication protocol wraps
// them in. PostgreSQL's manual has their layouts, under "Logical Replication Message Formats".
const (
	kindData      = 'w'
	kindKeepalive = 'k'

	kindBegin    = 'B'
	kindCommit   = 'C'
	kindRelation = 'R'
	kindInsert   = 'I'
	kindUpdate   = 'U'
	kindDelete   = 'D'
	kindTruncate = 'T'
	kindOrigin   = 'O'
	kindType     = 'Y'
)

// serverEpoch is 2000-01-01 in Unix microseconds.
const serverEpoch = 946_684_800_000_000

var errMalformed = errors.New("the server sent a malformed replication message")

// message is one message of the stream. Its values refer to the bytes that it was parsed from.
type message struct {
	kind byte
	lsn  lsn    // begin: of the commit; commit: its end; keepalive: how far the server has read
	time int64  // begin: of the commit, in Unix microseconds
	xid  uint32 // begin

	table    uint32
	tables   []uint32         // truncate
	columns  []relationColumn // relation
	old, new []capture.Value  // either may be empty
	wholeOld bool             // old has more than the replica identity
}

type relationColumn struct {
	name     string
	identity bool // it is part of the replica identity
	typ      uint32
	modifier int32
}

// parse reads the body of a CopyData message, and reuses the memory of m. What it allocates is bounded by the
// length of data.
func (m *message) parse(data []byte) error {
	in := input{rest: data}
	switch m.kind = in.byte(); m.kind {
	case kindKeepalive:
		m.lsn = lsn(in.uint64())
		in.take(8 + 1) // the time, and a wish for a status, which is sent often anyway
	case kindData:
		in.take(3 * 8) // two LSNs and the time of sending
		m.parseData(&in)
	default:
		in.fail()
	}
	if in.failed || len(in.rest) > 0 {
		return fmt.Errorf("%w of kind %q", errMalformed, m.kind)
	}
	return nil
}

func (m *message) parseData(in *input) {
	switch m.kind = in.byte(); m.kind {
	case kindBegin:
		m.lsn, m.time = lsn(in.uint64()), int64(in.uint64())+serverEpoch
		m.xid = in.uint32()
	case kindCommit:
		in.take(1 + 8) // flags and the LSN that begin had
		m.lsn = lsn(in.uint64())
		in.take(8)
	case kindRelation:
		m.parseRelation(in)
	case kindInsert, kindUpdate, kindDelete:
		m.parseChange(in)
	case kindTruncate:
		n := in.uint32()
		in.take(1) // options
		for m.tables = m.tables[:0]; n > 0 && !in.failed; n-- {
			m.tables = append(m.tables, in.uint32())
		}
	case kindOrigin, kindType:
		in.rest = nil
	default:
		in.fail()
	}
}

func (m *message) parseRelation(in *input) {
	m.table, m.columns = in.uint32(), m.columns[:0]
	in.string() // the schema
	in.string() // the name
	in.take(1)  // the kind of replica identity
	for n := in.uint16(); n > 0 && !in.failed; n-- {
		m.columns = append(m.columns, relationColumn{identity: in.byte()&1 != 0, name: string(in.string()), typ: in.uint32(), modifier: int32(in.uint32())})
	}
}

func (m *message) parseChange(in *input) {
	m.table = in.uint32()
	m.old = m.old[:0]
	m.new = m.new[:0]
	tag := in.byte()
	m.wholeOld = tag == 'O'
	if m.kind != kindInsert && (tag == 'K' || tag == 'O') {
		m.old = in.tuple(m.old)
		if m.kind == kindDelete {
			return
		}
		tag = in.byte()
	}
	if tag != 'N' || m.kind == kindDelete {
		in.fail()
	}
	m.new = in.tuple(m.new)
}

// input reads big-endian fields. After its end it has failed, and returns zeros.
type input struct {
	rest   []byte
	failed bool
}

var zeros [8]byte

func (in *input) fail() { in.rest, in.failed = nil, true }

func (in *input) take(n uint32) []byte {
	if uint64(n) > uint64(len(in.rest)) {
		in.fail()
		return zeros[:]
	}
	taken := in.rest[:n]
	in.rest = in.rest[n:]
	return taken
}

func (in *input) byte() byte     { return in.take(1)[0] }
func (in *input) uint16() uint16 { return binary.BigEndian.Uint16(in.take(2)) }
func (in *input) uint32() uint32 { return binary.BigEndian.Uint32(in.take(4)) }
func (in *input) uint64() uint64 { return binary.BigEndian.Uint64(in.take(8)) }

func (in *input) string() []byte {
	text, rest, ended := bytes.Cut(in.rest, zeros[:1])
	in.rest = rest
	if !ended {
		in.fail()
	}
	return text
}

// tuple appends a row's values.
func (in *input) tuple(values []capture.Value) []capture.Value {
	for n := in.uint16(); n > 0 && !in.failed; n-- {
		switch p := capture.Presence(in.byte()); p {
		case capture.Present:
			values = append(values, capture.Value{Presence: p, Text: in.take(in.uint32())})
		case capture.Null, capture.Unchanged:
			values = append(values, capture.Value{Presence: p})
		default:
			in.fail()
		}
	}
	return values
}
