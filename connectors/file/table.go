package file

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/lake"
)

// tableSource reads a file, or all files of a pattern, as a table. Tailing would miss changed and
// deleted rows, so it rescans all files as one split whenever any of them changes. The downstream
// operator computes the difference (see operators.Completer).
//
//  1. A file being rewritten in place briefly lacks rows. So a scan starts only after
//     quietPeriod without changes, and has no effect if a file changes during it.
//  2. The first scan, and the only scan of a bounded pipeline, do not wait.
//  3. Missing, unreadable or emptied files leave the table unchanged.
type tableSource struct {
	sourceOptions
	env   connectors.Env
	files *source // finds the files
	known bool    // the pipeline has read the table before
}

// quietPeriod is how long files must be unchanged before a rescan.
const quietPeriod = time.Second

// pollInterval is the minimum time between checks for changes.
const pollInterval = 200 * time.Millisecond

func newTableSource(o sourceOptions, env connectors.Env) (connectors.Source, error) {
	files, err := newSource(o, env)
	if err != nil {
		return nil, err
	}
	if info, err := os.Stat(files.target); err == nil && !info.Mode().IsRegular() {
		return files, nil // a pipe cannot be read again
	}
	return &tableSource{sourceOptions: o, env: env, files: files}, nil
}

// Resume implements connectors.Resumer.
func (w *tableSource) Resume(committed map[string][]byte) { w.known = w.known || len(committed) > 0 }

// Splits implements connectors.Source.
func (w *tableSource) Splits(context.Context) ([]connectors.Split, error) {
	listing, err := w.look()
	if err == nil && len(listing.paths) == 0 && !w.known {
		err = w.files.mayWait()
	}
	return []connectors.Split{{ID: w.path}}, err
}

// Open implements connectors.Source.
func (w *tableSource) Open(_ context.Context, _ connectors.Split, pos []byte) (connectors.Reader, error) {
	r := &tableReader{tableSource: w, next: pos, logger: w.files.logger}
	if len(pos) == tablePositionBytes && pos[0] == tableVersion {
		r.read = binary.BigEndian.Uint64(pos[1:])
	}
	return r, nil
}

// Close implements connectors.Source.
func (w *tableSource) Close() error { return w.files.Close() }

// tablePositionBytes is the size of a position: the version and the files' fingerprint.
const tablePositionBytes = 1 + 8

func tablePosition(fingerprint uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{tableVersion}, fingerprint)
}

// listing is the current set of files.
type listing struct {
	paths       []string
	fingerprint uint64 // changes when any file does; 0 if there are none
}

func (w *tableSource) look() (listing, error) {
	var all []match
	if w.files.pattern {
		all, _ = w.files.matches()
	} else if info, err := os.Stat(w.files.target); err == nil {
		all = []match{matchOf(w.files.target, info)}
	} else if !isMissing(err) {
		return listing{}, err
	}
	var f listing
	var text []byte
	for _, file := range all {
		f.paths = append(f.paths, file.path)
		text = append(append(text, file.path...), 0)
		for _, v := range []uint64{file.inode, uint64(file.size), uint64(file.modifiedNs)} {
			text = binary.BigEndian.AppendUint64(text, v)
		}
	}
	lake.SortByName(f.paths, func(path string) string { return path })
	if len(all) > 0 {
		f.fingerprint = max(1, xxh3.Hash(text))
	}
	return f, nil
}

// tableReader scans the files after each change.
type tableReader struct {
	*tableSource
	logger *slog.Logger
	next   []byte // the position; nil until a scan completes
	read   uint64 // fingerprint at the last complete or refused scan, or 0

	seen    uint64    // the latest fingerprint
	since   time.Time // when it first appeared
	looked  time.Time // time of the last poll
	warned  string    // the last error logged, to avoid repeats
	reading int64     // the number of this scan

	filled map[string]bool // the files that had text at the last scan

	// The scan in progress:
	now   listing
	left  []string          // files that are still to be read
	in    connectors.Reader // reads the current file; nil between scans
	inner *source           // the source of in
	out   connectors.Read
}

