package meta

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/log/internal/meta/field"
)

// producerIDBlock is how many producer ids a broker gets at a time, as in Kafka. A
// restart wastes the rest of a block, but 2^62 ids are plenty.
const producerIDBlock = 1000

// ProducerIDBlock allocates the producer ids in [Next-count, Next) to a broker. Only
// the start of the next block is stored.
type ProducerIDBlock struct {
	Next        int64
	NodeID      int32
	BrokerEpoch int64
	Tags        []field.Tag
}

// TypeProducerIDBlock identifies ProducerIDBlock in the log.
const TypeProducerIDBlock RecordType = 8

func init() { registerRecord(func() Record { return new(ProducerIDBlock) }) }

// Type implements Record.
func (*ProducerIDBlock) Type() RecordType { return TypeProducerIDBlock }

func (r *ProducerIDBlock) encode(e *field.Encoder) {
	e.Varint(r.Next)
	e.Varint(int64(r.NodeID))
	e.Varint(r.BrokerEpoch)
	e.Tags(r.Tags)
}

func (r *ProducerIDBlock) decode(d *field.Decoder) {
	r.Next = d.Varint()
	r.NodeID = d.Int32()
	r.BrokerEpoch = d.Varint()
	r.Tags = d.Tags()
}

func (r *ProducerIDBlock) apply(b *batch) error {
	if r.Next < b.NextProducerID() {
		return fmt.Errorf("%w: producer ids go back from %d to %d", ErrInvalidRecord, b.NextProducerID(), r.Next)
	}
	b.blocks = r
	return nil
}

func (req AllocateProducerIDs) decide(c *Controller) (any, []Record, error) {
	if err := c.checkBrokerEpoch(req.NodeID, req.BrokerEpoch); err != nil {
		return nil, nil, err
	}
	first := c.image.NextProducerID()
	if first > clusterapi.ImportedProducer-producerIDBlock {
		return nil, nil, Errorf(kerr.UnknownServerError, "producer ids are exhausted")
	}
	return ProducerIDs{First: first, Count: producerIDBlock},
		[]Record{&ProducerIDBlock{Next: first + producerIDBlock, NodeID: req.NodeID, BrokerEpoch: req.BrokerEpoch}}, nil
}
