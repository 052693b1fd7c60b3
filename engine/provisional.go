package engine

import (
	"encoding/binary"
	"math/bits"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/columnar"
)

// provisional remembers which rows a sink was given by the closing epoch of the last run
// (see endofinput.go). When a window comes out again and is the same, its row is there
// already and is left out; one that has changed since is written.
//
// Rows are known by a hash of their event time and values, as often as they came. The
// event time keeps rows of different windows apart whose columns do not tell them.
type provisional struct {
	active atomic.Bool // there is something to compare or to collect

	mu        sync.Mutex     // guards what follows: chains write side by side
	known     map[uint64]int // less those that have come again
	repeated  []uint64       // of known, in the open epoch
	ending    bool           // the open epoch is the closing one
	collected map[uint64]int // its rows; nil if they need not be remembered
	fresh     int            // of them, those that were not known
	encode    columnar.KeyEncoder
	keys      columnar.Keys
	cols      []int
}

// filter is the batch without rows that are there already.
func (v *provisional) filter(b *columnar.Batch) *columnar.Batch {
	if !v.active.Load() {
		return b
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.cols = v.cols[:0]
	for i, c := range b.Cols {
		if c != nil {
			v.cols = append(v.cols, i)
		}
	}
	v.encode.Encode(b, v.cols, 1, &v.keys)
	left := make([]int32, 0, b.Len())
	for i := range b.Selected() {
		h := v.keys.Hash[i]
		if b.EventTime != nil {
			h = bits.RotateLeft64(h, 32) ^ uint64(b.EventTime[i])*0x9e3779b97f4a7c15
		}
		if v.collected != nil {
			v.collected[h]++
		}
		if v.known[h] > 0 {
			v.known[h]--
			v.repeated = append(v.repeated, h)
			continue
		}
		v.fresh++
		left = append(left, i)
	}
	return b.Select(left)
}

// collect begins the closing epoch. Without remember its rows are final.
func (v *provisional) collect(remember bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.ending, v.collected, v.fresh = true, nil, 0
	if remember {
		v.collected = map[uint64]int{}
	}
	v.active.Store(true)
}

// committed makes what the open epoch did final.
func (v *provisional) committed() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.repeated = v.repeated[:0]
	if v.ending {
		v.known, v.collected, v.ending = v.collected, nil, false
	}
	v.prune()
}

// aborted takes it back.
func (v *provisional) aborted() {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, h := range v.repeated {
		v.known[h]++
	}
	v.repeated, v.collected, v.ending = v.repeated[:0], nil, false
	v.prune()
}

func (v *provisional) prune() {
	for h, n := range v.known {
		if n > 0 {
			break
		}
		delete(v.known, h)
	}
	v.active.Store(len(v.known) > 0)
}

// provisionalRecord is a part of what a sink has to remember. Parts of an older epoch
// than the newest part's do not count.
type provisionalRecord struct {
	Epoch uint64 `json:"epoch"`
	Rows  []byte `json:"rows,omitempty"` // hashes, 8 bytes each, little endian
}

const (
	provisionalKind = "provisional"
	// provisionalPart is how many rows a record names: it is far below the largest
	// record that a topic takes.
	provisionalPart = 32 << 10
)

// recordProvisional writes what the sinks have collected into the open epoch.
func (p *Pipeline) recordProvisional(epoch uint64) error {
	for n, v := range p.provisional {
		var parts [][]byte
		for h, count := range v.collected {
			for range count {
				if len(parts) == 0 || len(parts[len(parts)-1]) == 8*provisionalPart {
					parts = append(parts, nil)
				}
				last := &parts[len(parts)-1]
				*last = binary.LittleEndian.AppendUint64(*last, h)
			}
		}
		if len(parts) == 0 && len(v.known)+len(v.repeated) > 0 {
			parts = [][]byte{nil}
		}
		for i, rows := range parts {
			if err := p.write(provisionalKind+"/"+p.last.stableName(n)+"/"+strconv.Itoa(i), provisionalRecord{epoch, rows}); err != nil {
				return err
			}
		}
	}
	return nil
}

// provisionalRows are the rows that the records of one sink name.
type provisionalRows struct {
	epoch uint64
	known map[uint64]int
}

func (r *provisionalRows) add(rec provisionalRecord) {
	if rec.Epoch > r.epoch {
		r.epoch, r.known = rec.Epoch, map[uint64]int{}
	}
	for rows := rec.Rows; rec.Epoch == r.epoch && len(rows) >= 8; rows = rows[8:] {
		r.known[binary.LittleEndian.Uint64(rows)]++
	}
}

// loadProvisional gives the sinks what the last run's end has written.
func (p *Pipeline) loadProvisional(log *splitsLog) {
	p.provisional = map[*dsl.Node]*provisional{}
	for _, n := range p.plan.graph.Nodes {
		if n.Kind == dsl.Sink {
			v := &provisional{known: log.provisional[p.last.stableName(n)].known}
			v.prune()
			p.provisional[n] = v
		}
	}
}