// Read implements connectors.Reader.
func (r *tableReader) Read(ctx context.Context) (*connectors.Read, error) {
	if r.in == nil {
		if begun, err := r.begin(); err != nil {
			return nil, err
		} else if !begun {
			return r.wait(ctx)
		}
	}
	for {
		got, err := r.in.Read(ctx)
		switch {
		case err == nil:
			r.out = *got
			r.out.Next, r.out.AtEnd = r.next, false
			if r.out.Batch != nil && r.out.Batch.Pos != nil {
				r.out.Batch.Pos.Reading = r.reading
			}
			return &r.out, nil
		case ctx.Err() != nil && !errors.Is(err, io.EOF): // the end of a file is not that of the split
			return nil, err
		case errors.Is(err, io.EOF) && len(r.left) == 0:
			return r.finish(ctx)
		case errors.Is(err, io.EOF):
			err = r.enter()
		}
		if err != nil {
			if err := r.abandon(err); err != nil {
				return nil, err
			}
			return r.wait(ctx)
		}
	}
}

// begin starts a scan if the files have changed and are ready.
func (r *tableReader) begin() (bool, error) {
	if r.reading > 0 && (!r.env.Endless || time.Since(r.looked) < pollInterval) {
		return false, nil
	}
	r.looked = time.Now()
	now, err := r.look()
	if err == nil && now.fingerprint == 0 {
		err = fs.ErrNotExist
	}
	switch {
	case err != nil && r.canWait():
		return false, r.abandon(err)
	case err != nil:
		return false, explain(r.files.target, err)
	}
	if now.fingerprint != r.seen {
		r.seen, r.since = now.fingerprint, time.Now()
	}
	if now.fingerprint == r.read || r.canWait() && time.Since(r.since) < quietPeriod {
		return false, nil
	}
	if r.refuseEmptied(now) {
		r.read = now.fingerprint
		return false, nil
	}
	r.now, r.left = now, now.paths
	r.reading++
	if err := r.enter(); err != nil {
		return false, r.abandon(err)
	}
	return true, nil
}

// abandon ends a failed scan, leaves the table unchanged and logs the cause once. It returns the
// error if the reader cannot wait.
func (r *tableReader) abandon(cause error) error {
	if err := r.leave(); err != nil || !r.canWait() {
		return errors.Join(cause, err)
	}
	r.seen = r.read
	if text := cause.Error(); text != r.warned {
		r.warned = text
		r.logger.Warn("keeping the current table because its file cannot be read", "file", r.files.target, "error", text)
	}
	return nil
}

// canWait reports whether the pipeline is unbounded and already has a table to fall back on.
func (r *tableReader) canWait() bool { return r.env.Endless && r.next != nil }

// enter opens the next file.
func (r *tableReader) enter() error {
	if err := r.leave(); err != nil {
		return err
	}
	o := r.sourceOptions
	o.path, r.left = r.left[0], r.left[1:]
	env := r.env
	env.Dir = "" // the path is already resolved
	inner, err := newSource(o, env)
	if err != nil {
		return err
	}
	r.inner = inner
	r.in, err = inner.Open(context.Background(), connectors.Split{ID: inner.target}, nil)
	return err
}

// leave closes the current file.
func (r *tableReader) leave() error {
	if r.in == nil {
		return nil
	}
	in := r.in
	r.in = nil
	return errors.Join(in.Close(), r.inner.Close())
}

// finish ends a scan, which takes effect only if no file changed during it.
func (r *tableReader) finish(ctx context.Context) (*connectors.Read, error) {
	if err := r.leave(); err != nil {
		return nil, err
	}
	if now, err := r.look(); r.canWait() && (err != nil || now.fingerprint != r.now.fingerprint) {
		return r.wait(ctx)
	}
	r.read = r.now.fingerprint
	r.next = tablePosition(r.now.fingerprint)
	r.warned = ""
	r.out = connectors.Read{Next: r.next, Complete: r.reading, AtEnd: true}
	return &r.out, nil
}

// wait returns Read's result when there is nothing to read.
func (r *tableReader) wait(ctx context.Context) (*connectors.Read, error) {
	if !r.env.Endless {
		return nil, io.EOF
	}
	if err := pause(ctx); err != nil {
		return nil, err
	}
	r.out = connectors.Read{Next: r.next, AtEnd: r.seen == r.read}
	return &r.out, nil
}

// Committed implements connectors.Reader.
func (r *tableReader) Committed(context.Context, []byte) error { return nil }

// Close implements connectors.Reader.
func (r *tableReader) Close() error { return r.leave() }
