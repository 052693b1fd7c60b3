package postgres

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/pg"
)

const (
	wireBuffer = 256 << 10
	maxMessage = 1<<30 + 1<<10 // the server's own limit, and a header
)

var errStreamEnded = connectors.Transient(errors.New("the server has ended the replication stream"))

// wire is a connection in replication's copy mode. It replaces pgconn there, which cannot write during a read.
type wire struct {
	conn   net.Conn
	buffer []byte
	unread []byte // a part of buffer
}

func (w *wire) sendQuery(sql string) error {
	data, err := (&pgproto3.Query{String: sql}).Encode(nil)
	if err == nil {
		_, err = w.conn.Write(data)
	}
	return pg.Classify(err)
}

// sendStatus confirms an LSN, or with 0 none, and asks for a keepalive. It may be called during next.
func (w *wire) sendStatus(confirmed lsn) error {
	data := append(binary.BigEndian.AppendUint32([]byte{'d'}, 4+1+4*8+1), 'r')
	for range 3 { // written, flushed, applied
		data = binary.BigEndian.AppendUint64(data, uint64(confirmed))
	}
	data = binary.BigEndian.AppendUint64(data, uint64(time.Now().UnixMicro()-serverEpoch))
	_, err := w.conn.Write(append(data, 1))
	return pg.Classify(err)
}

// next returns the body of the next CopyData message, valid until the next call. It returns nil if none has
// arrived within wait.
func (w *wire) next(wait time.Duration) ([]byte, error) {
	for {
		kind, body, err := w.frame(wait)
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			return nil, nil
		case errors.Is(err, errMalformed):
			return nil, err
		case err != nil:
			return nil, pg.Classify(err)
		case kind == 'd':
			return body, nil
		case kind == 'c' || kind == 'C': // CopyDone, CommandComplete
			return nil, errStreamEnded
		case kind == 'E':
			var response pgproto3.ErrorResponse
			if response.Decode(body) != nil {
				return nil, errMalformed
			}
			return nil, pg.Classify(pgconn.ErrorResponseToPgError(&response))
		}
	}
}

// frame returns the next message of the protocol: a byte, a length that includes itself, and a body.
func (w *wire) frame(wait time.Duration) (kind byte, body []byte, err error) {
	for ; err == nil; err = w.fill(wait) {
		if len(w.unread) < 5 {
			continue
		}
		size := binary.BigEndian.Uint32(w.unread[1:])
		if size < 4 || size > maxMessage {
			return 0, nil, fmt.Errorf("%w of %d bytes", errMalformed, size)
		}
		if end := 1 + int(size); end <= len(w.unread) {
			kind = w.unread[0]
			body = w.unread[5:end]
			w.unread = w.unread[end:]
			return kind, body, nil
		}
	}
	return 0, nil, err
}

// fill reads once. The buffer grows only with what has arrived, and shrinks after a huge message.
func (w *wire) fill(wait time.Duration) error {
	if n := len(w.unread); n == cap(w.unread) || n == 0 {
		if size := max(wireBuffer, 2*n); size > len(w.buffer) || 4*size < len(w.buffer) {
			w.buffer = make([]byte, size)
		}
		w.unread = w.buffer[:copy(w.buffer, w.unread)]
	}
	if err := w.conn.SetReadDeadline(time.Now().Add(wait)); err != nil {
		return err
	}
	n, err := w.conn.Read(w.unread[len(w.unread):cap(w.unread)])
	w.unread = w.unread[:len(w.unread)+n]
	if n > 0 {
		return nil
	}
	return err
}
