package storage

import (
	"context"
	"errors"
	"fmt"
	"io"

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
