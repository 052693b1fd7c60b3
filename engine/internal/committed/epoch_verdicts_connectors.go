package committed

import (
	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
)

// A verdict records that a node is stale or broken; see epoch_verdicts.go. The verdict on a source or sink has a record
// of its own, because it must commit when no epoch can: while the present pipeline file is refused, or while other shards
// are missing. The verdict on an operator that has stopped a run is stored in the same way.

const verdictKind = "stale"

func (c *Epoch) verdictKey(n *dsl.Node) string {
	return verdictKind + "/" + n.Kind.String() + "/" + c.StableName(n)
}

func operatorVerdictKey(as string) string {
	return verdictKind + "/" + dsl.Operator.String() + "/" + as
}

// verdict returns the verdict under a key as the next epoch records it.
func (c *Epoch) verdict(key string) Verdict {
	if v, changed := c.newVerdicts[key]; changed {
		return v
	}
	return c.verdicts[key]
}

func (c *Epoch) setVerdict(key string, v Verdict) {
	if v != c.verdict(key) {
		c.newVerdicts = merged(c.newVerdicts, map[string]Verdict{key: v})
	}
}

// OutsideVerdict returns the verdict on a source or sink as the next epoch records it.
func (c *Epoch) OutsideVerdict(n *dsl.Node) connectors.Verdict {
	v := c.verdict(c.verdictKey(n))
	return connectors.Verdict{Reason: v.Reason, Broken: v.Broken, Shared: v.Shared}
}

// SetOutsideVerdict makes the next epoch record a verdict on a source or sink. The zero verdict clears it.
func (c *Epoch) SetOutsideVerdict(n *dsl.Node, v connectors.Verdict) {
	if v != c.OutsideVerdict(n) {
		c.setVerdict(c.verdictKey(n), c.recordOf(v))
	}
}

// HasNewVerdicts reports whether a call of SetOutsideVerdict waits for its commit.
func (c *Epoch) HasNewVerdicts() bool { return len(c.newVerdicts) > 0 }

// WriteOutsideVerdict adds a verdict on a source or sink to a transaction that commits no epoch. If that transaction
// fails, the Epoch must be loaded again.
func (c *Epoch) WriteOutsideVerdict(w Writer, n *dsl.Node, v connectors.Verdict) error {
	c.verdicts[c.verdictKey(n)] = c.recordOf(v)
	return c.write(w, c.verdictKey(n), c.recordOf(v))
}

func (c *Epoch) recordOf(v connectors.Verdict) Verdict {
	return Verdict{Reason: c.plan.Graph.Hide(v.Reason), Broken: v.Broken, Shared: v.Shared}
}

func (o *Outcome) addVerdicts() error {
	o.verdicts = o.last.newVerdicts
	for key, v := range o.verdicts {
		if err := o.last.write(o.w, key, v); err != nil {
			return err
		}
	}
	return nil
}

func (c *Epoch) advanceVerdicts(o *Outcome) {
	if len(o.verdicts) > 0 {
		c.verdicts, c.newVerdicts = merged(c.verdicts, o.verdicts), nil
	}
}
