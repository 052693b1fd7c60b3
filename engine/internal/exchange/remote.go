package exchange

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/millrace/millrace/engine/internal/stopwatch"
	"github.com/millrace/millrace/operators/columnar"
)

// In a distributed pipeline, a sender writes all rows to an Outlet instead of the inboxes, including the rows for its
// own shard. An epoch later, the shard that owns their keys hands the rows to its tasks. A message is:
//
//	hop       uvarint; see plan.Hops
//	kind (1)  RowsKind or CompleteKind
//	rows      the operator's input as a uvarint, and what Encoder.Append writes. The input after
//	          the last has the operator's partials; see Combiners
//	complete  the reading as a uvarint, and a byte that is 1 for KeepsMissing

// Outlet is one chain's end of a hop in a distributed pipeline. It encodes rows as messages to other shards.
type Outlet struct {
	// Front and Truncation are set at each barrier of the chain. The shard reads them to build its own Barrier.
	Front      Front
	Truncation *Truncation

	hop, shards int
	send        func(shard int, message []byte) error

	encoder    Encoder
	message    []byte
	selected   []int32
	truncation *Truncation // requested since the last barrier, or nil
}

// NewOutlet returns an outlet to that many shards. send must not retain the message.
func NewOutlet(hop, shards int, send func(shard int, message []byte) error) *Outlet {
	return &Outlet{hop: hop, shards: shards, send: send}
}

// NewRemoteSender is like NewSender for a sender that writes to an Outlet. placement maps each state partition to its
// shard.
func (x *Exchange) NewRemoteSender(out *Outlet, placement []int32, clock *stopwatch.Task, late LateFunc) *Sender {
	s := x.newSender(placement, out.shards, clock, late)
	s.outlet = out
	return s
}

func (o *Outlet) begin(kind Kind, number uint64) []byte {
	return binary.AppendUvarint(append(binary.AppendUvarint(o.message[:0], uint64(o.hop)), byte(kind)), number)
}

func (o *Outlet) rows(shard, input int, b *columnar.Batch, rows []int32, what Carry) error {
	o.message = o.encoder.Append(o.begin(RowsKind, uint64(input)), b, rows, what)
	return o.send(shard, o.message)
}

// Push sends the rows of a sink to shard 0.
func (o *Outlet) Push(b *columnar.Batch) error {
	o.selected = slices.AppendSeq(o.selected[:0], b.Selected())
	return o.rows(0, 0, b, o.selected, Carry{Positions: true})
}

// sendToShards writes the rows of b to the outlet, for the shards to which s.rows assigns them.
func (in *Input) sendToShards(b *columnar.Batch) error {
	s := in.s
	for shard, rows := range s.rows {
		if len(rows) == 0 {
			continue
		}
		if err := s.outlet.rows(shard, in.index, b, rows, in.carried(b)); err != nil {
			return err
		}
	}
	return nil
}

// broadcast implements Sender.Broadcast for an outlet. Only a CompleteKind message is sent, since it must keep its place
// among the rows. The watermark and a truncation travel in the shard's Barrier.
func (o *Outlet) broadcast(m Message, watermark int64) error {
	switch m.Kind {
	case BarrierKind:
		o.Front = Front{watermark, m.Loaded}
		o.Truncation = o.truncation
		o.truncation = nil
	case TruncateKind:
		o.truncation = m.Truncation
	case CompleteKind:
		o.message = append(o.begin(CompleteKind, uint64(m.Reading)), 0)
		if m.KeepsMissing {
			o.message[len(o.message)-1] = 1
		}
		for shard := range o.shards {
			if err := o.send(shard, o.message); err != nil {
				return err
			}
		}
	}
	return nil
}

// Arrival is a message from an Outlet.
type Arrival struct {
	Hop    int
	kind   Kind
	number uint64
	rest   []byte
}

var errMessage = errors.New("a message does not fit this pipeline")

// ReadArrival decodes the header of a message, for a pipeline with the given number of hops. The result shares memory
// with the message.
func ReadArrival(message []byte, hops int) (Arrival, error) {
	hop, n := binary.Uvarint(message)
	if n <= 0 || n == len(message) || hop >= uint64(hops) {
		return Arrival{}, errMessage
	}
	number, m := binary.Uvarint(message[n+1:])
	if m <= 0 {
		return Arrival{}, errMessage
	}
	return Arrival{int(hop), Kind(message[n]), number, message[n+1+m:]}, nil
}

// Count returns how many rows a message of an Outlet has. A CompleteKind message counts as one row.
func Count(message []byte) int64 {
	a, _ := ReadArrival(message, math.MaxInt)
	if a.kind == CompleteKind {
		return 1
	}
	rows, _ := binary.Uvarint(a.rest)
	return int64(rows)
}

// Rows decodes what Outlet.Push has sent.
func (a Arrival) Rows(d *Decoder) (*columnar.Batch, error) {
	if a.kind != RowsKind {
		return nil, errMessage
	}
	return d.Decode(a.rest)
}

// Refit makes Receive decode the input's rows with the schema sent, which another version of the pipeline has used, and
// then pass them through convert.
func (in *Input) Refit(sent *columnar.Schema, convert func(*columnar.Batch) (*columnar.Batch, error)) {
	in.decoder, in.refit = NewDecoder(sent), convert
}

// Receive hands a message to this shard's tasks, on behalf of the remote sender that wrote it in the given epoch. id
// distinguishes the message from the epoch's other messages, and is not 0.
func (s *Sender) Receive(a Arrival, epoch uint64, id int64) error {
	if a.kind == CompleteKind && len(a.rest) == 1 {
		return s.Broadcast(Message{Kind: CompleteKind, Reading: readingID(epoch, int64(a.number)), KeepsMissing: a.rest[0] == 1})
	}
	if a.number >= uint64(len(s.inputs)) {
		return errMessage
	}
	in := &s.inputs[a.number]
	if in.decoder == nil {
		in.decoder = NewDecoder(in.schema)
	}
	b, err := a.Rows(in.decoder)
	if err == nil && in.refit != nil {
		b, err = in.refit(b)
	}
	if err != nil {
		return err
	}
	for c, carried := range in.carry {
		if carried && b.Cols[c] == nil {
			return errMessage
		}
	}
	if b.Pos != nil && b.Pos.Reading != 0 {
		b.Pos.Reading = readingID(epoch, b.Pos.Reading)
	}
	in.encodeKeys(b)
	for _, partition := range s.keys.Partition[:b.Rows] {
		if s.owner[partition] < 0 {
			return fmt.Errorf("%w: it has a row of state partition %d, which another shard owns", errMessage, partition)
		}
	}
	s.groupByDestination(b)
	return in.sendToTasks(b, id)
}

// readingID makes the number of a reading (a full snapshot of a table source) unique by adding the epoch. A source
// counts its readings from 1 after a restart, but the tasks of other shards may still have staged an earlier reading
// that was never completed.
func readingID(epoch uint64, reading int64) int64 { return int64(epoch<<24) + reading }
