package file

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/lake"
	"github.com/millrace/millrace/internal/wait"
)

// tableSource reads a file, or all files of a pattern, as a table. Tailing would miss changed and
// deleted rows, so it rescans all files as one split whenever any of them changes. The downstream
// operator computes the difference (see operator.Completer).
// lake.Rescanner decides when.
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

// Resume implements connector.Resumer.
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
	return w.newReader(pos, w.env.Endless), nil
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
	scans lake.Rescanner

	now    listing         // the latest
	since  time.Time       // when it first appeared, or last failed to be read
	filled map[string]bool // the files that had text at the last scan

	// The scan in progress:
	left  []string          // files that are still to be finished
	in    connectors.Reader // reads the first of them, or is nil
	inner *source           // the source of in
}

func (w *tableSource) newReader(pos []byte, endless bool) *tableReader {
	r := &tableReader{tableSource: w}
	r.scans = lake.Rescanner{Files: r, Every: pollInterval, Endless: endless, Logger: w.files.logger, Position: slices.Clone(pos)}
	return r
}

// Read implements connectors.Reader.
func (r *tableReader) Read(ctx context.Context) (*connectors.Read, error) {
	// A scan waits for nothing, so a barrier has no need to interrupt it.
	if got, err := r.scans.Next(context.WithoutCancel(ctx)); got != nil || err != nil {
		return got, err
	}
	if err := wait.For(ctx, connectors.Linger); err != nil {
		return nil, err
	}
	return &connectors.Read{Next: r.scans.Position, AtEnd: !r.scans.Settling()}, nil
}

// List implements lake.TableFiles.
func (r *tableReader) List(context.Context) (pos []byte, settled bool, err error) {
	now, err := r.look()
	if now.fingerprint != r.now.fingerprint {
		r.now, r.since = now, time.Now()
	}
	if len(now.paths) > 0 {
		return tablePosition(now.fingerprint), time.Since(r.since) >= quietPeriod, nil
	}
	err = cmp.Or(err, fs.ErrNotExist)
	if r.scans.CanWait() { // only a warning follows
		return nil, false, fmt.Errorf("%s: %w", r.files.target, err)
	}
	return nil, false, explain(r.files.target, err)
}

// Begin implements lake.TableFiles.
func (r *tableReader) Begin() bool {
	r.left = r.now.paths
	return !r.refuseEmptied(r.now)
}

// Next implements lake.TableFiles.
func (r *tableReader) Next(ctx context.Context) (*connectors.Read, error) {
	for ; len(r.left) > 0; r.left = r.left[1:] {
		switch got, err := r.readFile(ctx, r.left[0]); {
		case err == nil:
			return got, nil
		case errors.Is(err, connectors.ErrTransient) && r.scans.CanWait():
			return nil, lake.ErrChanged
		case !errors.Is(err, io.EOF):
			r.since = time.Now()
			return nil, err
		}
		if err := r.Close(); err != nil {
			return nil, err
		}
	}
	return nil, io.EOF
}

// readFile returns the next rows of a file, which it opens first if none is open.
func (r *tableReader) readFile(ctx context.Context, path string) (_ *connectors.Read, err error) {
	if r.in == nil {
		o, env := r.sourceOptions, r.env
		o.path, env.Dir = path, "" // the path is already resolved
		o.rescans = true
		if r.inner, err = newSource(o, env); err != nil {
			return nil, err
		}
		if r.in, err = r.inner.Open(ctx, connectors.Split{ID: r.inner.target}, nil); err != nil {
			return nil, err
		}
	}
	return r.in.Read(ctx)
}

// Committed implements connectors.Reader.
func (r *tableReader) Committed(context.Context, []byte) error { return nil }

// Close implements connectors.Reader and lake.TableFiles.
func (r *tableReader) Close() error {
	if r.in == nil {
		return nil
	}
	in := r.in
	r.in = nil
	return errors.Join(in.Close(), r.inner.Close())
}
