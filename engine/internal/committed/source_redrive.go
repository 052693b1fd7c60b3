package committed

import (
	"context"
	"math"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/redrive"
)

// To redrive a dead letter, a pipeline must know whether a rewind or a rebuild has already read its record again. Only a
// pipeline with dead letters records that; see redrive.Rereads.

// MovedBack makes the next epoch record that a partition is read again from an offset.
func (c *Epoch) MovedBack(split string, offset int64) {
	if c.plan.HasDeadLetters() {
		c.rereads = c.rereads.WithRewind(split, redrive.Rewind{Epoch: c.Number.Load() + 1, Offset: offset})
	}
	if slices.ContainsFunc(c.plan.Graph.Nodes, plan.KeepsLate) {
		c.setSideRecord(movedBackKey, c.Number.Load()+1)
	}
}

// movedBackKey names the side record for LastMovedBack.
const movedBackKey = "moved-back"

// LastMovedBack returns the epoch of the last rewind after which late rows can be read again, or 0.
func (c *Epoch) LastMovedBack() (epoch uint64) {
	c.sideRecord(movedBackKey, &epoch)
	return epoch
}

// recordRebuild makes the next epoch record that an operator's state was computed from the input.
func (c *Epoch) recordRebuild(n *dsl.Node) {
	if c.plan.HasDeadLetters() {
		c.rereads = c.rereads.WithRebuild(c.StableName(n), redrive.Rebuild{Epoch: c.Number.Load() + 1, Version: Version(c.plan)})
	}
}

const missesKind = "missed"

// WriteMisses writes which rows an operator lacks after a rebuild. The same epoch must record that rebuild.
func (c *Epoch) WriteMisses(w Writer, n *dsl.Node, m redrive.Misses) error {
	if !c.plan.HasDeadLetters() {
		return nil
	}
	as := c.StableName(n)
	c.rereads = c.rereads.WithMisses(as, m)
	return c.write(w, missesKind+"/"+as, m)
}

// Router returns a router for the dead letters that are redriven after this epoch.
func (c *Epoch) Router() *redrive.Router {
	return &redrive.Router{Plan: c.plan, Rereads: c.rereads, StableName: c.StableName}
}

// ReadEpoch returns what the splits topic says of the last epoch, without the checks of a recovery scan.
func (l *Log) ReadEpoch(ctx context.Context) (*Epoch, error) {
	recorded, err := l.readSplits(ctx)
	if err != nil {
		return nil, err
	}
	c := NewEpoch(l.plan)
	if _, err := c.Load(recorded); err != nil {
		return nil, err
	}
	for _, n := range l.plan.Intakes() {
		l.plan.NameIntake(n, c.StableName(n))
	}
	return c, nil
}

// ProcessedBefore returns the epoch before which all rows that shards have sent each other have been processed.
func (l *Log) ProcessedBefore(ctx context.Context) (uint64, error) {
	recorded, err := l.readSplits(ctx)
	if err != nil || !recorded.Layout.Distributed() {
		return math.MaxUint64, err
	}
	all, err := l.readShards(ctx, recorded.Layout, nil)
	least := uint64(math.MaxUint64)
	for _, r := range all {
		least = min(least, max(r.Epoch, recorded.Layout.Epoch))
	}
	return least, err
}
