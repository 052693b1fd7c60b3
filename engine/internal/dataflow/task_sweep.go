package dataflow

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/reread"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators/columnar"
)

// A reread.Sweep travels as a truncation. The tasks that store the table read the partition's keys themselves, in steps.
// So nothing large passes between shards, and a shard that fails simply begins again.

// keyScanStep is how long one step reads keys: one second, so that barriers and a stop need not wait longer.
const keyScanStep = time.Second

// sweeps is how far a task has come with sweeps.
type sweeps struct {
	scans    *keyScans
	step     *reread.Step     // the task's copy of the sweep in progress, or nil
	wantsAll bool             // the task's table has rows without a position; see reread.Sweep.NeedsAll
	done     map[int32]uint64 // by partition, the ID of the last sweep that has finished
}

// sweep takes the next step of a sweep. The sweep has finished unless the task's step is spent.
func (t *task) sweep(asked *reread.Step, apply func(*reread.Step) error) error {
	s := &t.sweeps
	if s.done[asked.Sweep.Partition] == asked.Sweep.ID { // shards ask until all have finished
		return nil
	}
	if s.step == nil {
		s.step = &reread.Step{Before: asked.Before, Sweep: new(*asked.Sweep)}
	}
	sweep, source := s.step.Sweep, t.tableSource()
	deadline := time.Now().Add(keyScanStep)
	ready, err := s.scans.fill(source, sweep, s.wantsAll, func() bool { return t.view.EpochFull() || time.Now().After(deadline) })
	if err != nil {
		return fmt.Errorf("source %s: read its keys again: %w", source.Name, connector.SourceError{Source: source.Name, Err: err})
	}
	if !ready {
		t.steps.end()
		return nil
	}
	if err := apply(s.step); err != nil || t.steps.spent {
		return err
	}
	if sweep.NeedsAll && !s.wantsAll {
		s.wantsAll = true
		return t.sweep(asked, apply)
	}
	s.step, s.done[sweep.Partition] = nil, sweep.ID
	return nil
}

// tableSource returns the source whose table the task stores.
func (t *task) tableSource() *dsl.Node {
	if input := slices.Index(t.node.Op.Changes, true); input >= 0 {
		return t.node.ChangeSource(input)
	}
	return t.node.Inputs[0][0].From
}

// keyScans reads partitions once for all tasks of an execution.
type keyScans struct {
	build *Builder

	turn wait.Lock              // guards the rest, and is held while a task reads
	own  map[uint64]*keyScan    // by the ID of a sweep, until all tasks have its contents
	all  map[*dsl.Node]*keyScan // of all partitions of a source
}

func (b *Builder) newKeyScans() *keyScans {
	k := &keyScans{build: b, turn: wait.NewLock(), own: map[uint64]*keyScan{}, all: map[*dsl.Node]*keyScan{}}
	b.closers = append(b.closers, func() (err error) {
		for _, scan := range slices.AppendSeq(slices.Collect(maps.Values(k.own)), maps.Values(k.all)) {
			err = errors.Join(err, scan.close())
		}
		return err
	})
	return k
}

// fill reads until it can set a sweep's Own, and its All if all is set. It returns false if spent has stopped it.
func (k *keyScans) fill(source *dsl.Node, s *reread.Sweep, all bool, spent func() bool) (ready bool, err error) {
	ctx := k.build.ctx
	if !k.turn.Acquire(ctx) {
		return false, context.Cause(ctx)
	}
	defer k.turn.Release()
	if s.Own == nil {
		if k.own[s.ID] == nil {
			k.own[s.ID] = k.newScan(source, s.Key, connectors.Split{ID: s.Split, Partition: s.Partition})
		}
		scan := k.own[s.ID]
		if ready, err := scan.advance(ctx, spent); !ready {
			return false, err
		}
		s.Own = scan.contents[0]
		if scan.takers--; scan.takers == 0 {
			delete(k.own, s.ID)
		}
	}
	if all && s.All == nil {
		if k.all[source] == nil {
			k.all[source] = k.newScan(source, s.Key)
		}
		if ready, err := k.all[source].advance(ctx, spent); !ready {
			return false, err
		}
		s.All = k.all[source].contents
	}
	return true, nil
}

