package committed

import (
	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
)

// A verdict records that a node is stale or broken; see verdicts.go. The verdict on a source or sink has a record
// of its own, because it must commit when no epoch can: while the present pipeline file is refused, or while other shards
// are missing. The verdict on an operator that has stopped a run is stored in the same way.

const verdictKind = "stale"

func (vr *VerdictRecords) key(n *dsl.Node) string {
	return verdictKind + "/" + n.Kind.String() + "/" + vr.names.Of(n)
}

func operatorVerdictKey(as string) string {
	return verdictKind + "/" + dsl.Operator.String() + "/" + as
}

// at returns the verdict under a key as the next epoch records it.
func (vr *VerdictRecords) at(key string) Verdict {
	if v, changed := vr.changed[key]; changed {
		return v
	}
	return vr.committed[key]
}

func (vr *VerdictRecords) set(key string, v Verdict) {
	if v != vr.at(key) {
		vr.changed = merged(vr.changed, map[string]Verdict{key: v})
	}
}

// Outside returns the verdict on a source or sink as the next epoch records it.
func (vr *VerdictRecords) Outside(n *dsl.Node) connectors.Verdict {
	v := vr.at(vr.key(n))
	return connectors.Verdict{Reason: v.Reason, Broken: v.Broken, Shared: v.Shared}
}

// SetOutside makes the next epoch record a verdict on a source or sink. The zero verdict clears it.
func (vr *VerdictRecords) SetOutside(n *dsl.Node, v connectors.Verdict) {
	if v != vr.Outside(n) {
		vr.set(vr.key(n), vr.recordOf(v))
	}
}

// HasNew reports whether a call of SetOutside waits for its commit.
func (vr *VerdictRecords) HasNew() bool { return len(vr.changed) > 0 }

// WriteOutside adds a verdict on a source or sink to a transaction that commits no epoch. If that transaction
// fails, the Epoch must be loaded again.
func (vr *VerdictRecords) WriteOutside(w Writer, n *dsl.Node, v connectors.Verdict) error {
	vr.committed[vr.key(n)] = vr.recordOf(v)
	return writeTo(w, splitsPartition(vr.plan), vr.key(n), vr.recordOf(v))
}

func (vr *VerdictRecords) recordOf(v connectors.Verdict) Verdict {
	return Verdict{Reason: vr.plan.Graph.Hide(v.Reason), Broken: v.Broken, Shared: v.Shared}
}

func (o *Outcome) addVerdicts() error {
	o.verdicts = o.last.Verdicts.changed
	for key, v := range o.verdicts {
		if err := o.last.write(o.w, key, v); err != nil {
			return err
		}
	}
	return nil
}

func (vr *VerdictRecords) advance(written map[string]Verdict) {
	if len(written) > 0 {
		vr.committed, vr.changed = merged(vr.committed, written), nil
	}
}
