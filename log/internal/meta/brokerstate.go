package meta

import "fmt"

// BrokerChange sets the state of a registered broker; see Broker for the fields.
type BrokerChange struct {
	NodeID                                       int32
	Fenced, Draining, Impaired, Retiring, Skewed bool
	Tags                                         []Tag
}

// TypeBrokerChange identifies BrokerChange in the log.
const TypeBrokerChange RecordType = 28

func init() { registerRecord(func() Record { return new(BrokerChange) }) }

// Type implements Record.
func (*BrokerChange) Type() RecordType { return TypeBrokerChange }

func (r *BrokerChange) encode(e *encoder) {
	e.varint(int64(r.NodeID))
	e.bool(r.Fenced)
	e.bool(r.Draining)
	e.bool(r.Impaired)
	e.bool(r.Retiring)
	e.bool(r.Skewed)
	e.tags(r.Tags)
}

func (r *BrokerChange) decode(d *decoder) {
	r.NodeID = d.int32()
	r.Fenced, r.Draining, r.Impaired, r.Retiring, r.Skewed = d.bool(), d.bool(), d.bool(), d.bool(), d.bool()
	r.Tags = d.tags()
}

func (r *BrokerChange) apply(b *batch) error {
	old := b.Broker(r.NodeID)
	if old == nil {
		return fmt.Errorf("%w: change of unknown broker %d", ErrInvalidRecord, r.NodeID)
	}
	next := *old
	next.Fenced, next.Draining, next.Impaired, next.Retiring, next.Skewed = r.Fenced, r.Draining, r.Impaired, r.Retiring, r.Skewed
	b.brokers = b.brokers.set(r.NodeID, &next)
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
