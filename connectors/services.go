package connectors

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"time"

	"github.com/google/uuid"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/contract/connectorenv"
)

// This file declares the services that a connector finds in its Env; see Service.

// UID tells a node of a pipeline from every other, also from one of the same name after a fresh
// start. It is a UUID of version 7.
type UID [16]byte

// NewUID returns a random UID of the current time.
func NewUID() UID { return UID(uuid.Must(uuid.NewV7())) }

// String returns 32 hexadecimal digits.
func (u UID) String() string { return hex.EncodeToString(u[:]) }

// Time returns when the UID was created, to the millisecond.
func (u UID) Time() time.Time { return time.UnixMilli(int64(binary.BigEndian.Uint64(u[:]) >> 16)) }

// Ownership tells a connector that its worker is the pipeline's active one. Its methods wait for a
// commit, so call them from Deliver or from a goroutine of the connector, never where an epoch's end
// would wait for them, as in Splits, Open, Read or Write.
//
// On a standby they wait until it takes over. They fail with ErrTransient if the worker loses the pipeline
// meanwhile. A source that has called either is then closed, and created again.
type Ownership interface {
	// UID returns the node's UID, once it is committed.
	UID(ctx context.Context) (UID, error)
	// Confirm waits for a commit that begins after the call. It fails if another worker has taken over.
	// Call it before ending another session on a remote system.
	Confirm(ctx context.Context) error
}

// Health takes what users should see of a connector, in metrics, the console and the terminal. Its
// methods may be called from any goroutine.
type Health interface {
	// Outage reports why the remote system is unavailable, or with nil that it is back.
	Outage(err error)
	// Backlog reports the bytes that wait: in an outbox or intake, or kept for a source by its server.
	Backlog(bytes int64)
	// Snapshot reports how many of about total rows a snapshot has read. A total of 0 ends it.
	Snapshot(rows, total int64)
}

// Health returns the node's Health, or one that ignores everything.
func (e Env) Health() Health {
	if h, ok := Service[Health](e); ok {
		return h
	}
	return noHealth{}
}

type noHealth struct{}

func (noHealth) Outage(error)          {}
func (noHealth) Backlog(int64)         {}
func (noHealth) Snapshot(int64, int64) {}

// BatchRows returns the most rows for a Read of one of several splits: usual, unless the pipeline needs short epochs.
func (e Env) BatchRows(usual, splits int) int {
	const fewest = 16
	if rows, _ := Service[connectorenv.RowsInFlight](e); rows > 0 {
		return min(usual, max(int(rows)/max(splits, 1), fewest))
	}
	return usual
}

// TemporaryLog is present if the log ends with the run. A connector should then leave nothing behind
// on a remote system.
type TemporaryLog struct{}

// Codec returns the environment of the decoders and encoders of a topic, which may be "".
func (e Env) Codec(topic string) codec.Env {
	registry, _ := Service[codec.Registry](e)
	return codec.Env{Topic: topic, Dir: e.Dir, Logger: e.Logger, Registry: registry}
}
