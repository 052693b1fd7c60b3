package committed

import (
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/engine/internal/redrive"
)

// To redrive a dead letter, a pipeline must know whether a rewind or a rebuild has already read its record again. Only a
// pipeline with dead letters records that; see redrive.Rereads.

// MovedBack makes the next epoch record that a partition is read again from an offset.
func (rw *Rewinds) MovedBack(split string, offset int64) {
	if rw.plan.HasDeadLetters() {
		rw.rereads = rw.rereads.WithRewind(split, redrive.Rewind{Epoch: rw.number.Load() + 1, Offset: offset})
	}
	if slices.ContainsFunc(rw.plan.Graph.Nodes, plan.KeepsLate) {
		rw.side.set(movedBackKey, rw.number.Load()+1)
	}
}

// movedBackKey names the side record for LastMovedBack.
const movedBackKey = "moved-back"

// LastMovedBack returns the epoch of the last rewind after which late rows can be read again, or 0.
func (rw *Rewinds) LastMovedBack() (epoch uint64) {
	rw.side.read(movedBackKey, &epoch)
	return epoch
}

// recordRebuild makes the next epoch record that an operator's state was computed from the input.
func (rw *Rewinds) recordRebuild(n *dsl.Node) {
	if rw.plan.HasDeadLetters() {
		rw.rereads = rw.rereads.WithRebuild(rw.names.Of(n), redrive.Rebuild{Epoch: rw.number.Load() + 1, Version: Version(rw.plan)})
	}
}

const missesKind = "missed"

// WriteMisses writes which rows an operator lacks after a rebuild. The same epoch must record that rebuild.
func (rw *Rewinds) WriteMisses(w Writer, n *dsl.Node, m redrive.Misses) error {
	if !rw.plan.HasDeadLetters() {
		return nil
	}
	as := rw.names.Of(n)
	rw.rereads = rw.rereads.WithMisses(as, m)
	return writeTo(w, splitsPartition(rw.plan), missesKind+"/"+as, m)
}

// Router returns a router for the dead letters that are redriven after this epoch.
func (rw *Rewinds) Router() *redrive.Router {
	return &redrive.Router{Plan: rw.plan, Rereads: rw.rereads, StableName: rw.names.Of}
}

// ReadEpoch returns what the splits topic says of the last epoch, without the checks of a recovery scan.
func (l *Log) ReadEpoch(ctx context.Context) (*Epoch, error) {
	quick := *l
	quick.RecordsOnly = true // callers wait only briefly, and a changelog can be huge
	recorded, err := quick.readSplits(ctx)
	if err != nil {
		return nil, err
	}
	c := NewEpoch(l.plan)
	if _, err := c.Load(recorded); err != nil {
		return nil, err
	}
	for _, n := range l.plan.Intakes() {
		l.plan.NameIntake(n, c.Names.Of(n))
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

// rename moves the rereads of operators to their new stable names.
func (rw *Rewinds) rename(w Writer, to renames) error {
	for as, now := range to {
		misses, has := rw.rereads.Missed[as]
		if !has {
			continue
		}
		if err := writeTo(w, splitsPartition(rw.plan), missesKind+"/"+now, misses); err != nil {
			return err
		}
		rw.rereads = rw.rereads.WithMisses(now, misses)
	}
	rw.rereads.Rebuilt = renamed(to, rw.rereads.Rebuilt)
	return nil
}

// forget deletes the rereads that are recorded under some stable names.
func (rw *Rewinds) forget(w Writer, dropped []string) error {
	rw.rereads.Rebuilt, rw.rereads.Missed = maps.Clone(rw.rereads.Rebuilt), maps.Clone(rw.rereads.Missed)
	for _, as := range dropped {
		delete(rw.rereads.Rebuilt, as)
		if _, has := rw.rereads.Missed[as]; !has {
			continue
		}
		delete(rw.rereads.Missed, as)
		if err := w.Append(rw.plan.SplitsTopic(), 0, time.Now().UnixMilli(), []byte(missesKind+"/"+as), nil); err != nil {
			return err
		}
	}
	return nil
}
