// Package binlog reads the binary log of MySQL and MariaDB, and hides their differences.
//
// Inspect describes a server, Snapshot begins a transaction at a known set of GTIDs, and Dump streams what follows
// a set. The package keeps no history of schemas: with binlog_row_metadata = FULL, rows come with their columns.
// It never skips what it does not understand; see ErrUnreadable.
package binlog

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/db/mysqlconn"
)

const (
	comBinlogDump     = 0x12
	comBinlogDumpGTID = 0x1e
	firstOffset       = 4 // after a file's magic number

	heartbeat  = time.Second
	maxSilence = time.Minute // a server sends no heartbeat while it searches a file for our position
)

// ErrGap means that the server cannot send all that follows a set.
var ErrGap = errors.New("the server's binlog does not continue what the source has read")

// gapMessage finds the gaps among the many errors that share codeBinlog.
var gapMessage = regexp.MustCompile(`purged|more GTIDs than|not in the master's binlog|missing the GTID|anonymous transaction`)

// Stream is a server's binlog.
type Stream struct {
	packets *mysqlconn.Packets
	decoder *Decoder
}

// Dump asks for the transactions that are not in a set, and waits for the first answer. The stream lasts until ctx
// ends or the caller closes conn, which serves nothing else from now on.
func Dump(ctx context.Context, conn *mysqlconn.Conn, from Set) (*Stream, error) {
	if err := prepareDump(ctx, conn, from); err != nil {
		return nil, err
	}
	dialect, err := LoadDialect(ctx, conn)
	if err != nil {
		return nil, err
	}
	s := &Stream{decoder: NewDecoder(dialect)}
	if s.packets, err = conn.Command(ctx, dumpCommand(conn.MariaDB, from)); err == nil {
		_, err = s.receive(maxSilence)
	}
	if code := mysqlconn.Code(err); code == codeDenied || code == codeLoginDenied {
		err = denied(conn, err, "read the binlog", "REPLICATION SLAVE ON *.*")
	}
	if err != nil {
		return nil, err
	}
	return s, nil
}

func prepareDump(ctx context.Context, conn *mysqlconn.Conn, from Set) error {
	ctx, cancel := context.WithTimeout(ctx, maxSilence)
	defer cancel()
	// The checksum NONE applies only to the event that precedes the first file's description.
	settings := fmt.Sprintf("%s, @master_binlog_checksum = 'NONE', @source_binlog_checksum = 'NONE', @master_heartbeat_period = %d, @source_heartbeat_period = %[2]d",
		slowReader, heartbeat.Nanoseconds())
	if conn.MariaDB { // unless it is strict, it continues after a GTID that it lacks
		settings += ", @mariadb_slave_capability = 4, @slave_gtid_strict_mode = 1, @slave_connect_state = " + mysqlconn.Literal(from.String())
	}
	return conn.Run(ctx, settings)
}

// dumpCommand takes a random server ID, since a reader evicts another with the same one.
func dumpCommand(mariaDB bool, from Set) []byte {
	const flags, fileNameLength = 0, 0
	le, id := binary.LittleEndian, rand.Uint32()|1<<31
	if mariaDB {
		return le.AppendUint32(le.AppendUint16(le.AppendUint32([]byte{comBinlogDump}, firstOffset), flags), id)
	}
	b, set := le.AppendUint32(le.AppendUint16([]byte{comBinlogDumpGTID}, flags), id), from.encode()
	b = le.AppendUint64(le.AppendUint32(b, fileNameLength), firstOffset)
	return append(le.AppendUint32(b, uint32(len(set))), set...)
}

// Next returns an event, which is valid until the next call. It returns nil after a wait in which nothing came, or
// earlier at a heartbeat. After ErrUnreadable it can be called again; any other error ends the stream.
func (s *Stream) Next(wait time.Duration) (*Event, error) {
	for {
		if e, err := s.decoder.Next(); e != nil || err != nil {
			return e, err
		}
		if fed, err := s.receive(max(wait, time.Millisecond)); !fed {
			return nil, err
		}
	}
}

// Place returns how far the stream has read.
func (s *Stream) Place() Place { return s.decoder.place }

func (s *Stream) receive(wait time.Duration) (fed bool, err error) {
	packet, err := s.packets.Next(wait)
	switch {
	case err != nil:
		return false, classifyDump(err)
	case packet == nil && s.packets.Silence() >= maxSilence:
		return false, connectors.Transient(fmt.Errorf("the server has sent no heartbeat for %v", maxSilence))
	case packet == nil:
		return false, nil
	case packet[0] != 0:
		return false, connectors.Transient(errors.New("the server has ended the binlog's stream"))
	}
	s.decoder.Feed(packet[1:])
	return !isHeartbeat(packet[1:]), nil
}

func classifyDump(err error) error {
	switch code, text := mysqlconn.Code(err), mysqlconn.Message(err); {
	case code == codeBinlog && gapMessage.MatchString(text):
		return fmt.Errorf("%w: %s", ErrGap, text)
	case code == 0, code == codeDenied, code == codeLoginDenied:
		return err
	default:
		return connectors.Transient(fmt.Errorf("the server cannot send its binlog: %s (error %d)", text, code))
	}
}
