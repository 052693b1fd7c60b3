package lake

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/millrace/millrace/connectors"
)

// TableFiles are the files or objects that hold a table.
type TableFiles interface {
	// List looks at the files, and fails if there are none. pos changes whenever a file does. settled means that
	// their writer seems to have finished.
	List(ctx context.Context) (pos []byte, settled bool, err error)
	// Begin starts to read the files of the last List, or refuses them until they change.
	Begin() bool
	// Next returns their next rows, or io.EOF.
	Next(ctx context.Context) (*connectors.Read, error)
	// Close closes the open file, if any.
	Close() error
}

// Rescanner reads files as one table, and again whenever they change; see connectors.SourcePlan.Whole.
//
//  1. A file that is being rewritten briefly lacks rows. So a reading waits until the files have settled, and
//     takes effect only if they have not changed meanwhile.
//  2. The first reading, and the only one of a bounded pipeline, do not wait.
//  3. Once there is a table, files that are missing or unreadable leave it as it is.
type Rescanner struct {
	Files   TableFiles
	Every   time.Duration // between listings
	Endless bool
	Logger  *slog.Logger
	// Position is that of the last complete reading; nil before the first.
	Position []byte

	refused  []byte // the position of files that are not worth another reading
	due      time.Time
	settling bool
	warned   string

	reading int64
	current []byte // the position after the reading in progress; nil if there is none
}

// Next returns the next rows or the end of a reading. With nothing to read it returns nil, or io.EOF unless Endless is set.
func (r *Rescanner) Next(ctx context.Context) (*connectors.Read, error) {
	got, err := r.advance(ctx)
	switch {
	case err != nil && !r.keepsTable(ctx, err):
		return nil, err
	case got != nil:
		got.Next = r.Position
	case !r.Endless:
		return nil, io.EOF
	}
	return got, nil
}

// Settling reports whether the files have changed, and their reading has yet to begin.
func (r *Rescanner) Settling() bool { return r.settling }

// CanWait reports whether the pipeline has a table to fall back on, and the time to wait for a better one.
func (r *Rescanner) CanWait() bool { return r.Endless && r.Position != nil }

// CountRows reads the table once to count its rows. Its error is a connectors.ErrNoReplay, or that of ctx.
func (r *Rescanner) CountRows(ctx context.Context) (rows int64, _ error) {
	defer r.Files.Close()
	for ctx.Err() == nil {
		switch got, err := r.Next(ctx); {
		case err != nil:
			return rows, fmt.Errorf("%w: %w", connectors.ErrNoReplay, err)
		case got.Complete != 0:
			return rows, nil
		default:
			rows += int64(got.Batch.Rows)
		}
	}
	return rows, ctx.Err()
}

// advance continues or begins a reading. It returns nil if there is nothing to read now.
func (r *Rescanner) advance(ctx context.Context) (*connectors.Read, error) {
	if r.current == nil {
		if err := r.begin(ctx); err != nil || r.current == nil {
			return nil, err
		}
	}
	switch got, err := r.Files.Next(ctx); {
	case err == nil:
		got.AtEnd = false // the end of a file is not that of the table
		got.Batch.Pos.Reading = r.reading
		return got, nil
	case err != io.EOF:
		return nil, err
	}
	if r.CanWait() {
		if now, _, err := r.Files.List(ctx); err != nil {
			return nil, err
		} else if !bytes.Equal(now, r.current) {
			return nil, ErrChanged
		}
	}
	r.Position, r.current = r.current, nil
	r.refused = nil
	r.warned = ""
	return &connectors.Read{Complete: r.reading, AtEnd: true}, nil
}

func (r *Rescanner) begin(ctx context.Context) error {
	if !r.due.IsZero() && (!r.Endless || time.Now().Before(r.due)) {
		return nil
	}
	now, settled, err := r.Files.List(ctx)
	if err == nil || r.CanWait() {
		r.due = time.Now().Add(r.Every)
	}
	r.settling = false
	switch {
	case err != nil || bytes.Equal(now, r.Position) || bytes.Equal(now, r.refused):
	case !settled && r.CanWait():
		r.settling = true
	case r.Files.Begin():
		r.reading++
		r.current = now
	default:
		r.refused = now
	}
	return err
}

// keepsTable handles an error, and reports whether the pipeline continues with the table that it has.
func (r *Rescanner) keepsTable(ctx context.Context, err error) bool {
	changed := errors.Is(err, ErrChanged)
	if ctx.Err() != nil || errors.Is(err, connectors.ErrTransient) || !changed && !r.CanWait() {
		return false
	}
	if _, unreadable := errors.AsType[unreadableError](err); unreadable {
		r.refused = r.current
	}
	_ = r.Files.Close() // it was only read
	r.current = nil
	r.settling = changed
	if changed {
		r.due = time.Time{}
	} else if err.Error() != r.warned {
		r.warned = err.Error()
		r.Logger.Warn("keeping the current table because its files cannot be read", "error", r.warned)
	}
	return r.CanWait()
}
