package logview

import (
	"context"
	"errors"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
)

// These bound the reading for one preview.
const (
	maxCountedOffsets = 100_000
	maxCountedBytes   = 32 << 20
	countTimeout      = 5 * time.Second
)

var errTooLarge = errors.New("too many bytes to count")

// Effect is what a Move means for a consumer of committed records. Without a commit, a group counts as being at the start.
type Effect struct {
	Reads   int64 `json:"reads"`   // from the new offset to the end
	Rereads int64 `json:"rereads"` // those of them before the prior offset
	Skips   int64 `json:"skips"`
	// Counted is set if the numbers are records. Otherwise they are offsets, and so upper bounds: markers,
	// aborted records and what compaction has removed have offsets too.
	Counted bool `json:"counted"`
}

// Measure sets the Effect of each move whose partition answers. It counts the records where that is cheap.
func (v *View) Measure(ctx context.Context, moves []Move) {
	index := byPartition(moves)
	partitions := sortedPartitions(index)
	bounds := v.Bounds(ctx, partitions, Target{}, client.ReadUncommitted)
	stable := v.listOffsets(ctx, partitions, latest, client.ReadCommitted)
	from, to := logrange.Offsets{}, logrange.Offsets{} // the ranges to count
	prior, room := logrange.Offsets{}, int64(maxCountedOffsets)
	for _, tp := range partitions {
		m, b := index[tp], bounds[tp]
		if b.Err != nil {
			continue
		}
		prior[tp] = b.Start
		if m.Prior != nil {
			prior[tp] = b.clamp(*m.Prior)
		}
		next := b.clamp(m.New)
		m.Effect = &Effect{Reads: b.End - next, Rereads: max(prior[tp]-next, 0), Skips: max(next-prior[tp], 0)}
		// The records behind an open transaction cannot be counted yet.
		if first := min(next, prior[tp]); b.End-first <= room && stable[tp].offset >= b.End {
			from[tp], to[tp] = first, b.End
			room -= b.End - first
		}
	}
	for tp, e := range v.countEffects(ctx, index, prior, from, to) {
		index[tp].Effect = e
	}
}

// countEffects reads some ranges. It returns nil if they are too large or too slow, or the user may not read them.
func (v *View) countEffects(ctx context.Context, moves map[client.TopicPartition]*Move, prior, from, to logrange.Offsets) map[client.TopicPartition]*Effect {
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	effects, bytes := map[client.TopicPartition]*Effect{}, 0
	for tp := range from {
		effects[tp] = &Effect{Counted: true}
	}
	reader := logrange.Reader{Client: client.New(v.cluster, client.Options{}), Options: client.FetcherOptions{Isolation: client.ReadCommitted}}
	err := reader.Read(ctx, from, to, func(tp client.TopicPartition, r *client.Records) error {
		e := effects[tp]
		switch {
		case r.Offset < moves[tp].New:
			e.Skips++
		case r.Offset < prior[tp]:
			e.Rereads++
			fallthrough
		default:
			e.Reads++
		}
		if bytes += len(r.Key) + len(r.Value); bytes > maxCountedBytes {
			return errTooLarge
		}
		return nil
	})
	if err != nil {
		return nil
	}
	return effects
}
