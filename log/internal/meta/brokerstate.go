package meta

import (
	"fmt"

	"github.com/millrace/millrace/log/internal/meta/field"
)

// BrokerChange sets the state of a registered broker; see Broker for the fields.
type BrokerChange struct {
	NodeID                                       int32
	Fenced, Draining, Impaired, Retiring, Skewed bool
	Tags                                         []field.Tag
}

// TypeBrokerChange identifies BrokerChange in the log.
const TypeBrokerChange RecordType = 28

func init() { registerRecord(func() Record { return new(BrokerChange) }) }

// Type implements Record.
func (*BrokerChange) Type() RecordType { return TypeBrokerChange }

func (r *BrokerChange) encode(e *field.Encoder) {
	e.Varint(int64(r.NodeID))
	e.Bool(r.Fenced)
	e.Bool(r.Draining)
	e.Bool(r.Impaired)
	e.Bool(r.Retiring)
	e.Bool(r.Skewed)
	e.Tags(r.Tags)
}

func (r *BrokerChange) decode(d *field.Decoder) {
	r.NodeID = d.Int32()
	r.Fenced = d.Bool()
	r.Draining = d.Bool()
	r.Impaired = d.Bool()
	r.Retiring = d.Bool()
	r.Skewed = d.Bool()
	r.Tags = d.Tags()
}

func (r *BrokerChange) apply(b *batch) error {
	old := b.Broker(r.NodeID)
	if old == nil {
		return fmt.Errorf("%w: change of unknown broker %d", ErrInvalidRecord, r.NodeID)
	}
	next := *old
	next.Fenced = r.Fenced
	next.Draining = r.Draining
	next.Impaired = r.Impaired
	next.Retiring = r.Retiring
	next.Skewed = r.Skewed
	b.brokers = treeSet(b.brokers, r.NodeID, &next)
	return nil
}

// state returns a change that leaves the broker as it is.
func (r *Broker) state() *BrokerChange {
	return &BrokerChange{NodeID: r.NodeID, Fenced: r.Fenced, Draining: r.Draining, Impaired: r.Impaired, Retiring: r.Retiring, Skewed: r.Skewed}
}

// Eligible reports whether the broker may join an ISR. A nil broker, which was removed, may not.
func (r *Broker) Eligible() bool { return r.fitness() > impaired }

func (r *Broker) up() bool { return r.fitness() != unfit }

// fitness ranks brokers as leaders.
type fitness int

const (
	unfit fitness = iota // fenced or removed
	draining
	impaired
	skewed
	retiring
	fit
)

func (r *Broker) fitness() fitness {
	switch {
	case r == nil || r.Fenced:
		return unfit
	case r.Draining:
		return draining
	case r.Impaired:
		return impaired
	case r.Skewed:
		return skewed
	case r.Retiring:
		return retiring
	}
	return fit
}
