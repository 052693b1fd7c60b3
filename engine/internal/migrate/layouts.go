package migrate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/migrate/sentence"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/statestore"
)

// Format 0 has a sentence wherever the present format has an encoded statelayout.Layout: in the changelog, in the
// description of the shards' traffic, and inside some hashes. A hash is replaced only if it is the hash of the present
// file with a sentence that the operator is known to have had. Any other hash stays, and so equals none of the present
// format. An edit that is made together with the upgrade is therefore still noticed.

// layoutRecord is the record of an operator's layout in one partition of the changelog.
type layoutRecord struct {
	key      []byte
	sentence string
	statelayout.Stored
}

// StoredLayout returns the layout of an operator's state. It returns nil if the changelog has none, or if the caller of
// the migration wants only the epoch's record. The first call reads the whole changelog.
func (p *Pipeline) StoredLayout(ctx context.Context, n *dsl.Node) (*statelayout.Stored, error) {
	if err := p.readLayouts(ctx); err != nil {
		return nil, err
	}
	records := p.layouts[p.StableName(n)]
	if len(records) == 0 {
		return nil, nil
	}
	return new(records[slices.Min(slices.Collect(maps.Keys(records)))].Stored), nil
}

// SetLayout replaces the result of StoredLayout, for a state that can be read under another layout as it is.
func (p *Pipeline) SetLayout(n *dsl.Node, layout statelayout.Layout) {
	for _, r := range p.layouts[p.StableName(n)] {
		r.Layout = layout
	}
}

// readLayouts sets p.layouts, unless it has been set.
func (p *Pipeline) readLayouts(ctx context.Context) error {
	if p.layouts != nil || p.log.RecordsOnly {
		return nil
	}
	present := map[string]statelayout.Layout{}
	for _, stage := range p.Plan.Stages {
		present[p.StableName(stage.Head)] = stage.Head.Op.StateLayout
	}
	p.layouts = map[string]map[int32]*layoutRecord{}
	topic := p.Plan.ChangelogTopic()
	partitions, err := p.log.Partitions(ctx, topic)
	if err == nil {
		err = p.log.ReadTopic(ctx, topic, make([]int64, partitions), func(partition int32, key, value []byte) error {
			as, own, err := statestore.Owner(key)
			if err != nil || own {
				return err
			}
			if value == nil {
				delete(p.layouts[as], partition)
				return nil
			}
			stored, err := statestore.ReadLayout(value)
			if p.layouts[as] == nil {
				p.layouts[as] = map[int32]*layoutRecord{}
			}
			r := &layoutRecord{key: slices.Clone(key), sentence: stored.Text, Version: stored.Version}
			if layout, isRaised := raised(stored.Text); isRaised {
				r.Layout, r.sentence = layout, sentence.Of(layout)
			} else if now, isUsed := present[as]; isUsed {
				r.Layout = sentence.Raise(stored.Text, now)
			} else {
				r.Layout = sentence.Parse(stored.Text)
			}
			p.layouts[as][partition] = r
			return err
		})
	}
	if err != nil && !errors.Is(err, client.ErrUnknownTopic) {
		return fmt.Errorf("read the layouts in topic %s: %w", topic, err)
	}
	return nil
}

// raised decodes a layout that an interrupted migration has already written.
func raised(stored string) (_ statelayout.Layout, ok bool) {
	layout, err := statelayout.Decode(stored)
	return layout, err == nil && layout.Encode() == stored
}

// raiseLayouts replaces the sentences and their hashes.
func raiseLayouts(ctx context.Context, p *Pipeline) error {
	if err := p.readLayouts(ctx); err != nil {
		return err
	}
	for _, as := range slices.Sorted(maps.Keys(p.layouts)) {
		for _, partition := range slices.Sorted(maps.Keys(p.layouts[as])) {
			r := p.layouts[as][partition]
			p.Append(partition, r.key, statestore.StateLayout{Version: r.Version, Text: r.Encode()}.Value())
		}
	}
	for _, stage := range p.Plan.Stages {
		raiseLayoutHash(p, stage.Head)
	}
	raiseShape(p)
	return raiseTargetKeys(p)
}

// knownLayouts returns the layouts that an operator may have had in the last epoch, by their sentences.
func knownLayouts(p *Pipeline, n *dsl.Node) map[string]statelayout.Layout {
	now := n.Op.StateLayout
	known := map[string]statelayout.Layout{sentence.Of(now): now, sentence.Of(now.Whole()): now.Whole()}
	if t := n.Op.Timing; t != nil && t.FormerLayout != nil {
		known[sentence.Of(*t.FormerLayout)] = *t.FormerLayout
	}
	for _, r := range p.layouts[p.StableName(n)] {
		known[r.sentence] = r.Layout
	}
	return known
}

func raiseLayoutHash(p *Pipeline, n *dsl.Node) {
	as := p.StableName(n)
	for text, layout := range knownLayouts(p, n) {
		for version := range n.Op.StateVersion + 1 {
			if p.Record.Layouts[as] == committed.HashOfLayout(version, text) {
				p.Record.Layouts[as] = committed.HashOfLayout(version, layout.Encode())
			}
		}
	}
}

// raiseShape lets the present format drain the rows that a killed run has left between its shards.
func raiseShape(p *Pipeline) {
	if p.Layout == nil {
		return
	}
	if p.Layout.Shape == committed.ShapeUnder(p.Plan, sentence.Of) {
		p.Layout.Shape = committed.Shape(p.Plan)
	}
	sent, now := p.Layout.Traffic, committed.TrafficOf(p.Plan)
	if sent == nil {
		return
	}
	if sent.Frame == committed.FrameUnder(p.Plan, sentence.Of) {
		sent.Frame = now.Frame
	}
	for _, stage := range p.Plan.Stages {
		n := stage.Head
		r, had := sent.Operators[n.Name]
		if _, isRaised := raised(r.StateLayout); had && !isRaised {
			r.StateLayout = sentence.Raise(r.StateLayout, n.Op.StateLayout).Encode()
			sent.Operators[n.Name] = r
		}
	}
}

// raiseTargetKeys replaces each committed.TargetRecord.Keys that covers the layout of its table.
func raiseTargetKeys(p *Pipeline) error {
	if p.Record.Fingerprints == nil {
		return nil
	}
	last, err := p.Epoch()
	if err != nil {
		return err
	}
	targets := p.Record.Fingerprints.Targets
	for _, sink := range p.Plan.TableSinks() {
		id, table := last.Names.TargetID(sink), plan.PathTo(sink.Inputs[0][0]).Origin
		if !plan.Keyed(table) {
			continue
		}
		for text, layout := range knownLayouts(p, table) {
			if target := targets[id]; target.Keys == last.Fingerprints.KeysUnder(sink, text) {
				target.Keys = last.Fingerprints.KeysUnder(sink, layout.Encode())
				targets[id] = target
			}
		}
	}
	return nil
}