// newScan returns a scan of some splits. Without any, it reads all that the source has.
func (k *keyScans) newScan(source *dsl.Node, key []string, splits ...connectors.Split) *keyScan {
	scan := &keyScan{node: source, env: k.build.env.Connector(source), splits: splits, record: newRecordColumns(source), decoded: []string{}}
	for _, name := range key {
		scan.key = append(scan.key, source.Schema.Index(name))
		if source.Source.Schema.Index(name) >= 0 {
			scan.decoded = append(scan.decoded, name)
		}
	}
	for n, st := range k.build.stages {
		if storesTable(n, source) {
			scan.takers += len(st.tasks)
		}
	}
	return scan
}

// keyScan reads the keys and offsets of some splits, one after the other.
type keyScan struct {
	node    *dsl.Node
	env     connectors.Env
	key     []int    // the key's columns
	decoded []string // those that do not come from the record's metadata
	record  *recordColumns
	splits  []connectors.Split
	takers  int // the tasks that have yet to get the contents

	contents []*reread.Contents // of the splits that have begun
	finished bool
	source   connectors.Source // a new instance, since the shard's source may have the split open
	reader   connectors.Reader // nil between splits
	next     int64

	offsets []int64
	encoder columnar.KeyEncoder
	keys    columnar.Keys
}

// advance reads at least once, and then until the scan has finished or spent reports true.
func (s *keyScan) advance(ctx context.Context, spent func() bool) (finished bool, err error) {
	for !s.finished {
		if err := s.read(ctx); err != nil {
			return false, err
		}
		if spent() {
			break
		}
	}
	return s.finished, nil
}

func (s *keyScan) read(ctx context.Context) error {
	if s.reader == nil {
		if err := s.open(ctx); err != nil {
			return err
		}
	}
	contents := s.contents[len(s.contents)-1]
	rd, err := s.reader.Read(ctx)
	if err == nil {
		return s.add(contents, rd)
	}
	if !connector.SplitEnded(err) {
		return err
	}
	contents.Finish(s.next)
	err = s.reader.Close()
	s.reader, s.finished = nil, len(s.contents) == len(s.splits)
	if s.finished {
		return errors.Join(err, s.close())
	}
	return err
}

// open begins the next split.
func (s *keyScan) open(ctx context.Context) (err error) {
	if s.source == nil {
		if s.source, err = s.node.Source.New(s.env, s.decoded); err != nil {
			return err
		}
	}
	if s.splits == nil {
		if s.splits, err = s.source.Splits(ctx); err != nil {
			return err
		}
	}
	swept, ok := s.source.(connector.SweptSource)
	if !ok {
		return fmt.Errorf("the connector %s hides the topic source that it wraps; use that source itself, or rewind the pipeline to earliest", s.node.Verb)
	}
	s.reader, s.next, err = swept.Scan(ctx, s.splits[len(s.contents)])
	s.contents = append(s.contents, reread.NewContents(s.next))
	return err
}

// add adds the records of a read. A record that fails has no key, but its offset still keeps a row that it gave earlier.
func (s *keyScan) add(contents *reread.Contents, rd *connectors.Read) error {
	s.next, s.offsets = int64(binary.BigEndian.Uint64(rd.Next)), s.offsets[:0]
	for _, e := range rd.Errors {
		s.offsets = append(s.offsets, e.Offset)
	}
	if hasRows(rd) {
		s.offsets = append(s.offsets, rd.Batch.Pos.Offset...)
		b, err := s.record.complete(rd, func(int32, error) {})
		if err != nil {
			return err
		}
		s.encoder.EncodeValues(b, s.key, &s.keys)
		for row := range b.Selected() {
			contents.AddKey(s.keys.Key(row))
		}
	}
	slices.Sort(s.offsets)
	for _, offset := range s.offsets {
		contents.AddOffset(offset)
	}
	return nil
}

// close closes the source, and its reader with it.
func (s *keyScan) close() error {
	source := s.source
	s.source = nil
	if source == nil {
		return nil
	}
	return source.Close()
}
