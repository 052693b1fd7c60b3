package committed

import (
	"encoding/hex"
	"fmt"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
)

// UID is a connectors.UID in an epoch record.
type UID connectors.UID

// MarshalText returns hexadecimal digits.
func (u UID) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, u[:]), nil }

// UnmarshalText reads what MarshalText writes.
func (u *UID) UnmarshalText(text []byte) error {
	if len(text) != hex.EncodedLen(len(u)) {
		return fmt.Errorf("%q is not a UID", text)
	}
	_, err := hex.Decode(u[:], text)
	return err
}

// UIDs returns the committed UIDs of sources and outboxes.
func (c *Epoch) UIDs() map[*dsl.Node]connectors.UID {
	uids := map[*dsl.Node]connectors.UID{}
	for _, f := range c.plan.Sources {
		if uid, ok := c.Positions.uids[c.Names.Of(f.Head)]; ok {
			uids[f.Head] = connectors.UID(uid)
		}
	}
	for _, n := range c.plan.Outboxes() {
		if box, ok := c.Sinks.Outboxes[c.Names.Of(n)]; ok && !c.mustCommit { // otherwise the outbox's UID may not be committed yet
			uids[n] = connectors.UID(box.UID)
		}
	}
	return uids
}

// AddUIDs gives a UID to each of these nodes that is a source and has no UID. Like its positions, a source's UID stays
// recorded after the source is removed.
func (o *Outcome) AddUIDs(nodes []*dsl.Node) {
	for _, n := range nodes {
		as := o.last.Names.Of(n)
		if _, has := o.positions.uids[as]; !has && n.Kind == dsl.Source {
			o.positions.uids = merged(o.positions.uids, map[string]UID{as: UID(connectors.NewUID())})
		}
	}
}
