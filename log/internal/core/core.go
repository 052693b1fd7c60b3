// Package core defines and runs the log's protocol state machines ("cores"): replica,
// group, transaction and controller. A core is pure: it does no I/O, starts no goroutine,
// reads no clock and uses only injected randomness. It turns each input into duties, the
// side effects that its driver executes.
//
//	input --> Step(now, input, *Duties) --> ordered duties --> driver --> Done inputs
//
// There are two drivers: Driver, for real disks and sockets, and the deterministic
// simulator in log/internal/sim. Both use Runner to order duties. A core whose duties all
// complete immediately in memory, like a replica's, can also be stepped inline.
//
// Every core follows these rules:
//
//  1. now is monotonic and the only clock.
//  2. No output depends on map order.
//  3. No core calls another; what concerns two cores is a duty of one and an input
//     of the other.
//  4. A duty with After != 0 is executed only once that token is committed; the
//     driver reports the token with a Done.
//  5. A failed Append or lost leadership resets the core to its last committed
//     state and replays (the driver makes a new core and feeds it the log).
package core

import "time"

// Token identifies a core's Append or Propose. Tokens increase; 0 means none.
type Token uint64

// Core is one state machine. One goroutine at a time calls Step.
type Core interface {
	Step(now time.Duration, in Input, out *Duties)
}

// Input is an event for a core. Each core declares its own inputs besides Tick and Done,
// and panics on an unknown one.
type Input any

// Tick signals that time has passed. Drivers send one at Duties.WakeAt and may send more.
type Tick struct{}

// Done reports the outcome of an Append, Propose or Send.
type Done struct {
	Token Token
	// Err is nil if the duty committed. Otherwise the outcome is unknown.
	Err error
	// BaseOffset is the offset of an Append's first record.
	BaseOffset int64
}

// Duty is a side effect for the driver to execute, in order.
type Duty struct {
	// After holds the duty back until this token is committed; if that fails the
	// duty is dropped (a Reply is then answered with the failure).
	After Token
	// Do is one of Append, Propose, Send, Reply, Install or a core's own type.
	Do any
}

// Append adds records to the core's own log partition.
type Append struct {
	Token Token
	// Batch is one encoded record batch v2 without offsets.
	Batch []byte
}

// Propose adds records to the metadata log.
type Propose struct {
	Token   Token
	Records [][]byte
}

// Send delivers a message to another node or another core. If Token is not 0 the
// driver answers with a Done or with the peer's message as an input.
type Send struct {
	Token   Token
	Message any
}

// Reply answers the request that an input carried.
type Reply struct {
	ID       uint64
	Response any
}

// Install hands a new immutable state to readers outside the core.
type Install struct{ State any }

// Duties collects the side effects of a Step, in order. The zero value is ready to use.
type Duties struct {
	List []Duty
	// WakeAt is when the core next needs a Tick, on the clock of now; 0 means never.
	WakeAt time.Duration
}

// Add appends a duty that may be executed at once.
func (d *Duties) Add(do any) { d.List = append(d.List, Duty{Do: do}) }

// AddAfter appends a duty that waits for a token.
func (d *Duties) AddAfter(t Token, do any) { d.List = append(d.List, Duty{After: t, Do: do}) }

// Reset empties d for the next Step and keeps its memory.
func (d *Duties) Reset() { d.List, d.WakeAt = d.List[:0], 0 }
