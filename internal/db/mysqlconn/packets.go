package mysqlconn

import (
	"bytes"
	"cmp"
	"context"
	"database/sql/driver"
	"encoding/binary"
	"errors"
	"net"
	"os"
	"reflect"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/millrace/millrace/connectors"
)

// A packet travels in frames: a length of 3 bytes, a sequence number, and the data. A full frame is followed by another.
const (
	frameHeader = 4
	fullFrame   = 1<<24 - 1

	// MaxPacket is the highest max_allowed_packet of any server, with room for headers.
	MaxPacket  = 1<<30 + 1<<10
	maxColumns = 1<<16 - 1
	bufferSize = 128 << 10
)

// The first byte of a packet or a cell.
const (
	okMark    = 0x00
	nullMark  = 0xfb
	endMark   = 0xfe
	errorMark = 0xff
)

// socketOf returns the driver's socket, above TLS if there is any. The driver does not export it.
func socketOf(conn driver.Conn) (net.Conn, error) {
	if v := reflect.ValueOf(conn); v.Kind() == reflect.Pointer && v.Elem().Kind() == reflect.Struct {
		if field := v.Elem().FieldByName("netConn"); field.IsValid() && field.Type() == reflect.TypeFor[net.Conn]() {
			return *(*net.Conn)(field.Addr().UnsafePointer()), nil
		}
	}
	return nil, &connectors.SetupError{Problem: "this program was built with an unsuitable version of github.com/go-sql-driver/mysql",
		Fix: "build it with the version in Millrace's go.mod"}
}

// Packets is the answer to a command.
type Packets struct {
	socket net.Conn
	ended  func() error // the command's context's Err
	stop   func() bool  // stops watching that context

	buffer  []byte
	unread  []byte // within buffer
	joined  []byte // the full frames of an unfinished packet
	refused bool   // an error packet has ended the answer, so the connection is still in step
	silence time.Duration
}

func (p *Packets) send(ctx context.Context, command []byte) error {
	p.ended, p.refused = ctx.Err, false
	if ctx.Err() != nil {
		return classify(ctx.Err())
	}
	p.stop = context.AfterFunc(ctx, func() { _ = p.socket.Close() })
	for sequence, n := byte(0), fullFrame; n == fullFrame; sequence, command = sequence+1, command[n:] {
		n = min(len(command), fullFrame)
		if _, err := p.socket.Write(append([]byte{byte(n), byte(n >> 8), byte(n >> 16), sequence}, command[:n]...)); err != nil {
			return classify(cmp.Or(ctx.Err(), err))
		}
	}
	return nil
}

func (p *Packets) unwatch() {
	if p.stop != nil {
		p.stop()
	}
}

// Next returns a packet, which is not empty and is valid until the next call, or the server's error. If wait is
// positive and no byte arrives for that long, it returns nil, and can be called again.
func (p *Packets) Next(wait time.Duration) ([]byte, error) {
	for {
		size := frameHeader
		if len(p.unread) >= frameHeader {
			size += int(binary.LittleEndian.Uint32(p.unread) & fullFrame)
		}
		if len(p.unread) < size {
			if ok, err := p.fill(size, wait); !ok {
				return nil, err
			}
			continue
		}
		packet, full := p.unread[frameHeader:size:size], size == frameHeader+fullFrame
		p.unread = p.unread[size:]
		if len(p.joined)+len(packet) > MaxPacket {
			return nil, &connectors.SetupError{Problem: "the server has sent a row of more than 1 GiB", Fix: "store less in one row"}
		}
		if full || p.joined != nil {
			packet, p.joined = append(p.joined, packet...), nil
		}
		switch {
		case full:
			p.joined = packet
		case len(packet) == 0:
			return nil, errProtocol
		case packet[0] == errorMark:
			return nil, p.refusal(packet)
		default:
			return packet, nil
		}
	}
}

// Silence returns how long Next has waited since the last byte arrived.
func (p *Packets) Silence() time.Duration { return p.silence }

// fill reads once, with room for a frame of a size.
func (p *Packets) fill(size int, wait time.Duration) (ok bool, err error) {
	if len(p.buffer) < size {
		p.buffer = make([]byte, size+bufferSize)
	}
	if cap(p.unread) < len(p.buffer) {
		p.unread = p.buffer[:copy(p.buffer, p.unread)]
	}
	if wait > 0 {
		_ = p.socket.SetReadDeadline(time.Now().Add(wait)) // if that fails, so does Read
	}
	n, err := p.socket.Read(p.buffer[len(p.unread):])
	switch {
	case n > 0 || err == nil:
		p.unread, p.silence = p.buffer[:len(p.unread)+n], 0
		return true, nil
	case wait > 0 && errors.Is(err, os.ErrDeadlineExceeded):
		p.silence += wait
		return false, nil
	}
	return false, classify(cmp.Or(p.ended(), err))
}

func (p *Packets) refusal(packet []byte) error {
	if len(packet) < 3 {
		return errProtocol
	}
	err, text := &mysql.MySQLError{Number: binary.LittleEndian.Uint16(packet[1:])}, packet[3:]
	if rest, ok := bytes.CutPrefix(text, []byte("#")); ok {
		text = rest[copy(err.SQLState[:], rest):]
	}
	err.Message, p.refused = string(text), true
	return classify(err)
}

// readResult reads the number of columns, a packet for each column, and then one for each row.
func (p *Packets) readResult(each func([][]byte) error) error {
	packet, err := p.Next(0)
	if err != nil || packet[0] == okMark {
		return err
	}
	columns, size := PackedInt(packet)
	if size == 0 || columns > maxColumns {
		return errProtocol
	}
	row := make([][]byte, columns)
	for i := -len(row); err == nil; i++ {
		switch packet, err = p.Next(0); {
		case err != nil, i < 0:
		case packet[0] == endMark && i == 0 && len(packet) == 5: // a proxy without CLIENT_DEPRECATE_EOF also ends the columns
		case packet[0] == endMark && len(packet) < fullFrame:
			return nil
		case !splitRow(row, packet):
			return errProtocol
		default:
			err = each(row)
		}
	}
	return err
}

func splitRow(row [][]byte, packet []byte) bool {
	for i := range row {
		switch length, size := PackedInt(packet); {
		case size > 0 && length <= uint64(len(packet)-size):
			end := size + int(length)
			row[i], packet = packet[size:end:end], packet[end:]
		case len(packet) > 0 && packet[0] == nullMark:
			row[i], packet = nil, packet[1:]
		default:
			return false
		}
	}
	return len(packet) == 0
}

// PackedInt reads the protocol's length-encoded integer. size is 0 if b does not begin with one.
func PackedInt(b []byte) (n uint64, size int) {
	switch {
	case len(b) >= 1 && b[0] < nullMark:
		return uint64(b[0]), 1
	case len(b) >= 3 && b[0] == 0xfc:
		return uint64(binary.LittleEndian.Uint16(b[1:])), 3
	case len(b) >= 4 && b[0] == 0xfd:
		return uint64(binary.LittleEndian.Uint32(b) >> 8), 4
	case len(b) >= 9 && b[0] == 0xfe:
		return binary.LittleEndian.Uint64(b[1:]), 9
	}
	return 0, 0
}
