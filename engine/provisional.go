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

// provisional remembers the rows that a sink received in the last run's closing epoch (see
// endofinput.go), and suppresses them if their windows are emitted again unchanged.
//
// It keeps a multiset of hashes over each row's values and event time. The event time
// distinguishes equal rows of different windows.
type provisional struct {
	active atomic.Bool // there is something to compare or to collect

	mu        sync.Mutex     // guards the fields below, since chains write concurrently
	known     map[uint64]int // remembered rows that have not been repeated yet
	repeated  []uint64       // removed from known in the open epoch
	ending    bool           // the open epoch is the closing one
	collected map[uint64]int // its rows; nil if they need not be remembered
	fresh     int            // number of its rows that were not in known
	encode    columnar.KeyEncoder
	keys      columnar.Keys
	cols      []int
}

// filter returns b without the rows that the sink already has.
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

// aborted rolls the open epoch back.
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

// provisionalRecord stores part of a sink's hashes. Only the newest epoch's parts are valid.
type provisionalRecord struct {
	Epoch uint64 `json:"epoch"`
	Rows  []byte `json:"rows,omitempty"` // hashes, 8 bytes each, little endian
}

const (
	provisionalKind = "provisional"
	// provisionalPart is the number of hashes per record, well below the record size limit.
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

// provisionalRows accumulates the provisionalRecords of one sink.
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

// loadProvisional restores each sink's rows of the last closing epoch.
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
