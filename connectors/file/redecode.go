package file

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/lake"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/fileline"
)

// NewRedecoder implements connector.RedecodingSource. A format with a header reads that of the file which is at the split's path now.
func (s *source) NewRedecoder(_ context.Context, split connectors.Split) (connector.Redecoder, error) {
	r := &reader{source: s, path: s.names.pathOf(split.ID)}
	if err := r.newDecoder(); err != nil {
		return nil, err
	}
	if _, known, _ := r.head(nil, false); !known {
		if err := r.readOnlyHead(); err != nil {
			return nil, fmt.Errorf("%w: %w", connector.ErrNoHead, err)
		}
	}
	text := connector.TextRedecoder{Source: s.name, Split: split, Format: r.rows.Decoder, Parts: lake.NewParts(s.record, r.path).Columns}
	d := &redecoder{text: text, folders: r.folders, source: s, path: r.path}
	committed, _ := s.progress()
	if h, at, _ := parseCommitted(committed[r.path]); h.files() > 0 { // Resume has parsed it
		d.unlisted = h.unlisted
		for _, end := range append(h.ends, at) {
			d.files = append(d.files, searchedFile{end: end})
		}
	}
	return d, nil
}

// redecoder adds the folders' columns to the records of dead letters, and gives their rows the offsets that they had.
type redecoder struct {
	text    connector.TextRedecoder
	folders *lake.TextFolders

	source   *source
	path     string         // names the split
	unlisted int64          // the split's files before files
	files    []searchedFile // oldest first; nil if the split has had only one
}

// searchedFile is a file of a split, in which the records of dead letters are looked for.
type searchedFile struct {
	end  position
	from position // before the line that was last asked for, since letters come by ascending line
}

// Decode returns the rows of a record.
func (d *redecoder) Decode(ctx context.Context, r *connector.FailedRecord) (*connectors.Read, error) {
	read, err := d.text.Decode(ctx, r)
	if err != nil {
		return nil, err
	}
	read.Batch.Pos.Offset = slices.Repeat([]int64{fileline.Offset(d.filesBefore(ctx, r), r.Offset)}, read.Batch.Rows)
	read.Batch = d.folders.Complete(read.Batch)
	return read, nil
}

// filesBefore returns how many files precede the one that a record is from. A letter has only the line, so that is
// the newest file with the record in that line, or else the newest that can no longer be read.
func (d *redecoder) filesBefore(ctx context.Context, r *connector.FailedRecord) int64 {
	unreadable := max(d.unlisted-1, 0)
	for i := range slices.Backward(d.files) {
		switch found, readable := d.search(ctx, &d.files[i], r); {
		case found:
			return d.unlisted + int64(i)
		case !readable:
			unreadable = max(unreadable, d.unlisted+int64(i))
		}
	}
	return unreadable
}

// search reports whether a file has the record in the record's line, and whether the file could be read to tell.
func (d *redecoder) search(ctx context.Context, f *searchedFile, r *connector.FailedRecord) (found, readable bool) {
	if r.Offset > f.end.lines() {
		return false, true
	}
	if _, ok := d.source.folderOf(d.path).locate(d.path, f.end); !ok {
		return false, false
	}
	if r.Offset <= f.from.lines() {
		f.from = position{}
	}
	replay := &replayReader{source: d.source, path: d.path, from: f.from}
	defer replay.Close()
	if err := replay.enter(f.end); err != nil || replay.file == nil {
		return false, false
	}
	for in := replay.file; ; {
		got, err := in.Read(ctx)
		if err != nil {
			return false, errors.Is(err, io.EOF)
		}
		if in.hasRecord(r) {
			return true, true
		}
		_, at, _ := parseCommitted(got.Next) // the reader has just encoded it
		switch {
		case at.line >= r.Offset:
			return false, true
		case at.lines() < r.Offset:
			f.from = at
		}
	}
}

// hasRecord reports whether the last Read had the record in the record's line. A record can be part of an envelope.
func (r *reader) hasRecord(record *connector.FailedRecord) bool {
	for row, line := range r.rows.Lines {
		if line == record.Offset && bytes.Contains(r.Original(row), record.Value) {
			return true
		}
	}
	return slices.ContainsFunc(r.rows.Errors, func(e connectors.DecodeError) bool {
		return e.Offset == record.Offset && bytes.Contains(e.Raw, record.Value)
	})
}

// readOnlyHead gives the decoder the file's header, without claiming the file.
func (r *reader) readOnlyHead() error {
	if info, err := os.Stat(r.path); err != nil {
		return err
	} else if !info.Mode().IsRegular() {
		return fmt.Errorf("%s is no regular file", r.path)
	}
	in, err := openInput(r.path)
	if err != nil {
		return err
	}
	defer in.Close()
	r.textReader.begin(in, position{})
	if err := r.readHead(); err != nil || r.headRead {
		return err
	}
	return fmt.Errorf("%s has no header", r.path)
}
