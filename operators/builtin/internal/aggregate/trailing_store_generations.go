package aggregate

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/millrace/millrace/operators/internal/unpack"
	"github.com/millrace/millrace/statestore"
)

// trailExpiry decides which of trailKeyed's rows trailStore would have dropped by now. It is unrelated to `expire`.
//
// The layout by key has longer panes, so it keeps rows longer. No window reaches those rows while the watermark only
// rises. But a later run may begin with a file of older data, whose results must not depend on the layout. So rows
// before a time, the floor, count as deleted. One floor is not enough, since that file's own rows are stored below it.
// So each row carries a generation, and a new row below the floor begins a new generation.
type trailExpiry struct {
	view       *statestore.View
	partitions []trailFloors
}

// trailFloors is the expiry of one state partition. It is stored as current, then the steps, in varints.
type trailFloors struct {
	current uint64      // the generation of new rows
	steps   []trailStep // generations ascend and floors descend; never empty
}

// trailStep expires the rows before floor. It applies from its generation up to the generation of the next step.
type trailStep struct {
	generation uint64
	floor      int64
}

var floorsKey = []byte("floors")

func (e *trailExpiry) open(v *statestore.View) error {
	e.view, e.partitions = v, nil
	for _, p := range v.Partitions() {
		stored, err := v.Get(p, 0, floorsKey)
		if err != nil {
			return err
		}
		f := trailFloors{steps: []trailStep{{0, math.MinInt64}}}
		src := unpack.Reader{Src: stored}
		if len(stored) > 0 {
			for f = (trailFloors{current: src.Uvarint()}); len(f.steps) == 0 || len(src.Src) > 0 && src.Err == nil; {
				f.steps = append(f.steps, trailStep{src.Uvarint(), src.Varint()})
			}
			if src.Err != nil {
				return fmt.Errorf("trailing window state: %w", src.Err)
			}
		}
		for len(e.partitions) <= int(p) {
			e.partitions = append(e.partitions, trailFloors{})
		}
		e.partitions[p] = f
	}
	return nil
}

// expired reports whether a stored row counts as deleted.
func (e *trailExpiry) expired(partition int32, generation uint64, at int64) bool {
	steps := e.partitions[partition].steps
	i := len(steps) - 1
	for i > 0 && steps[i].generation > generation {
		i--
	}
	return at < steps[i].floor
}

// generationOf returns the generation with which to store a new row.
func (e *trailExpiry) generationOf(partition int32, at int64) (uint64, error) {
	f := &e.partitions[partition]
	if at >= f.steps[len(f.steps)-1].floor {
		return f.current, nil
	}
	f.current++
	f.steps = append(f.steps, trailStep{f.current, math.MinInt64})
	return f.current, e.store(partition)
}

// raise expires all stored rows before floor.
func (e *trailExpiry) raise(floor int64) error {
	for _, p := range e.view.Partitions() {
		f := &e.partitions[p]
		last := len(f.steps) - 1
		if floor <= f.steps[last].floor {
			continue
		}
		for last > 0 && f.steps[last-1].floor <= floor {
			last--
		}
		f.steps[last].floor, f.steps = floor, f.steps[:last+1]
		if err := e.store(p); err != nil {
			return err
		}
	}
	return nil
}

func (e *trailExpiry) store(partition int32) error {
	f := e.partitions[partition]
	b := binary.AppendUvarint(nil, f.current)
	for _, s := range f.steps {
		b = binary.AppendVarint(binary.AppendUvarint(b, s.generation), s.floor)
	}
	return e.view.Put(partition, 0, floorsKey, b)
}
