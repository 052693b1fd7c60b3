package dataflow

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/operators/columnar"
)

// originals finds the records behind the failed rows of one chain. Rows do not carry their records,
// which would slow down the rows that succeed. A record comes from the read that is still in progress. After a
// shuffle that read is over, so the record is read again by the source, partition and offset that the row carries.
type originals struct {
	find    func(f connector.Finder, offset int64, recent bool) (key, value []byte, ok bool)
	readers *findingReaders
	finders map[columnar.Origin]connector.Finder
	shared  []columnar.Origin // the origins in finders that a sharedTask reads, oldest first
}

// findingReaders holds an execution's readers by the origin of their rows.
type findingReaders struct {
	byOrigin sync.Map
	shared   sync.Map // the sharedTasks of a source, by its name
}

// maxSharedFinders bounds the files that a chain keeps open for its failed rows: eight.
const maxSharedFinders = 8

func (r *findingReaders) add(source string, s connectors.Split, reader connectors.Reader) {
	origin := columnar.NewOrigin(source, s.Partition)
	if _, taken := r.byOrigin.LoadOrStore(origin, reader); taken {
		r.byOrigin.Store(origin, nil) // the splits cannot be told apart
	}
}

// newFinder returns a finder for the rows of an origin, or nil.
func (r *findingReaders) newFinder(origin columnar.Origin) connector.Finder {
	if tasks, ok := r.shared.Load(origin.Source()); ok {
		for _, task := range tasks.([]*sharedTask) {
			if finder := task.newFinder(origin.Partition()); finder != nil {
				return finder
			}
		}
		return nil
	}
	reader, _ := r.byOrigin.Load(origin)
	if finding, ok := reader.(connector.FindingReader); ok {
		return finding.NewFinder()
	}
	return nil
}

// newOriginals returns the originals of a chain that lives until ctx ends.
func newOriginals(ctx context.Context, readers *findingReaders) *originals {
	return &originals{
		readers: readers, finders: map[columnar.Origin]connector.Finder{},
		find: func(f connector.Finder, offset int64, recent bool) ([]byte, []byte, bool) {
			return f.Find(ctx, offset, recent)
		},
	}
}

// record returns the key and value behind row i of p. They are nil if they are not known.
func (o *originals) record(live *liveRead, p *columnar.Positions, i int32) (key, value []byte) {
	if p == nil {
		return nil, nil
	}
	if value := live.Original(p, i); value != nil {
		return nil, value
	}
	if key, value, ok := live.recall(p, i); ok {
		return key, value
	}
	origin := p.Origins().At(i)
	if o.finders[origin] == nil {
		f := o.readers.newFinder(origin)
		if f == nil {
			return nil, nil
		}
		o.finders[origin] = f
		if _, shared := o.readers.shared.Load(origin.Source()); shared {
			o.shared = append(o.shared, origin)
		}
		if len(o.shared) > maxSharedFinders {
			_ = o.finders[o.shared[0]].Close() // it has only read
			delete(o.finders, o.shared[0])
			o.shared = o.shared[1:]
		}
	}
	key, value, _ = o.find(o.finders[origin], p.Offset[i], p.From == nil)
	return key, value
}

func (o *originals) close() (err error) {
	for _, f := range o.finders {
		err = errors.Join(err, f.Close())
	}
	return err
}

// liveRead is the read whose rows are passing through a chain. It is zero between reads, and in
// the chain of a keyed operator.
type liveRead struct {
	reader    connector.OriginalReader  // may be nil
	recalling connector.RecallingReader // likewise
	pos       *columnar.Positions
}

// recall returns the record behind row i of p, if that is from the split of the read and the reader still has it.
func (r *liveRead) recall(p *columnar.Positions, i int32) (key, value []byte, ok bool) {
	if r.recalling == nil || r.pos == nil || p.From != nil || p.Source != r.pos.Source || p.Split != r.pos.Split {
		return nil, nil, false
	}
	return r.recalling.Recall(p.Offset[i])
}

// Original returns the record behind row i of p, or nil if it is not certain which one that is.
func (r *liveRead) Original(p *columnar.Positions, i int32) []byte {
	switch {
	case r.reader == nil || r.pos == nil:
		return nil
	case r.pos == p:
		return r.reader.Original(int(i))
	}
	// An operator has moved the rows. Records on one line of a file share their offset.
	row := slices.Index(r.pos.Offset, p.Offset[i])
	if row < 0 || slices.Contains(r.pos.Offset[row+1:], p.Offset[i]) {
		return nil
	}
	return r.reader.Original(row)
}
