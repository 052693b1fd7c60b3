package storage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sort"
	"time"

	"github.com/millrace/millrace/log/internal/storage/segment"
)

// Verify reads the whole log and checks every batch. Damage puts the log out of
// service and is ErrCorrupt.
func (l *Log) Verify(ctx context.Context) error {
	return l.wrapError("verify", l.verify(ctx))
}

func (l *Log) verify(ctx context.Context) error {
	for offset := l.LogStart(); ; {
		v, err := l.reader.view(offset, offset+1, false)
		if v == nil {
			return err // the end
		}
		err = v.scan(ctx)
		v.release()
		if err != nil {
			if err = v.explain(err); errors.Is(err, errMoved) {
				continue
			}
			return err
		}
		offset = v.end
	}
}

// scan checks every batch of a segment.
func (v *view) scan(ctx context.Context) error {
	sc := segment.NewScanner(v.handle.file, 0, v.size, v.handle.seg.Base)
	for ctx.Err() == nil {
		_, _, err := sc.Next()
		switch {
		case err == io.EOF:
			return nil
		case errors.Is(err, segment.ErrBadBatch):
			return &CorruptError{File: v.handle.file.Name(), Position: sc.Pos, Durable: v.end, Cause: err}
		case err != nil:
			return fmt.Errorf("read %s: %w", v.handle.file.Name(), err)
		}
	}
	return ctx.Err()
}

// Clean compacts the log as far as it can at a time below a high watermark,
// whatever its configuration says about when. The disk does this by itself for
// logs with Config.Compact; call it to have it done at a certain moment. It fails
// with ErrClosed if the log is closed meanwhile.
func (l *Log) Clean(ctx context.Context, now time.Time, highWatermark int64) (CleanStats, error) {
	var stats CleanStats
	err := l.compactor.clean(ctx, now, highWatermark, &throttle{}, &stats)
	return stats, l.wrapError("compact", err)
}

// EpochAt is the leader epoch of the record at offset, -1 if it is not known.
func (l *Log) EpochAt(offset int64) int32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.epochs.history.at(offset)
}

// at is the epoch of the record at an offset, -1 if that is before the first.
func (c epochCache) at(offset int64) int32 {
	i := sort.Search(len(c), func(i int) bool { return c[i].start > offset })
	if i == 0 {
		return -1
	}
	return c[i-1].epoch
}

// Producer is what is known of one producer.
func (l *Log) Producer(id int64) (ProducerState, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.producers.byID[id]
	if p == nil {
		return ProducerState{}, false
	}
	return p.state(id), true
}
