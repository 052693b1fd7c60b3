package deadletter

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
)

// An outcome keeps its letter from being redriven twice, so the outcome is needed only while that letter exists. But a
// letter that seems gone can return: its sink gets its former topic back, or a command has waited long for the user's
// consent. So a horizon stands in for the deleted outcomes: no letter from an epoch below the horizon is redriven. The
// horizon's epoch is part of its record's key, since otherwise the later of two commands could lower it.

// outcomesKept is the least time for which the totals of earlier redrives show a record.
const outcomesKept = 7 * 24 * time.Hour

// TooOld is why a letter below the horizon is not redriven.
const TooOld = "the letter is so old that it is no longer known whether it was reprocessed"

// BelowHorizon reports whether the outcome of a letter from an epoch may have been deleted.
func (b *Book) BelowHorizon(epoch uint64) bool { return epoch < b.horizon }

// Expire deletes the outcomes that no letter needs. oldestLetter is the least epoch among the pipeline's letters,
// which must have been read after the book.
func (b *Book) Expire(ctx context.Context, oldestLetter uint64) error {
	horizon := min(oldestLetter, b.expiredBefore)
	for _, q := range b.requests {
		horizon = min(horizon, q.Epoch)
	}
	horizon = max(horizon, b.horizon)
	keys := slices.Collect(maps.Keys(b.obsoleteKeys))
	for key, o := range b.Outcomes {
		if o.Epoch < horizon {
			keys = append(keys, requestPrefix+key, outcomePrefix+key)
		}
	}
	if len(keys) == 0 {
		return nil
	}
	p := b.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	now := time.Now().UnixMilli()
	if err := p.Append(b.partition.Topic, 0, now, []byte(horizonKey(horizon)), []byte("{}")); err != nil {
		return err
	}
	for _, key := range keys {
		if err := p.Append(b.partition.Topic, 0, now, []byte(key), nil); err != nil {
			return err
		}
	}
	return p.Flush(ctx)
}

func horizonKey(epoch uint64) string { return horizonPrefix + strconv.FormatUint(epoch, 10) }

func (b *Book) applyHorizon(text string) {
	epoch, err := strconv.ParseUint(text, 10, 64)
	if err != nil || epoch == b.horizon {
		return
	}
	if b.horizon > 0 {
		b.obsoleteKeys[horizonKey(min(epoch, b.horizon))] = true
	}
	b.horizon = max(epoch, b.horizon)
}

func (b *Book) applyTombstone(key string) {
	delete(b.obsoleteKeys, key)
	if id, ok := strings.CutPrefix(key, outcomePrefix); ok {
		delete(b.Outcomes, id)
	} else if id, ok := strings.CutPrefix(key, requestPrefix); ok {
		delete(b.requests, id)
	}
}

func (b *Book) voidBelowHorizon() {
	for key, q := range b.requests {
		if b.BelowHorizon(q.Epoch) {
			delete(b.requests, key)
			b.obsoleteKeys[requestPrefix+key] = true
		}
	}
}
